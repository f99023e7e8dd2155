package health

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// oneTransaction stands for coordinators that know at most one transaction, of producer 7.
type oneTransaction struct {
	state   string // empty: they know none
	missing error  // of a coordinator that does not answer
}

func (c oneTransaction) ListTransactions(_ context.Context, _ []int64, states []string) (kadm.ListedTransactions,
	error) {
	if !slices.Contains(states, c.state) {
		return nil, c.missing
	}
	return kadm.ListedTransactions{"billing": {TxnID: "billing", ProducerID: 7, State: c.state}}, c.missing
}

func (oneTransaction) DescribeTransactions(context.Context, ...string) (kadm.DescribedTransactions, error) {
	return nil, kerr.CoordinatorLoadInProgress
}

// TestOnlyAHangingTransactionIsToBeAborted: an abort by hand would undo a part of a transaction
// that its coordinator commits. So the report advises it only if all coordinators deny knowing it.
func TestOnlyAHangingTransactionIsToBeAborted(t *testing.T) {
	open := []kadm.DescribedProducer{{Topic: "orders", ProducerID: 7, CurrentTxnStartOffset: 40,
		LastTimestamp: time.Now().Add(-time.Hour).UnixMilli()}}

	for coordinators, want := range map[oneTransaction]string{
		{state: "Ongoing"}:                      `transactional id "billing"`,
		{state: "PrepareCommit"}:                `transactional id "billing"`,
		{state: "PrepareAbort"}:                 `transactional id "billing"`,
		{missing: kerr.CoordinatorNotAvailable}: "may be among those that did not answer",
		{}:                                      "abort --topic orders --partition 0 --start-offset 40",
	} {
		long := longTransactions(t.Context(), coordinators, open)
		if len(long) != 1 || !strings.HasSuffix(long[0].String(), want) {
			t.Errorf("with coordinators %+v the report says %v, want %q", coordinators, long, want)
		}
	}
}
