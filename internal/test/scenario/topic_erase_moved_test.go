package scenario

import (
	"errors"
	"os"
	"strings"
	"testing"

	"varve/internal/cli/connect"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
)

// TestEraseEndsWhenPostgresHasMoved: the command waits through an outage, until its file names another port, as after
// a restart of varve dev. Its advice then leads to the receipt.
func TestEraseEndsWhenPostgresHasMoved(t *testing.T) {
	t.Parallel()
	c := startTiered(t)
	c.create()
	c.produce(c.client, "a", forgotten)
	c.brokers[0].Stop(t)

	settings, err := os.ReadFile(c.config)
	check(t, err)
	oldPort, oldURL := testcli.ProxiedDatabase(t, c.url)
	config := testcli.WriteText(t, "varve.properties", string(settings)+"\nvarve.metadata.url="+oldURL+"\n")
	waiting := testcli.StartProgram(t, words("topic erase flights --key "+forgotten+" --config", config)...)
	waiting.Await(t, "has begun")
	oldPort.Cut(testcluster.Refused)
	waiting.Await(t, "waiting for Postgres")

	check(t, os.WriteFile(config, settings, 0o600))
	err = waiting.End(t)
	if !errors.Is(err, connect.ErrPostgresMoved) {
		t.Fatalf("%v\n%s", err, waiting.Said())
	}

	c.start(0)
	said, err := c.finish(testcli.StartProgram(t, testcli.Advice(t, err.Error(), "topic erase")...))
	if err != nil || !strings.Contains(said, "on the brokers [1]") {
		t.Errorf("%v\n%s", err, said)
	}
}
