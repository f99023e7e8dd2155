package tiering_test

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/store/postgres"
	"varve/internal/test/testbatch"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
)

// otherReplica is a partition whose replicas have these batches.
type otherReplica struct {
	*replica.Partition
	batches []byte
}

func (o otherReplica) CopyRecords(_ context.Context, _ metadata.BrokerID, _, _ int64, w io.Writer) error {
	_, err := w.Write(o.batches)
	return err
}

// appendCompressed appends a sealed segment of three batches of three records, each with erasedKey.
func (s *stack) appendCompressed(codec record.Codec) {
	s.t.Helper()
	for range 3 {
		_, err := s.partition.Append(testbatch.Build(codec, time.Now().UnixMilli(), "a", erasedKey, "b"), -1,
			time.Now())
		must(s.t, err)
	}
	eventually(s.t, func() bool { o := s.partition.Offsets(); return o.HighWatermark == o.End })
	s.seal()
}

func (s *stack) digestOf(row metadata.RemoteSegment) []byte {
	s.t.Helper()
	digest, err := s.store.DigestOf(s.t.Context(), row.ID)
	must(s.t, err)
	return digest
}

// repairWith deletes the batches of the first live segment, and reports whether a replica with
// these batches repairs it.
func (s *stack) repairWith(batches []byte) bool {
	s.t.Helper()
	old := s.live()[0]
	s.spoil(tiering.LogKey(&old), gone)
	must(s.t, s.tier.RepairRemote(s.t.Context(), otherReplica{s.partition, batches}, &old))
	row := s.live()[0]
	if row.ID == old.ID {
		return false
	}

	must(s.t, tiering.Verify(s.t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r }))
	log, bundle := s.contents(row)
	x, err := commitlog.MakeIndexes(bytes.NewReader(log), row.LogBytes, 0, nil, 1)
	if err != nil || !bytes.Equal(log, batches) || len(x.Index) == 0 || !bytes.Equal(x.Index, bundle.Index) {
		s.t.Errorf("%v: %d bytes with index %x, want %d with %x", err, len(log), bundle.Index, len(batches), x.Index)
	}
	return true
}

var indexEachBatch = map[string]string{"local.retention.ms": "-1", "retention.ms": "-1", "index.interval.bytes": "1"}

// TestRepairAcrossCompressionLevels: the bucket and a replica that have compressed an erasure's
// batches differently repair each other.
func TestRepairAcrossCompressionLevels(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	testbatch.EachCodec(t, func(t *testing.T, codec record.Codec) {
		s := startErasing(t, indexEachBatch)
		s.appendCompressed(codec)
		s.upload()
		if s.digestOf(s.live()[0]) != nil {
			t.Error("an ordinary upload has a digest")
		}
		unerased := s.read(0, 9)
		s.erase(s.ask())
		own, keys := s.read(0, 9), s.localKeys()

		first, _, _ := record.Split(unerased)
		otherKey, err := commitlog.Erasure{End: 9, LeaderEpoch: first.LeaderEpoch(),
			Matches: func(key []byte) bool { return string(key) == "a" }}.Apply(first)
		must(t, err)
		_, rest, _ := record.Split(own)
		for name, wrong := range map[string][]byte{"erased records": unerased, "a batch less": rest, "nothing": nil,
			"as many other records": slices.Concat(otherKey, rest)} {
			if s.repairWith(wrong) {
				t.Fatalf("repaired by a replica with %s", name)
			}
		}
		if !s.repairWith(testbatch.Recompress(t, own)) {
			t.Fatal("the bucket is not repaired")
		}

		s.rot(s.partition.Log().Segments()[0])
		s.scrub()
		must(t, s.tier.RepairOnce(t.Context(), s.partition))
		if got := s.localKeys(); len(s.partition.Log().Damaged()) > 0 || got != keys {
			t.Fatalf("the log has %s, want %s", got, keys)
		}

		// The log has batches of both encoders now, and the repaired segment has a digest again.
		s.spoil(tiering.IdxKey(&s.live()[0]), gone)
		if !s.repairWith(s.read(0, 9)) {
			t.Error("the bucket is not repaired without its index")
		}
	})
}

