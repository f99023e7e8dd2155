package tiering_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// uploadCalls are the steps of an upload, in the order that lets it break off anywhere.
var uploadCalls = []string{"intent", "put log", "put idx", "stat log", "stat idx", "commit"}

// TestUploadBreaksOffAnywhere: whichever step of an upload fails, before or after its work was
// done, the segment is live once in the end, and what the attempt left in the bucket goes.
func TestUploadBreaksOffAnywhere(t *testing.T) {
	t.Parallel()
	s := startStack(t, nil)
	n := 0
	for i, call := range uploadCalls {
		for _, after := range []bool{false, true} {
			s.produce(1000)
			s.bucket.breakCall(i, after)
			s.run("upload")
			s.expireIntents()
			n++
			s.runUntil(func() bool { return len(s.live()) == n && len(s.objects()) == 2*n })

			if calls := s.bucket.calls(); !slices.Equal(calls[:i+1], uploadCalls[:i+1]) {
				t.Fatalf("steps %v, want those of %v", calls, uploadCalls)
			}
			committed := call == "commit" && after // the answer was lost, not the commit
			if calls := s.bucket.calls(); (len(calls) == i+1) != committed {
				t.Errorf("%s broken, after its work: %t: %v", call, after, calls)
			}

			for k, row := range s.live() {
				if row.BaseOffset != int64(10*k) || row.EndOffset != int64(10*k+10) {
					t.Errorf("%s broken, after its work: %t: segment %d is [%d, %d)", call, after, k, row.BaseOffset,
						row.EndOffset)
				}
				for _, key := range []string{tiering.LogKey(&row), tiering.IdxKey(&row)} {
					if !slices.Contains(s.objects(), key) {
						t.Errorf("%s is live and not in the bucket", key)
					}
				}
			}
		}
	}
}

// TestStoreHoldsOtherBytes: what the store says that it holds is not what was sent: the segment
// does not become live, and stays local.
func TestStoreHoldsOtherBytes(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"local.retention.ms": "1"})
	s.bucket.Bucket = truncating{s.bucket.Bucket}
	s.produce(1000)
	s.passes(3)
	if live := s.live(); len(live) > 0 || s.errors("copy") != 3 || slices.Contains(s.bucket.calls(), "commit") ||
		s.partition.Offsets().LocalStart != 0 {
		t.Errorf("%d live, local start %d, %v", len(live), s.partition.Offsets().LocalStart, s.bucket.calls())
	}
}

// TestRetentionDeletesFromBothTiers: what is more than retention.bytes goes, first from what is
// served, then from the bucket, and nothing else goes.
func TestRetentionDeletesFromBothTiers(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"retention.bytes": "3000", "local.retention.bytes": "1"})
	s.produceSegments(10)
	s.runConcurrently()
	var live []metadata.RemoteSegment
	eventually(t, func() bool { // as in Kafka, what stays is no less than the limit: locally the last segment
		live = s.live()
		o := s.partition.Offsets()
		n := len(live)
		return n > 0 && n <= 3 && live[0].BaseOffset == o.LogStart && live[n-1].EndOffset == 100 &&
			o.LocalStart == 90 && len(s.objects()) == 2*n
	})
	for _, key := range s.objects() {
		if !slices.ContainsFunc(live, func(row metadata.RemoteSegment) bool {
			return strings.Contains(key, row.ID.String())
		}) {
			t.Errorf("%s belongs to no live segment", key)
		}
	}
}

// TestNearlyFullDisk: local copies go before local retention says so, the oldest first and as few
// as needed; what is only local stays.
func TestNearlyFullDisk(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"local.retention.ms": "-1", "local.retention.bytes": "-1",
		"retention.ms": "-1"})
	s.produceSegments(5)
	s.awaitLive(5)
	if start := s.partition.Offsets().LocalStart; start != 0 {
		t.Fatalf("local start %d with a disk that has room", start)
	}
	two := s.partition.Log().Segments()[0].Bytes + 1
	s.free.Store(1000 - two) // two segments are missing; what the volume reports does not change
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart >= 20 })
	// pass after pass, for the volume still says so
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == 50 })
	if len(s.live()) != 5 || s.partition.Offsets().LogStart != 0 {
		t.Errorf("%d live, log start %d: relief deleted history", len(s.live()), s.partition.Offsets().LogStart)
	}
}

// TestAnUndeletableObjectStaysAlone: an object that the store does not give up holds up the
// deletion of no other.
func TestAnUndeletableObjectStaysAlone(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.produceSegments(5)
	s.bucket.Bucket = locked{s.bucket.Bucket, "/00000000000000000010-"}
	s.awaitLive(5)
	// as DeleteRecords does
	if _, err := s.store.RaiseLogStart(t.Context(), s.partition.Key(), 1, s.partition.LeaderEpoch(), 40); err != nil {
		t.Fatal(err)
	}
	s.runUntil(func() bool { return len(s.live()) == 1 && len(s.objects()) == 4 })
	if left := s.objects()[0]; !strings.Contains(left, "/00000000000000000010-") {
		t.Errorf("%s is left", left)
	}
}

// TestDeletionsOfLongAgoAreForgotten: else the table of segments grows for ever.
func TestDeletionsOfLongAgoAreForgotten(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	testpg.Exec(t, s.database, `
		INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, uploader, changed_at)
		SELECT gen_random_uuid(), gen_random_uuid(), 0, 0, 10, 0, 3, 1, clock_timestamp() - days * interval '1 day'
		FROM unnest(ARRAY[1, 6, 8, 100]) AS days`)
	s.runUntil(func() bool { return testpg.Count(t, s.database, `SELECT count(*) FROM remote_segment`) == 2 })
	if n := testpg.Count(t, s.database,
		`SELECT count(*) FROM remote_segment WHERE changed_at > clock_timestamp() - interval '7 days'`); n != 2 {
		t.Errorf("%d deletions of this week are known", n)
	}
}

// TestExpiredRecordsGoWithoutNewOnes: as in Kafka, the active segment is sealed when all that it
// has is older than retention.ms, and goes.
func TestExpiredRecordsGoWithoutNewOnes(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"retention.ms": "1", "remote.storage.enable": "false"})
	s.append(1000)
	s.runUntil(func() bool { o := s.partition.Offsets(); return o.LogStart == 10 && o.LocalStart == 10 })
}

// TestNoStateFromARefusedDatabase: the segment that a backup lacks may be there again with the
// right database. A replica does not begin without its producers meanwhile.
func TestNoStateFromARefusedDatabase(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, func(c *tiering.Config) { c.Refused = func() bool { return true } })
	if at, _, _, err := s.tier.StateAt(t.Context(), s.partition.Key(), 40); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("state at %d, %v", at, err)
	}
}

// TestStateWithinASegment: a leader's local log may begin within a segment of the bucket. A replica
// that begins there begins at that one's end.
func TestStateWithinASegment(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.produceSegments(3)
	s.awaitLive(3)
	for offset, want := range map[int64]int64{1: 10, 10: 10, 11: 20, 30: 30} {
		if at, epochs, _, err := s.tier.StateAt(t.Context(), s.partition.Key(), offset); err != nil || at != want ||
			len(epochs) != 1 {
			t.Errorf("state at %d: %d, %v, %v, want %d", offset, at, epochs, err, want)
		}
	}
	if at, epochs, producers, err := s.tier.StateAt(t.Context(), s.partition.Key(), 40); err != nil || at != 40 ||
		epochs != nil || producers != nil {
		t.Errorf("behind what Postgres knows: %d, %v, %v, %v", at, epochs, producers, err)
	}
}
