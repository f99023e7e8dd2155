package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// The last leader's answer was under way while another broker was elected. Its records are of a
// history that the new leader may not have.
func TestRecordsOfTheLastLeaderComeTooLate(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)
	m.Apply(image(id, 2, p.dir().ID(), func(s *metadata.Partition) { withFollower(s); s.Leader = 2 }))
	eventually(t, "the next leader", func() bool { return p.followsIn(2) })

	late := batch()
	late.SetLeaderEpoch(1)
	if _, err := p.replicate(1, late); !errors.Is(err, errNotFollowing) || p.Log().End() != 0 {
		t.Errorf("the log ends at %d: %v", p.Log().End(), err)
	}
}

// A goroutine that has cut a log hands the partition back to its fetcher, when that copies it in a
// later leader epoch already.
func TestAFetcherKeepsTheLaterLeaderEpoch(t *testing.T) {
	f := newFetcher(nil, fetcherID{leader: 2})
	key := metadata.TopicPartition{TopicID: uuid.New()}
	for _, epoch := range []int32{5, 4} {
		f.post(key, &following{epoch: epoch})
		f.receive(nil)
	}
	if epoch := f.parts[key].epoch; epoch != 5 {
		t.Errorf("the partition is copied in leader epoch %d", epoch)
	}
}

// Records that a follower has yet to copy stay on the leader's disk, whoever asks to drop them.
func TestNothingAboveTheHighWatermarkIsTrimmed(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	if err := p.RollIfDue(time.Now().Add(time.Hour), 0); err != nil || p.Log().Sealed() != 1 {
		t.Fatalf("%d sealed segments: %v", p.Log().Sealed(), err)
	}
	if segments, _, err := p.Trim(p.Log().End()); segments != 0 || err != nil {
		t.Errorf("%d segments went: %v", segments, err)
	}
}

// Time passes while a follower asks where its leader's log begins, and then the bucket. It throws
// its log away only if that still ends below the answer.
func TestAFollowerKeepsALogThatItsLeaderContinues(t *testing.T) {
	x := awake(10, 5)
	p := x.led(5, 2, 2)
	x.take(p, imageEvent{})
	expect(t, "the leader has the end of this log", x.take(p, edgesEvent{5, edges{8, 8, 30}}), "[]")
	expect(t, "the bucket ends within this log", x.take(p, stateEvent{epoch: 5, at: 8}), "[]")
	expect(t, "the leader has trimmed more", x.take(p, edgesEvent{5, edges{20, 20, 30}}), "[restart at 20]")
}

// The bucket may even have lost its last segments. Offsets below the compacted one are never served from a log.
func TestALeaderWhoseLogEndsBelowTheCompactedOffsetRestartsFromTheBucket(t *testing.T) {
	for _, c := range []struct{ bucketEnd, want int64 }{{30, 30}, {15, 20}} {
		x := awake(10, 5)
		p := x.led(4, self, self, 2)
		p.CompactedOffset = 20
		expect(t, "another replica is in sync", x.take(p, imageEvent{}), "[unfollow{} reportLacking{4 10}]")
		p = x.led(5, self, self)
		p.CompactedOffset = 20
		expect(t, "none is", x.take(p, imageEvent{}), "[unfollow{} beginRebuild{5}]")

		p = x.led(6, self, self)
		p.CompactedOffset = 20
		p.Recovery = metadata.Recovering
		x.take(p, imageEvent{})
		x.take(p, bucketEvent{epoch: 6, end: c.bucketEnd})
		x.take(p, rebuiltEvent{6})
		if !x.leads() || x.end != c.want {
			t.Errorf("%v with a log that ends at %d, want %d", x.mode, x.end, c.want)
		}
	}
}

// A leader is elected again, and uncleanly. Its log may be thrown away, so it takes no record until
// Postgres knows the new one.
func TestALeaderResignsBeforeItRebuilds(t *testing.T) {
	x := awake(10, 5)
	x.take(x.led(5, self, self), imageEvent{})
	p := x.led(7, self, self)
	p.Recovery = metadata.Recovering
	for _, e := range []event{imageEvent{}, bucketEvent{epoch: 7, end: 20}} {
		if x.take(p, e); x.leads() {
			t.Fatalf("the replica leads after %T", e)
		}
	}
	if x.take(p, rebuiltEvent{7}); !x.leads() || x.end != 20 {
		t.Errorf("%v with a log that ends at %d", x.mode, x.end)
	}
}
