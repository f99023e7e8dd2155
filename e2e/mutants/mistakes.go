package mutants

// A mistake is what somebody might do to the code by accident. Where several guards hold the same
// thing, it takes all of them away.
type mistake struct {
	name  string
	edits []edit
}

// An edit puts wrong in place of right, which file has once.
type edit struct{ file, right, wrong string }

// mistakes are those that the simulation finds.
var mistakes = []mistake{
	// The leader's view of its followers.
	{"a leader does not wait for in-sync replicas that have not fetched in its epoch", []edit{{"replica/insync.go",
		`if x.counts(id, now, lag, eligible) {`,
		`if f.end >= 0 && x.counts(id, now, lag, eligible) {`}}},
	{"the high watermark moves while others are eligible beside the in-sync replicas", []edit{{"replica/insync.go",
		`if x.hasELR || len(x.committed) < min(need, x.replicas) {`,
		`if len(x.committed) < min(need, x.replicas) {`}}},
	{"the high watermark moves with too few in-sync replicas", []edit{{"replica/insync.go",
		`if x.hasELR || len(x.committed) < min(need, x.replicas) {`,
		`if x.hasELR {`}}},
	{"a replica that Postgres was asked to add does not count yet", []edit{{"replica/insync.go",
		`return slices.Contains(x.committed, id) || slices.Contains(x.pending, id)`,
		`return slices.Contains(x.committed, id)`}}},
	{"a replica that Postgres was asked to remove counts no more", []edit{{"replica/insync.go",
		`return slices.Contains(x.committed, id) || slices.Contains(x.pending, id)`,
		`return x.pending == nil && slices.Contains(x.committed, id) || slices.Contains(x.pending, id)`}}},
	{"a follower joins that has not reached the beginning of the leader epoch", []edit{{"replica/insync.go",
		`f.end >= max(hw, x.epochStart)`,
		`f.end >= hw`}, {"replica/insync.go",
		`		if (fresh || slices.Contains(was, id)) && !slices.Contains(s.ISR, id) && !f.behindSince.IsZero() {
			f.behindSince = behindForever
		}`,
		``}, {"replica/insync.go",
		`if epoch != f.epoch && !x.inMaximalISR(id) {`, `if false {`}}},
	{"a follower joins that has not reached the high watermark", []edit{{"replica/insync.go",
		`f.end >= max(hw, x.epochStart)`,
		`f.end >= x.epochStart`}}},
	{"the leader takes an older state for news", []edit{{"replica/insync.go",
		`if x.committed != nil && s.PartitionEpoch < x.partitionEpoch {`,
		`if false {`}}},
	{"a change that Postgres refused counts as outstanding for ever", []edit{{"replica/insync.go",
		`func (x *inSync) abandon() { x.pending = nil }`,
		`func (x *inSync) abandon() {}`}}},
	{"Postgres is not told which process of a follower caught up", []edit{{"replica/insync.go",
		`m.Epoch = f.epoch`,
		`m.Epoch = -1`}}},

	// What Postgres lets a leader change.
	{"in-sync replicas change without the fence of the partition epoch", []edit{{"metadata/isr.go",
		`case change.PartitionEpoch < p.PartitionEpoch:`,
		`case false:`}}},
	{"an earlier process of a broker may be in sync", []edit{{"metadata/isr.go",
		`case m.Epoch != -1 && m.Epoch != b.Epoch:`,
		`case false:`}}},
	{"eligible replicas stay eligible when the in-sync ones can commit alone", []edit{{"metadata/isr.go",
		`		p.ELR = nil
		p.LastKnownELR = nil
		return`,
		``}, {"replica/insync.go",
		`if x.hasELR || len(x.committed) < min(need, x.replicas) {`,
		`if len(x.committed) < min(need, x.replicas) {`}}},
	{"eligible replicas stay eligible when min.insync.replicas changes", []edit{{"metadata/isr.go",
		`	next.ELR = nil
	next.LastKnownELR = nil
	next.PartitionEpoch++`,
		`	next.PartitionEpoch++`}, {"replica/insync.go",
		`if x.hasELR || len(x.committed) < min(need, x.replicas) {`,
		`if len(x.committed) < min(need, x.replicas) {`}}},
	{"a replica whose directory is gone stays eligible", []edit{{"metadata/isr.go",
		`next.ELR = minus(p.ELR, []BrokerID{id})`,
		`next.ELR = p.ELR`}, {"metadata/absence.go",
		`if unclean || lostLog {`, `if unclean {`}}},

	// Elections.
	{"whoever lives may lead", []edit{{"metadata/election.go",
		`return slices.Contains(set, p.Replicas[i]) && Electable(p, i, brokers)`,
		`return Electable(p, i, brokers)`}}},
	{"the last in-sync replica leaves with its broker", []edit{{"metadata/absence.go",
		`if othersCanLead(p, id, brokers) || lostLog && len(others) > 0 {`,
		`if len(others) > 0 || len(p.ELR) > 0 {`}}},
	{"a broker that starts again goes on leading in the same leader epoch", []edit{{"metadata/absence.go",
		`	if !hasLog(p, id, brokers) {
		return WithoutBroker(p, id, brokers, minISR, true)
	}`,
		`	if !hasLog(p, id, brokers) {
		return WithoutBroker(p, id, brokers, minISR, true)
	}
	if p.Leader == id {
		return p
	}`}}},
	{"a replica that lost its log stays eligible", []edit{{"metadata/absence.go",
		`if unclean || lostLog {`,
		`if unclean {`}}},
	{"an eligible replica leads, and the in-sync ones stay", []edit{{"metadata/election.go",
		`setISR(&next, []BrokerID{leader}, minISR)`,
		`setISR(&next, append([]BrokerID{leader}, p.ISR...), minISR)`}}},

	// Reassignments.
	{"a reassignment ends with none of those that stay in sync", []edit{{"metadata/reassign.go",
		`if len(isr) == 0 || len(minus(stay, isr)) > 0 {`,
		`if len(isr) < 0 {`}}},

	// The role of a replica.
	{"an answer of Postgres that says neither yes nor no counts as a refusal", []edit{{"replica/role_leader.go",
		`	case refused:
		x.abandon()`,
		`	default:
		x.abandon()`}}},
	{"a leader forgets that others led in between", []edit{{"replica/role_image.go",
		`	if m.leads() {
		since = m.since
	}`,
		`	since = m.since`}}},
	{"a leader that was replaced leads on", []edit{{"replica/role_image.go",
		`	m.deposed = true
	if m.leads() {`,
		`	if false {`}}},
	{"a log that is shorter than it was leads all the same", []edit{{"replica/role_image.go",
		`case m.lacking >= 0 && metadata.Dispensable(p, m.self):`,
		`case false:`}}},
	{"the high watermark stays when the log is cut", []edit{{"replica/role_follower.go",
		`if cured || m.facts.end < m.hw {`,
		`if false {`}}},
	{"a follower does not cut its log where its leader's history parts", []edit{{"replica/role_follower.go",
		`m.edit(truncate{max(min(to, m.facts.end), 0)})`,
		`m.edit(truncate{m.facts.end})`}}},
	{"a follower takes the leader's word for what its own disk has", []edit{{"replica/role_follower.go",
		`return m.raiseTo(min(hw, f.durable))`,
		`return m.raiseTo(hw)`}}},

	// Disks and Postgres that forget.
	{"a replica that lacks records stays eligible", []edit{{"metadata/absence.go",
		`	next.ELR = minus(p.ELR, self)
	if len`,
		`	if len`}}},
	{"an older copy of a disk passes for the disk", []edit{{"metadata/registration.go",
		`case seen && shown < last:`,
		`case false:`}}},
	{"the memory of the last witness counts, not the latest one", []edit{{"metadata/recall.go",
		`if known.PartitionEpoch > p.PartitionEpoch {`,
		`if known.PartitionEpoch != p.PartitionEpoch {`}}},
	{"a broker that comes late is not listened to", []edit{{"metadata/settlement.go",
		`if known == nil || known.PartitionEpoch <= heard {`,
		`if true {`}}},
}

