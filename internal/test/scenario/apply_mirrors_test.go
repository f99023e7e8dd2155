package scenario

import (
	"os"
	"path/filepath"
	"testing"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
)

// TestApplyPlansMirrors: a file's mirror has the plan that varve mirror would make.
func TestApplyPlansMirrors(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	dir := t.TempDir()
	source := testcluster.New(t, inprocess.Run()).Broker(1)
	archive := testcluster.New(t, inprocess.Run(),
		testcluster.Settings("varve.mirror.sources.dir="+dir, "varve.console.local.enable=true")).Broker(1)
	check(t, os.WriteFile(filepath.Join(dir, "prod.properties"), []byte("bootstrap.servers="+source.Addr), 0o600))
	mustSay(t, "OK", words("topic create orders refunds -p 1 --brokers", source.Addr)...)
	apply := func(fields string, more ...string) []string {
		file := testcli.WriteText(t, "cluster.yaml", "mirrors: [{name: prod, "+fields+"}]")
		return append(words("apply --brokers", archive.Addr, "-f", file), more...)
	}

	mustSay(t, "1 created", apply("include: orders|refunds")...)
	mustSay(t, "removes topic refunds from the mirror", apply("include: orders", "--plan")...)
	mustRefuse(t, "add --allow-loss", apply("include: orders")...)
	mustSay(t, "1 changed", apply("include: orders", "--allow-loss")...)
	mustSay(t, "1 deleted", apply("delete: true")...)
}
