package tiering_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"varve/internal/config/feature"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
)

// A smallDisk has room for the logs of a stack, and for nothing else.
type smallDisk struct{ stack *stack }

// option has the stack's free bytes count as the size of its disk.
func (d *smallDisk) option(c *tiering.Config) {
	c.Space = func(string) (total, usable int64) {
		total = d.stack.free.Load()
		return total, max(total-d.used(), 0)
	}
}

func (d *smallDisk) used() (bytes int64) {
	d.stack.replicas.All(func(p *replica.Partition) { bytes += p.Log().Size() })
	return bytes
}

// fill shrinks the disk until only so many bytes are free.
func (d *smallDisk) fill(free int64) { d.stack.free.Store(d.used() + free) }

func TestAnErasureDropsLocalCopies(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	s := startErasing(t, keepLocal, disk.option)
	disk.stack = s.stack
	s.appendKeys(erasedKey, strings.Repeat("other", 500))
	s.produceSegments(12)
	s.awaitLive(12)
	disk.fill(1000)

	s.erase(s.ask())
	if holders := s.holders(); len(holders) > 0 {
		t.Errorf("%v still have the key", holders)
	}
}

func TestAnErasureThatCannotFitIsBlocked(t *testing.T) {
	t.Parallel()
	s := startErasing(t, keepLocal)
	s.appendKeys(erasedKey, strings.Repeat("other", 500))
	s.upload()
	s.free.Store(1000)

	id := s.ask()
	s.awaitObstacle(id, "not enough disk space")
	if blocked := s.tier.BlockedJobs(); len(blocked) != 1 || blocked[0].Job != "erasure" {
		t.Errorf("blocked: %v", blocked)
	}
	s.free.Store(1 << 30)
	s.erase(id)
}

func TestACompactedLogTakesThePlaceOfLocalCopies(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	l := startLedger(t, nil, disk.option)
	disk.stack = l.stack
	l.put(strings.Repeat("x", 3000), "key")
	l.seal()
	l.runUntil(func() bool { return l.copied("uploaded") == 1 })
	compacted := l.partition

	l.create("other", keepLocal)
	l.produceSegments(10)
	l.awaitLive(10)
	l.partition = compacted
	l.loseDisk()
	disk.fill(1000)

	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 0 })
	if got := replayed(t, l.read(0, 1)); !maps.Equal(got, l.below(1)) {
		t.Errorf("the log says %v", got)
	}
}

// The only sound copy of a segment is the oldest on a full disk.
func TestARepairKeepsTheCopyThatItNeeds(t *testing.T) {
	t.Parallel()
	var disk smallDisk
	s := startStack(t, keepLocal, disk.option)
	disk.stack = s
	s.produceSegments(5)
	s.awaitLive(5)
	damaged := s.live()[0]
	s.spoil(tiering.LogKey(&damaged), gone)
	s.report(damaged)

	disk.fill(1000)
	s.run("repair-remote")
	if first := s.partition.Log().FirstSegment(); first != 0 {
		t.Errorf("the log begins at %d", first)
	}
}

// A transaction of one record stays open, while others write many times what the disk holds.
func TestUploadsPassAnOpenTransactionWhenTheDiskFills(t *testing.T) {
	t.Parallel()
	for marker, isRead := range map[string]bool{"a+": true, "a!": false} {
		t.Run(marker, func(t *testing.T) {
			t.Parallel()
			var disk smallDisk
			s := startStack(t, keepLocal, disk.option)
			disk.stack = s
			s.begin("a - |")
			s.passes(2)
			if live, held := s.live(), s.tier.HeldBytes(); len(live) > 0 || held == 0 {
				t.Fatalf("with plenty of space, %d segments are uploaded and %d bytes wait", len(live), held)
			}

			disk.fill(2000)
			for range 20 {
				s.begin("- - |")
				s.passes(2)
				if used, size := disk.used(), s.free.Load(); used > size {
					t.Fatalf("the log has %d bytes on a disk of %d", used, size)
				}
			}
			if o := s.partition.Offsets(); o.LastStable != 0 || o.LocalStart == 0 {
				t.Fatalf("offsets: %+v", o)
			}

			// A new replica, too, has to know of the transaction.
			s.awaitLive(21)
			s.loseLog()
			s.tell(marker + " |")
			s.awaitLive(22)
			var want []int64
			for offset := range int64(42) {
				if offset > 0 || isRead {
					want = append(want, offset)
				}
			}
			s.wantCommitted(want...)
		})
	}
}

// loseLog has the log begin anew behind its segments.
func (s *stack) loseLog() { (&ledger{stack: s}).loseDisk() }

func TestAWantedUploadWaitsForNoTransaction(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][]int64{"old brokers": nil, "new brokers": {0, 2}} {
		s := startStack(t, keepLocal, func(c *tiering.Config) {
			old := map[metadata.BrokerID]*metadata.Broker{2: {MaxFeatureLevel: feature.Takeover}}
			if want == nil {
				c.Image = func() *metadata.Image { return &metadata.Image{Brokers: old} }
			}
		})
		s.begin("a -")

		tp := s.partition.Key()
		must(t, s.store.WantUploads(t.Context(), tp.TopicID, []int32{tp.Partition}))
		s.run("upload")
		if got := s.borders(); !slices.Equal(got, want) {
			t.Errorf("with %s the bucket has %v", name, got)
		}
	}
}

// The segment with the abort of a is lost. That of b's commit lies far behind the gap.
func TestATransactionThatEndsInAGapCountsAsAborted(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.begin("a b -")
	must(t, s.tier.RequestUpload(s.partition, 3))
	s.uploadOnce(0, 3)
	s.tell("a! | - | b+ |")
	s.uploadOnce(0, 3, 3, 4, 4, 5, 5, 6)

	must(t, s.store.AcceptLoss(t.Context(), []metadata.RemoteSegment{s.live()[1]}))
	s.tier.ForgetRows(s.partition.Key())
	s.wantCommitted(1, 2, 4)
}
