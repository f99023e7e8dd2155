package cli_test

import (
	"flag"
	"testing"

	"varve/internal/test/testcli"
)

func TestMain(m *testing.M) { testcli.Main(m) }

var update = flag.Bool("update", false, "write generated files anew")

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

// An administrator has the stories of TestOperatorsDay as methods.
type administrator struct{ *testcli.Administrator }

func startAdministrator(t *testing.T) *administrator {
	t.Helper()
	return &administrator{testcli.StartAdministrator(t)}
}
