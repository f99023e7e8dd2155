package replica

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// raise moves the leader's high watermark as far as the in-sync replicas allow. Followers learn of
// it with their next fetch.
func (m *machine) raise(f facts, now time.Time) (raised bool) {
	return m.leads() && m.raiseTo(min(m.followers.bucketLimit(f.replication),
		m.followers.highWatermark(f.durable, f.minISR, now, f.lag, f.eligible)))
}

// available returns up to where all followers can copy the leader's log. Their lag counts from there, or a slow bucket
// would empty the ISR.
func (m *machine) available(f *facts) int64 {
	return min(f.end, max(m.hw, m.followers.bucketLimit(f.replication)))
}

// noteStored takes in what the bucket has.
func (m *machine) noteStored(f facts, u bucketpath.Update, now time.Time) (raised bool) {
	if !m.leads() || m.epoch != u.LeaderEpoch {
		return false
	}
	copied := f.end
	for _, follower := range m.followers.followers {
		copied = min(copied, follower.end)
	}
	m.followers.bucket.Update(u, f.durable, copied, now)
	m.noteAppend(f, now)
	return m.raise(f, now)
}

func (m *machine) path(f facts) bucketpath.Path {
	if !m.leads() {
		return bucketpath.Direct
	}
	return m.followers.bucket.Path(f.replication)
}

// serve is bucketpath.Replica.Serve.
func (m *machine) serve(f facts, id metadata.BrokerID, offset int64, wantsBytes bool) (r bucketpath.Response, _ int64) {
	if !m.leads() {
		return r, offset
	}
	gate, own, other := &m.followers.bucket, f.brokers[m.self], f.brokers[id]
	r.Inheritable = bucketpath.Inheritable(gate.Stored(), m.hw)
	isNear := own != nil && other != nil && own.Rack != "" && own.Rack == other.Rack
	if wantsBytes || isNear || m.path(f) == bucketpath.Fallback {
		return r, f.end
	}
	if r.Pointers = gate.Pointers(offset); r.Pointers != nil {
		return r, f.end
	}
	return r, m.available(&f)
}

// noteAppend notes that the leader's log has grown.
func (m *machine) noteAppend(f facts, now time.Time) {
	if m.leads() {
		m.followers.noteAppend(m.available(&f), now)
	}
}

// noteFetch is Partition.ReplicaFetched. checkISR is true if the in-sync replicas may have to
// change.
func (m *machine) noteFetch(f facts, id metadata.BrokerID, epoch metadata.BrokerEpoch, leaderEpoch int32, offset int64,
	now time.Time) (raised, checkISR bool, err error) {
	if !m.leads() || m.epoch != leaderEpoch {
		return false, false, kerr.NotLeaderForPartition
	}

	// A fetch may outlive its process. The next process of that broker may have less on its disk,
	// so the old fetch must not count for it (KIP-903).
	if m.followers.isOfEarlierProcess(id, epoch) {
		return false, false, nil
	}
	if !m.followers.noteFetch(id, epoch, offset, m.available(&f), now) {
		return false, false, kerr.UnknownLeaderEpoch
	}

	// An in-sync follower that fetches from below the high watermark has lost what it had
	// acknowledged. It leaves the in-sync replicas at once.
	lost := offset < m.hw && m.followers.markBehind(id)
	return m.raise(f, now), lost || m.followers.anyOutside(), nil
}

// propose returns the change of the in-sync replicas that is due. From then on it is under way,
// until applyISROutcome gets Postgres's answer.
func (m *machine) propose(f facts, now time.Time) (c metadata.ISRChange, ok bool) {
	if !m.serves() { // the bucket has to stay in the ISR while it alone has some of the records
		return c, false
	}

	isr, ok := m.followers.propose(m.hw, f.minISR, now, f.lag, f.eligible)
	if !ok && !m.isBucketChangeDue(f) {
		return c, false
	}
	return m.followers.begin(f.partition.TopicPartition, isr, m.wantsBucket(f)), true
}

// wantsBucket reports whether a leader's ISR is to have the bucket. Earlier leaders may have committed all that the log
// had when this epoch began.
func (m *machine) wantsBucket(f facts) bool {
	x := m.followers
	return f.bucketMayJoin && x.bucket.BelongsInISR(f.replication, x.bucketInSync, max(m.hw, x.epochStart))
}

// isBucketChangeDue reports whether the bucket has to join the ISR or leave it, and Postgres can be asked now.
func (m *machine) isBucketChangeDue(f facts) bool {
	return m.serves() && m.followers.pending == nil && m.wantsBucket(f) != m.followers.bucketInSync
}

// applyISROutcome takes in Postgres's answer to a change. refused says that the change has not
// happened, and will not. shrunk is true if a replica is no longer in sync, and grown is true if
// another one is in sync now.
func (m *machine) applyISROutcome(f facts, c metadata.ISRChange, o metadata.ISROutcome, refused bool,
	now time.Time) (raised, shrunk, grown bool) {
	if !m.leads() || m.epoch != c.LeaderEpoch {
		return false, false, false
	}

	switch x := m.followers; {
	case o.Err == nil && o.Partition.LeaderEpoch == c.LeaderEpoch:
		shrunk = x.shrinks(o.Partition.ISR)
		grown = x.grows(o.Partition.ISR)
		x.adopt(o.Partition, now)
		if x.partitionEpoch == c.PartitionEpoch {
			x.abandon() // it was so already
		}
	case refused:
		x.abandon()
	}
	return m.raise(f, now), shrunk, grown
}

// eligible reports whether the replica on broker id may be in sync, as far as this broker knows:
// its broker is live and registered as epoch, and can write the log directory.
func (f *facts) eligible(id metadata.BrokerID, epoch metadata.BrokerEpoch) bool {
	if slices.Contains(f.held, id) || f.unwritable.HasReplica(f.partition, f.brokers[id]) {
		return false
	}
	i := slices.Index(f.partition.Replicas, id)
	return i >= 0 && metadata.Electable(f.partition, i, f.brokers) && f.brokers[id].Epoch == epoch
}