// transactionMistakes take producers of transactions to be found.
var transactionMistakes = []mistake{
	{"a transaction begins in a log before the last one has its marker", []edit{{"replica/transactions.go",
		`gate.Begins() && current == pass`,
		`current == pass`}}},
	{"a transaction is stable before its marker is replicated", []edit{{"commitlog/ended_txns.go",
		`if !e.filled.Load() {`,
		`if true {`}}},
}

// bucketMistakes are those that the simulation of replication through the bucket finds.
var bucketMistakes = []mistake{
	{"the high watermark passes what the bucket has", []edit{{"internal/replication/bucketpath/gate.go",
		`	return g.stored
}`,
		`	return math.MaxInt64
}`}}},
	{"a topic without a fallback falls back", []edit{{"internal/replication/bucketpath/gate.go",
		`case g.evicted, c.NoFallback && (g.late || c.NoTail):
		return Refusing`,
		`case g.late:
		return Fallback`}, {"internal/replication/bucketisr/bucketisr.go",
		`if isStrict && `,
		`if false && `}}},
	{"a leader inherits a position above the high watermark", []edit{{"internal/replication/bucketpath/gate.go",
		`min(stored, highWatermark)`,
		`stored`}}},
	{"EndTxn does not wait for the markers in the bucket", []edit{{"internal/replication/bucketpath/gate.go",
		`d.Commit && `,
		`false && `}}},

	// The bucket as a member of the ISR.
	{"a leader falls back before the bucket has left the ISR", []edit{{"internal/replication/bucketpath/gate.go",
		`g.bypasses(c) && !inSync`,
		`g.bypasses(c)`}}},
	{"the bucket joins the ISR below the high watermark", []edit{{"replica/role_leader.go",
		`max(m.hw, x.epochStart)`,
		`x.epochStart`}}},
	{"a short log leads although the bucket is in sync", []edit{{"replica/role_image.go",
		`m.isShort() && p.BucketInSync &&`,
		`false &&`}}},
	{"a takeover takes the bucket out of the ISR", []edit{{"internal/replication/bucketisr/bucketisr.go",
		`BucketInSync: p.BucketInSync}`,
		`BucketInSync: false}`}}},
	{"a takeover commits the tail behind the final offset", []edit{{"replica/role_image.go",
		`m.raiseTo(*e.final)`,
		`m.raiseTo(e.end)`}}},
	{"a takeover inherits a position behind the final offset", []edit{{"replica/role_image.go",
		`m.rebuiltEnd = m.hw`,
		`m.rebuiltEnd = e.end`}}},
	{"a takeover that keeps its log inherits a position", []edit{{"replica/role_image.go",
		`m.rebuiltEnd = 0`,
		`m.rebuiltEnd = m.facts.end`}}},
	{"a takeover leads before its log has the tail", []edit{{"replica/role_follower.go",
		`if !e.toFill {`,
		`if e.toFill {
			rebuiltEvent{m.epoch}.step(m, now)
		} else {`}}},
	{"partial log: the epoch before a takeover may have had a leader", []edit{{
		"internal/replication/bucketisr/bucketisr.go",
		`next.LeaderEpoch++ //`,
		`//`}}},
	{"partial log: the same epoch goes on without it", []edit{{"replica/role_image.go",
		`m.partialIn == p.LeaderEpoch &&`,
		`false &&`}}},
	{"partial log: it counts although its first records are missing", []edit{{"replica/partial.go",
		`e.failed || !m.leads()`,
		`!m.leads()`}}},
	{"partial log: it serves readers", []edit{{"replica/role.go",
		`r.leads() && !r.isPartial`,
		`r.leads()`}}},
	{"partial log: the bucket leaves the ISR", []edit{{"replica/role_leader.go",
		`if !m.serves() { //`,
		`if !m.leads() { //`}, {"replica/role_leader.go",
		`return m.serves() && m.followers`,
		`return m.leads() && m.followers`}}},
	{"fence: a leader that has read of its successor counts its object", []edit{{
		"internal/replication/bucketpath/gate.go",
		`p != nil && p.LeaderEpoch == leaderEpoch`,
		`p != nil`}}},
	{"fence: an older fence is taken for the new one", []edit{{"internal/bucket/fence/fence.go",
		`err != nil || at.version >= version:`,
		`err != nil || at.version > 0:`}}},
	{"fence: a leader reads only the fences that it knows", []edit{{"internal/bucket/fence/fence.go",
		`	_, err := c.read(ctx)
	return err`,
		`	return nil`}}},
}
