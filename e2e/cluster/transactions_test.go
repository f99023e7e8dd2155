//go:build e2e

package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
)

const (
	// transacted has the records of transactional producers, copied what a group makes of them.
	transacted = "transactions"
	copied     = "copies"

	transactedPartitions = 4
	// transactedSegmentBytes is what the writers fill in about two seconds. The copies have larger
	// segments, because a copier that catches up sends large batches.
	transactedSegmentBytes = "32768"

	// groupWait is how long it may take after a fault until a group copies again.
	groupWait = 60 * time.Second
	// stableWait is how long a transaction may hang when nobody writes any more.
	stableWait = 30 * time.Second
)

// startWriters starts producers of transactions over several partitions.
func (s *scene) startWriters() {
	s.t.Helper()
	s.writers = historycheck.StartWriters(s.history, historycheck.WritersConfig{Addr: s.Bootstrap(), Topic: transacted,
		Partitions: transactedPartitions, Writers: 4, PerSecond: 40, Seed: s.seed, Logf: s.t.Logf})
	s.t.Cleanup(s.writers.Stop)
}

// startCopiers starts a group that copies the writers' records exactly once.
func (s *scene) startCopiers() {
	s.t.Helper()
	s.copiers = historycheck.StartCopiers(s.history, historycheck.CopiersConfig{Addr: s.Bootstrap(), From: transacted,
		To: copied, Group: "copiers", Copiers: 2, Logf: s.t.Logf})
	s.t.Cleanup(s.copiers.Stop)
}

// leaveTransactionsToTheBucket waits until no disk has the first transactions of any partition. The
// checks at the end read from the start, so they get these from the bucket.
func (s *scene) leaveTransactionsToTheBucket() {
	s.t.Helper()

	// Writers on a busy machine are slow, and would take long to fill a segment of the usual size.
	change := []kadm.AlterConfig{{Name: "local.retention.ms", Value: new("1")},
		{Name: "internal.segment.bytes", Value: new("8192")}}
	altered, err := kadm.NewClient(s.admin).AlterTopicConfigs(s.t.Context(), change, transacted)
	if err == nil {
		err = altered[0].Err
	}
	if err != nil {
		s.t.Fatal(err)
	}

	begun := time.Now()
	testcluster.Eventually(s.t, wait, func() error {
		for i, b := range s.Brokers() {
			for p := range int32(transactedPartitions) {
				if bases := b.Segments(s.t, transacted, p); len(bases) == 0 || bases[0] == 0 {
					return fmt.Errorf("broker %d has the segments %v of %s-%d", i+1, bases, transacted, p)
				}
			}
		}
		return nil
	})
	s.t.Logf("only the bucket has the first transactions %v later", time.Since(begun).Round(10*time.Millisecond))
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
	s.writers.Stop()
	ctx, cancel := context.WithTimeout(s.t.Context(), wait)
	defer cancel()
	if s.copiers != nil {
		if err := s.copiers.Finish(ctx); err != nil {
			s.t.Error(err)
		}
	}

	stable, cancel := context.WithTimeout(ctx, stableWait)
	defer cancel()
	if err := historycheck.AwaitStable(stable, s.Bootstrap(), transacted, copied); err != nil {
		s.t.Fatal(err)
	}
	if err := s.writers.Check(ctx); err != nil {
		s.t.Error(err)
	}
	s.t.Log(s.writers)

	if s.copiers != nil {
		if err := s.copiers.Check(ctx); err != nil {
			s.t.Error(err)
		}
		s.t.Logf("%d transactions of copiers", s.copiers.Commits())
	}
}
