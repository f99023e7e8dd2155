package cli_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"varve/internal/admin/health"
	"varve/internal/admin/verify"
	"varve/internal/base/textfmt"
	"varve/internal/cli/cluster"
)

// TestClientsCannotWriteReports: what clients and the bucket say stays in its line, and a terminal
// obeys none of it.
func TestClientsCannotWriteReports(t *testing.T) {
	t.Parallel()
	const forged = "mine\nhealthy\x1b[2J"
	var out bytes.Buffer
	report := health.Report{OpenTransactions: []health.OpenTransaction{{Topic: "orders", TransactionalID: forged}},
		Brokers: []health.BrokerStatus{{State: health.BrokerCutOff + forged, Rack: forged}}}
	check(t, cluster.PrintReport(&out, report, false))
	if text := out.String(); strings.Contains(text, "\nhealthy") || strings.Contains(text, "\x1b") ||
		!strings.Contains(text, `transactional id "mine\nhealthy\x1b[2J"`) {
		t.Errorf("the report is\n%q", text)
	}

	out.Reset()
	v := verify.Verification{Options: verify.Options{Out: &out}}
	check(t, v.Note(verify.Result{Topic: "orders", Problem: forged}))
	if text := out.String(); strings.Count(text, "\n") != 1 || strings.Contains(text, "\x1b") {
		t.Errorf("the problem is %q", text)
	}

	if got := textfmt.OneLine(errors.New("Grüße,\n\t" + forged)); got != `Grüße, mine healthy\x1b[2J` {
		t.Errorf("the error is %q", got)
	}
}
