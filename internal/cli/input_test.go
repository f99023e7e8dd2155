package cli_test

import (
	"strings"
	"testing"

	"varve/internal/test/testcli"
)

func TestCommandsRefuseInputWithoutEffect(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"user:a --topic a", "a --topic pay*", "a --group g"} {
		mustRefuse(t, "matches nothing", words("security acl create --operation write --deny-principal "+flags,
			"--brokers", testcli.GoneServer(t))...)
	}

	setenv(t, "VARVE_LOG_DIR", "1")
	_, notes, err := testcli.RunWithStderr(t, "config", "check", writeText(t, "varve.properties",
		"node.id=1\nvarve.metadata.url=postgres://varve@"+testcli.GoneServer(t)+"/varve\nlog.dirs=\"/data\"\n"))
	if err == nil || !strings.Contains(err.Error(), "not as intended") || !strings.Contains(notes, "write log.dirs") {
		t.Errorf("%v\n%s", err, notes)
	}
}