// TestDigestsOfLaterUploadsAndMerges: the erasure has rewritten only the local segments.
func TestDigestsOfLaterUploadsAndMerges(t *testing.T) {
	t.Parallel()
	s := startStack(t, indexEachBatch, func(c *tiering.Config) {
		c.Now = func() (time.Time, bool) { return time.Now().AddDate(12, 0, 0), true }
	})
	erasure := commitlog.Erasure{End: 63, LeaderEpoch: s.partition.LeaderEpoch(),
		Matches: func(key []byte) bool { return string(key) == erasedKey }}
	for i := range int64(7) {
		s.appendCompressed(record.Zstd)
		eventually(t, func() bool { return s.partition.Log().Erase(t.Context(), 9*i, erasure) == nil })
	}
	erasingStack{stack: s}.upload()
	if !s.repairWith(testbatch.Recompress(t, s.read(0, 9))) {
		t.Fatal("the upload is not repaired")
	}
	s.runUntil(func() bool { return len(s.live()) == 1 })

	s.rot(s.partition.Log().Segments()[0])
	s.scrub()
	must(t, s.tier.RepairOnce(t.Context(), s.partition))
	if !s.repairWith(s.read(0, 63)) {
		t.Error("the merged segment is not repaired")
	}
}

// TestMissingDigestsAreAdded: a leader adds those of a released broker's erasure and of what a
// restore has adopted, once per epoch, and only where a replica could repair the segment.
func TestMissingDigestsAreAdded(t *testing.T) {
	t.Parallel()
	s := startErasing(t, indexEachBatch)
	s.appendCompressed(record.Zstd)
	s.erase(s.ask())
	s.uploadAs(testbatch.Recompress(t, s.read(0, 9)), 0, 9)
	s.tier.ForgetRows(s.partition.Key())
	s.appendKeys("c")
	s.upload()
	check := func(when string, want ...bool) {
		t.Helper()
		s.run("digest")
		for i, row := range s.live() {
			if has := s.digestOf(row) != nil; has != want[i] {
				t.Errorf("%s: segment %d has a digest: %v", when, i, has)
			}
		}
	}
	check("after an upgrade", true, false)
	if !s.repairWith(s.read(0, 9)) {
		t.Error("the bucket is not repaired")
	}

	testpg.Exec(t, s.database, `DELETE FROM erasure; UPDATE remote_segment SET records_digest = NULL, uploader = -1`)
	check("in the same epoch", false, false)
	_, _, err := s.partition.Log().DeleteBefore(9)
	must(t, err)
	s.raiseEpochs()
	check("after a restore", false, true)
}

// TestADigestGoesWithItsRecords: it could confirm a guess of what a later erasure removes.
func TestADigestGoesWithItsRecords(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	s.appendCompressed(record.Zstd)
	s.upload()
	s.erase(s.ask())
	old := s.live()[0]
	digest := s.digestOf(old)

	id, _, err := s.store.AskErasure(t.Context(), postgres.ErasureRequest{Topic: s.partition.Key().TopicID,
		Keys: [][]byte{[]byte("a")}})
	must(t, err)
	s.erase(id)
	must(t, s.store.SetDigest(t.Context(), old.ID, digest)) // a job that has read it before
	if left := s.digestOf(old); digest == nil || left != nil {
		t.Errorf("the digest was %x, and is %x", digest, left)
	}
}

// TestForksFollowARepairWithOtherBytes: they cannot share the new object, and copy their part.
func TestForksFollowARepairWithOtherBytes(t *testing.T) {
	t.Parallel()
	s := startErasing(t, indexEachBatch)
	s.appendCompressed(record.Zstd)
	s.upload()
	s.erase(s.ask())
	old := s.live()[0]

	want := map[metadata.TopicPartition]string{}
	for name, end := range map[string]int64{"whole": 9, "part": 6} {
		data, to := s.read(0, end), old
		to.ID, to.TopicPartition.TopicID, to.Shares = uuid.New(), uuid.New(), &old
		to.EndOffset, to.LogBytes, to.LogCRC32C = end, int64(len(data)), crc32.Checksum(data, castagnoli)
		copies := []metadata.SegmentCopy{{From: old, To: to}}
		must(t, s.store.KeepCopying(t.Context(), copies, time.Hour))
		must(t, s.store.Fork(t.Context(), name, nil, copies))
		want[to.TopicPartition] = keysOfBatches(data)
		eventually(t, func() bool {
			p, err := s.replicas.Partition(to.TopicPartition)
			return err == nil && p.Leading()
		})
	}
	if !s.repairWith(testbatch.Recompress(t, s.read(0, 9))) {
		t.Fatal("the bucket is not repaired")
	}

	s.run("repair-remote")
	for fork, keys := range want {
		rows, err := s.store.LiveSegments(t.Context(), fork, 0, 2)
		if got := s.keysIn(rows...); err != nil || got != keys {
			t.Errorf("%v: the fork has %s, want %s", err, got, keys)
		}
	}
}
