package scenario

import (
	"testing"

	"varve/internal/test/testcli"
)

func TestMain(m *testing.M) { testcli.Main(m) }

const processTime = testcli.ProcessTime

// The helpers that most tests use.
var (
	check       = testcli.Check
	eventually  = testcli.Eventually
	mustProduce = testcli.MustProduce
	mustRefuse  = testcli.MustRefuse
	mustSay     = testcli.MustSay
	newClient   = testcli.NewClient
	runVarve    = testcli.RunVarve
	setenv      = testcli.Setenv
	startBroker = testcli.StartBroker
	words       = testcli.Words
	writeText   = testcli.WriteText
)

// A safeCluster adds this package's helpers to a testcli.SafeCluster.
type safeCluster struct{ *testcli.SafeCluster }

func startSafeCluster(t *testing.T) *safeCluster {
	t.Helper()
	return &safeCluster{testcli.StartSafeCluster(t)}
}
