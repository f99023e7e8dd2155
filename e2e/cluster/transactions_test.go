//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/historycheck"
	"varve/internal/testcluster"
)

const (
	// transacted has the records of transactional producers, copied what a group makes of them.
	transacted = "transactions"
	copied     = "copies"

	transactedPartitions = 4

	// groupWait is how long it may take after a fault until a group copies again.
	groupWait = 60 * time.Second
	// stableWait is how long a transaction may hang when nobody writes any more.
	stableWait = 30 * time.Second
)

// startTransactions starts producers of transactions over several partitions, and a group that
// copies them exactly once.
func (s *scene) startTransactions() {
	s.t.Helper()
	s.writers = historycheck.StartWriters(s.history, historycheck.WritersConfig{Addr: s.Bootstrap(), Topic: transacted,
		Partitions: transactedPartitions, Writers: 4, PerSecond: 40, Seed: *seed, Logf: s.t.Logf})
	s.t.Cleanup(s.writers.Stop)
	s.copiers = historycheck.StartCopiers(s.history, historycheck.CopiersConfig{Addr: s.Bootstrap(), From: transacted,
		To: copied, Group: "copiers", Copiers: 2, Logf: s.t.Logf})
	s.t.Cleanup(s.copiers.Stop)
}

// transactionCoordinator is the broker that coordinates the first producer of transactions.
func (s *scene) transactionCoordinator() int {
	s.t.Helper()
	id := s.writers.FirstID()
	var found kadm.FindCoordinatorResponse
	testcluster.Eventually(s.t, wait, func() error {
		found = kadm.NewClient(s.admin).FindTxnCoordinators(s.t.Context(), id)[id]
		return found.Err
	})
	return int(found.NodeID)
}

// awaitCommits waits until each producer has committed transactions that began after now.
func (s *scene) awaitCommits(when string) {
	s.t.Helper()
	if s.writers == nil {
		return
	}
	begun := time.Now()
	before := s.writers.Committed()
	testcluster.Eventually(s.t, ackWait, func() error {
		if err := s.writers.Since(before, 2); err != nil {
			return fmt.Errorf("%s: %w", when, err)
		}
		return nil
	})
	s.t.Logf("%s: all producers commit again %v later", when, time.Since(begun).Round(10*time.Millisecond))
}

// awaitCopies waits until the group has copied more. Its members have to find each other again
// before.
func (s *scene) awaitCopies() {
	s.t.Helper()
	if s.copiers == nil {
		return
	}
	before := s.copiers.Commits()
	testcluster.Eventually(s.t, groupWait, func() error {
		if s.copiers.Commits() < before+2 {
			return errors.New("the copiers commit nothing after the fault")
		}
		return nil
	})
}

// endTransactions stops the producers of transactions, and judges what readers of committed records
// see.
func (s *scene) endTransactions() {
	s.t.Helper()
	if s.writers == nil {
		return
	}
	s.writers.Stop()
	ctx, cancel := context.WithTimeout(s.t.Context(), wait)
	defer cancel()
	if err := s.copiers.Finish(ctx); err != nil {
		s.t.Error(err)
	}

	stable, cancel := context.WithTimeout(ctx, stableWait)
	defer cancel()
	if err := historycheck.AwaitStable(stable, s.Bootstrap(), transacted, copied); err != nil {
		s.t.Fatal(err)
	}
	for _, check := range []func(context.Context) error{s.writers.Check, s.copiers.Check} {
		if err := check(ctx); err != nil {
			s.t.Error(err)
		}
	}
	s.t.Logf("%v; %d transactions of copiers", s.writers, s.copiers.Commits())
}
