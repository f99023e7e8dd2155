package tiering_test

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// borders lists where each live segment begins and ends.
func (s *stack) borders() (offsets []int64) {
	s.t.Helper()
	for _, row := range s.live() {
		offsets = append(offsets, row.BaseOffset, row.EndOffset)
	}
	return offsets
}

func (s *stack) awaitBorders(offsets ...int64) {
	s.t.Helper()
	s.runUntil(func() bool { return slices.Equal(s.borders(), offsets) })
}

// inBucket returns the bytes of all live segments.
func (s *stack) inBucket() (all []byte) {
	s.t.Helper()
	for _, row := range s.live() {
		all = append(all, s.object(row)...)
	}
	return all
}

// putBack gives a rotten file its sound bytes, and has the log find that out.
func (s *stack) putBack(path string, sound []byte) {
	s.t.Helper()
	must(s.t, os.WriteFile(path, sound, 0o644))
	s.scrub()
}

// TestUploadsPassADamagedSegment: the only replica has a damaged segment. Later ones reach the
// bucket, and nobody takes the damaged one for uploaded. A tier that remembers nothing uploads it
// once its file is put back.
func TestUploadsPassADamagedSegment(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, c := range map[string]struct {
		damaged int64
		borders []int64
	}{
		"in the middle": {10, []int64{0, 10, 20, 30, 30, 40}},
		"the first one": {0, []int64{10, 20, 20, 30, 30, 40}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var cfg tiering.Config
			s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "1"},
				func(c *tiering.Config) { cfg = *c })
			for i := range 4 {
				s.produce(1000 + 100*i)
			}
			written := s.read(0, 40)
			damaged := s.partition.Log().Segments()[c.damaged/10]
			path, sound := s.rot(damaged)

			s.awaitBorders(c.borders...)
			s.runUntil(func() bool {
				_, total := s.tier.Sizes()
				return total.Segments == 3 && s.partition.Log().FirstSegment() == c.damaged
			})
			s.passes(3)
			if _, total := s.tier.Sizes(); total.LagSegments != 1 || total.LagBytes != damaged.Bytes {
				t.Errorf("sizes: %+v, want a lag of one segment of %d bytes", total, damaged.Bytes)
			}
			s.checkReadersStopAt(c.damaged)

			cfg.Registerer = prometheus.NewRegistry()
			cfg.Partitions = s.replicas
			s.putBack(path, sound)
			s.tier = tiering.New(cfg)
			s.runUntil(func() bool { return s.partition.Log().FirstSegment() == 40 })
			if got := s.inBucket(); !bytes.Equal(got, written) {
				t.Errorf("the bucket has %v with %d bytes, want %d", s.borders(), len(got), len(written))
			}
		})
	}
}

// checkReadersStopAt checks that the bucket leads nobody past the gap that begins at offset. Its
// last segment ends at 40.
func (s *stack) checkReadersStopAt(offset int64) {
	t := s.t
	t.Helper()
	tp := s.partition.Key()
	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()

	// A read goes on into the next segment only if that is in memory.
	replay(t, reader, tp, offset+10, 40, 1<<20)
	if offset > 0 {
		if _, next := wholeBatches(t, replayOnce(t, reader, tp)); next != offset {
			t.Errorf("a read from the beginning goes on at %d, want %d", next, offset)
		}
		if _, err := read(t, reader, tp, offset, 40, 1<<20); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("a read in the gap: %v", err)
		}
	}
	if at, found, err := reader.OffsetForTimestamp(t.Context(), tp, 0, offset); found || err != nil {
		t.Errorf("a search by time from the gap on finds %+v: %v", at, err)
	}
	if _, to, err := reader.Tiered(t.Context(), tp); to != offset || err != nil {
		t.Errorf("uploads are said to reach offset %d, want %d: %v", to, offset, err)
	}
}

func replayOnce(t *testing.T, reader *tiering.Reader, tp metadata.TopicPartition) []byte {
	t.Helper()
	got, err := read(t, reader, tp, 0, math.MaxInt64, 1<<20)
	must(t, err)
	return collect(t, &got)
}

// TestUploadsWaitForAnOldBroker: the second of three segments is damaged for good. A broker is
// registered that would lead consumers past a gap.
func TestUploadsWaitForAnOldBroker(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, func(c *tiering.Config) {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{2: {}}}
		c.Image = func() *metadata.Image { return im }
	})
	for i := range 3 {
		s.produce(1000 + 100*i)
	}
	s.giveUp(1)
	if !s.tier.RepairWasTried(s.partition.Key(), 10) {
		t.Fatal("uploads would wait for the repair anyway")
	}
	if err := s.tier.UploadOnce(t.Context(), s.partition); err == nil || !slices.Equal(s.borders(), []int64{0, 10}) {
		t.Errorf("the bucket has %v: %v", s.borders(), err)
	}
}

