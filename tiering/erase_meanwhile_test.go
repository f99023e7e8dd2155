package tiering_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/metadata"
)

// TestErasureEndsAlthoughPartitionsAreAdded: the topic gets another partition after the request.
func TestErasureEndsAlthoughPartitionsAreAdded(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	s.appendKeys("a", erasedKey)
	id := s.ask()
	must(t, s.store.AddPartitions(t.Context(), "events", [][]metadata.BrokerID{{1}}, 1, false))
	eventually(t, func() bool {
		_, err := s.replicas.Partition(metadata.TopicPartition{TopicID: s.partition.Key().TopicID, Partition: 1})
		return err == nil
	})

	s.erase(id)
}

// askBeforeUncleanElection makes an erasure that ends at offset 4. The next leader has only two
// records, and takes three more before it hears of the erasure.
func (s erasingStack) askBeforeUncleanElection() uuid.UUID {
	s.t.Helper()
	s.appendKeys("a", erasedKey)
	id := s.ask()
	epoch := s.partition.LeaderEpoch()
	must(s.t, s.store.SetErasureEnd(s.t.Context(), id, s.partition.Key(), 1, epoch, 4))

	s.raiseEpochs()
	s.appendKeys(erasedKey, "b", "c")
	return id
}

// TestErasureSparesWhatALaterLeaderWrote: the leader lowers the end to where its own records begin.
func TestErasureSparesWhatALaterLeaderWrote(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	id := s.askBeforeUncleanElection()
	s.erase(id)

	end := s.state(id).Partitions[0].End
	if kept := s.localKeys(); end != 2 || kept != "0:a 2:"+erasedKey+" 3:b 4:c" {
		t.Errorf("the erasure ends at %d, and the log has %s", end, kept)
	}
}

// TestAFollowerWaitsForTheLowerEnd: its log has parted from the one in which the end was set.
func TestAFollowerWaitsForTheLowerEnd(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	id := s.askBeforeUncleanElection()
	s.follow()
	s.awaitObstacle(id, "has yet to lower the end")
}

// TestAnEmptiedSegmentKeepsItsAge: the only record of a segment is two days old, and is erased.
// When the topic is set to keep one day, the segment goes.
func TestAnEmptiedSegmentKeepsItsAge(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	b := record.NewBuilder()
	b.Add(time.Now().Add(-48*time.Hour).UnixMilli(), []byte(erasedKey), nil)
	if _, err := s.partition.Append(b.Build(), -1, time.Now()); err != nil {
		t.Fatal(err)
	}
	s.upload()

	id := s.ask()
	s.erase(id)
	if live := s.live(); len(live) != 1 || live[0].MaxTimestamp != -1 {
		t.Fatalf("live: %+v", live)
	}

	s.set("retention.ms", "86400000")
	s.awaitLive(0)
}

// TestErasureSaysThatAnUnknownObjectIsDamaged: nobody can tell whether that object has the key.
func TestErasureSaysThatAnUnknownObjectIsDamaged(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	s.appendKeys("a")
	unknown := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: s.partition.Key(), EndOffset: 1}
	s.putBytes(&unknown, []byte(strings.Repeat("rot", 10)))

	id := s.ask()
	s.awaitObstacle(id, "are damaged and may have the keys")
}

// TestRetentionSparesADeletedTopicThatIsErased: its only record is older than its retention. That
// record goes only when the topic is restored, so the operator can still save it.
func TestRetentionSparesADeletedTopicThatIsErased(t *testing.T) {
	t.Parallel()
	s := startErasing(t, map[string]string{"retention.ms": "86400000"})
	b := record.NewBuilder()
	b.Add(time.Now().Add(-48*time.Hour).UnixMilli(), []byte("a"), nil)
	_, err := s.partition.Append(b.Build(), -1, time.Now())
	must(t, err)
	eventually(t, func() bool { return s.partition.Offsets().HighWatermark == 1 })

	tp := s.partition.Key()
	startAfterRetention := func(name string) int64 {
		eventually(t, func() bool {
			p, err := s.replicas.Partition(tp)
			return err == nil && p.Topic() == name && p.Leading() && p.Offsets().LastStable == 1
		})
		s.tier.RetainOnce(t.Context())
		im, err := s.store.Snapshot(t.Context())
		must(t, err)
		return im.Partition(tp).LogStartOffset
	}

	_, err = s.store.DeleteTopics(t.Context(), []metadata.TopicRef{{ID: tp.TopicID}})
	must(t, err)
	s.ask()
	im, err := s.store.Snapshot(t.Context())
	must(t, err)
	for range 3 { // one pass seals the segment, and a later one may remove it
		if start := startAfterRetention(im.Topics[tp.TopicID].Name); start != 0 {
			t.Fatalf("the log begins at %d", start)
		}
	}
	must(t, s.store.RestoreTopic(t.Context(), "events", ""))
	eventually(t, func() bool { return startAfterRetention("events") == 1 })
}