// TestNewDamageInAGapHoldsNothingUp: the upload of a gap is the first to meet the damage in it. The
// same pass uploads the segment at the end.
func TestNewDamageInAGapHoldsNothingUp(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for i := range 4 {
		s.produce(1000 + 100*i)
	}
	s.uploadAs(s.read(0, 10), 0, 10)
	s.uploadAs(s.read(20, 30), 20, 30)
	s.rot(s.partition.Log().Segments()[1])

	err := s.tier.UploadOnce(t.Context(), s.partition)
	if got := s.borders(); err != nil || !slices.Equal(got, []int64{0, 10, 20, 30, 30, 40}) {
		t.Errorf("the bucket has %v: %v", got, err)
	}
}

// moveToEpoch has a live segment count as an upload of another leader epoch, which its keys name.
func (s *stack) moveToEpoch(row metadata.RemoteSegment, epoch int32) {
	s.t.Helper()
	moved := row
	moved.LeaderEpoch = epoch
	for _, key := range []func(*metadata.RemoteSegment) string{tiering.LogKey, tiering.IdxKey} {
		data := s.get(key(&row))
		err := s.bucket.Put(s.t.Context(), key(&moved), bytes.NewReader(data),
			tiering.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, castagnoli)})
		must(s.t, err)
	}
	testpg.Exec(s.t, s.database,
		fmt.Sprintf(`UPDATE remote_segment SET leader_epoch = %d WHERE segment_id = '%s'`, epoch, row.ID))
}

// TestOtherRecordsBeforeAGapAreNotMerged: a restore has brought back small segments whose offsets
// the log has given out again. A merged one would have the leader's epoch, which would hide that.
func TestOtherRecordsBeforeAGapAreNotMerged(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]bool{"other records": true, "the same records": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, keepLocal, mergingAtOnce)
			old := s.partition.LeaderEpoch()
			s.raiseEpochs()
			s.produceSegments(6)
			for _, base := range []int64{0, 10, 20, 30, 50} {
				s.uploadAs(s.read(base, base+10), base, base+10)
			}
			want := []int64{0, 40, 50, 60}
			if others {
				want = s.borders()
				for _, row := range s.live()[:4] {
					s.moveToEpoch(row, old)
				}
			}

			s.tier.ForgetRows(s.partition.Key())
			s.tier.MergeOnce(t.Context())
			if got := s.borders(); !slices.Equal(got, want) {
				t.Errorf("the bucket has %v, want %v", got, want)
			}
		})
	}
}

// TestAnotherLeaderFillsAPassedGap: its segment begins before the gap and ends behind it. The
// bundle tells of the transactions as they were where the gap ends.
func TestAnotherLeaderFillsAPassedGap(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.append(1000)
	s.transact(7, 0)
	s.abort(7)
	s.transact(8, 0)
	to := s.partition.Offsets().End
	s.abort(8)
	s.seal()
	end := s.partition.Offsets().End
	s.uploadAs(s.read(0, 10), 0, 10)
	s.uploadAs(s.read(to, end), to, end)

	s.awaitBorders(0, 10, 10, to, to, end)
	if !bytes.Equal(s.inBucket(), s.read(0, end)) {
		t.Error("the bucket has other bytes than the log")
	}

	row := s.live()[1]
	if err := tiering.Verify(t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r }); err != nil {
		t.Error(err)
	}
	bundle, err := tiering.Decode(s.get(tiering.IdxKey(&row)))
	must(t, err)
	aborted, _ := commitlog.AppendAborted(nil, bundle.TxnIndex, 0, math.MaxInt64)
	if len(aborted) != 2 || aborted[0].ProducerID != 7 || aborted[1].ProducerID != 8 || aborted[1].LastOffset != to-1 {
		t.Errorf("aborted: %+v, want the transaction of producer 7, and that of 8 up to the gap's end", aborted)
	}
	if !tiering.IsOpenBelow(bundle.Producers, to) {
		t.Error("the transaction of producer 8 is not open where the gap ends")
	}
}

// TestAnUncleanLeaderSavesAPassedGap: a replica that has fallen behind has the only sound copy of a
// gap. It is elected, and gives up its log to go on where the bucket ends.
func TestAnUncleanLeaderSavesAPassedGap(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.append(1000)
	s.append(1000)
	later := s.read(10, 20)
	record.Batch(later).SetBaseOffset(20)
	written := append(s.read(0, 20), later...)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.uploadAs(later, 20, 30)

	testpg.Exec(t, s.database,
		`UPDATE partition SET recovery = 1, leader_epoch = leader_epoch + 1, partition_epoch = partition_epoch + 1;
		WITH next AS (UPDATE meta_version SET v = v + 1 RETURNING v) SELECT pg_notify('varve_meta', v::text) FROM next`)
	eventually(t, func() bool { return s.partition.Log().FirstSegment() == 30 })
	if !bytes.Equal(s.inBucket(), written) {
		t.Errorf("the bucket has %v", s.borders())
	}
}

// TestANewFollowerBeginsBeforeAPassedGap: it looks for a later segment than the one before the
// leader's log, because that one may not know all open transactions.
func TestANewFollowerBeginsBeforeAPassedGap(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for range 4 {
		s.append(1000)
	}
	for _, base := range []int64{0, 10, 30} {
		s.uploadAs(s.read(base, base+10), base, base+10)
	}
	first := s.live()[0]
	s.spoil(tiering.IdxKey(&first), func(idx []byte) []byte {
		bundle, err := tiering.Decode(idx)
		must(t, err)
		bundle.MayLackOpen = true
		idx = bundle.Encode()
		testpg.Exec(t, s.database,
			fmt.Sprintf(`UPDATE remote_segment SET idx_bytes = %d WHERE base_offset = 0`, len(idx)))
		return idx
	})

	if at, _, _, err := s.tier.StateAt(t.Context(), s.partition.Key(), 10); at != 20 || err != nil {
		t.Errorf("the follower begins at %d, want 20: %v", at, err)
	}
}

// TestASegmentBeforeAPassedGapIsRepaired: it rots as well, and the bucket has it.
func TestASegmentBeforeAPassedGapIsRepaired(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for i := range 3 {
		s.produce(1000 + 100*i)
	}
	l := s.partition.Log()
	s.uploadAs(s.read(0, 10), 0, 10)
	s.uploadAs(s.read(20, 30), 20, 30)
	s.rot(l.Segments()[0])
	s.rot(l.Segments()[1])
	s.scrub()

	s.runUntil(func() bool {
		damaged := l.Damaged()
		return len(damaged) == 1 && damaged[0].BaseOffset == 10
	})
}

// startPassed starts a stack whose uploads have passed the second of three segments.
func startPassed(t *testing.T) (s *stack, path string, sound []byte) {
	t.Helper()
	s = startStack(t, keepLocal)
	for i := range 3 {
		s.produce(1000 + 100*i)
	}
	path, sound = s.rot(s.partition.Log().Segments()[1])
	s.awaitBorders(0, 10, 20, 30)
	return s, path, sound
}

// TestHealingWaitsForAPassedGap: the index behind the gap is lost, which is made anew from the one
// before it.
func TestHealingWaitsForAPassedGap(t *testing.T) {
	t.Parallel()
	s, path, sound := startPassed(t)
	last := s.live()[1]
	healed := func() bool {
		return !slices.ContainsFunc(s.live(), func(r metadata.RemoteSegment) bool { return r.ID == last.ID })
	}
	s.spoil(tiering.IdxKey(&last), gone)
	s.report(last)
	s.runUntil(func() bool { return s.errors("heal") > 0 || healed() })
	if healed() {
		t.Error("the index is made from one before the gap")
	}

	s.putBack(path, sound)
	s.runUntil(healed)
}

// TestAPassedGapIsGivenUp: the disk gets its space back when the damaged records are deleted, or
// their file is removed.
func TestAPassedGapIsGivenUp(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(*stack){
		"deleted": func(s *stack) { s.deleteRecords(1, 20) },
		"removed": func(s *stack) { s.loseSegments(2) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, _, _ := startPassed(t)
			giveUp(s)
			s.set("local.retention.ms", "1")
			s.runUntil(func() bool { return s.partition.Log().FirstSegment() == 30 })
		})
	}
}

// TestAGapBehindOtherRecordsStays: a restore has brought back a segment whose offsets the log has
// given out again, and lacks the segment behind it. Only the disk has the right records.
func TestAGapBehindOtherRecordsStays(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "1"})
	s.append(1000)
	old := s.partition.LeaderEpoch()
	s.raiseEpochs()
	s.produceSegments(4)
	s.uploadAs(s.read(0, 20), 0, 20)
	s.uploadAs(s.read(30, 40), 30, 40)
	testpg.Exec(t, s.database, fmt.Sprintf(`UPDATE remote_segment SET leader_epoch = %d WHERE base_offset = 0`, old))

	// The leader fills gaps before it adds a segment.
	s.runUntil(func() bool { return slices.Contains(s.borders(), 50) })
	s.passes(3)
	if got := s.borders(); !slices.Equal(got, []int64{0, 20, 30, 40, 40, 50}) {
		t.Errorf("the bucket has %v", got)
	}
	if first := s.partition.Log().FirstSegment(); first > 0 {
		t.Errorf("the records below offset %d have left the disk", first)
	}

	// The bucket's other records do not repair the log.
	l := s.partition.Log()
	s.rot(l.Segments()[0])
	s.scrub()
	if err := s.tier.RepairOnce(t.Context(), s.partition); err != nil || len(l.Damaged()) == 0 {
		t.Errorf("a repair is tried from a segment that has other records: %v", err)
	}

	// Healing would give that segment the leader's epoch, and the gap would be filled then.
	other := s.live()[0]
	s.spoil(tiering.IdxKey(&other), gone)
	s.report(other)
	s.runUntil(func() bool { return s.errors("heal") > 0 || s.live()[0].ID != other.ID })
	if s.live()[0].ID != other.ID {
		t.Error("the segment with other records is healed")
	}
}
