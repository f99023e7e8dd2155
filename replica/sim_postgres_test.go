package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cluster/unwritable"
	"varve/internal/replication/bucketisr"
	"varve/metadata"
)

// simRow is what Postgres held at one version. It never changes.
type simRow struct {
	version     int64
	partition   *metadata.Partition
	brokers     map[metadata.BrokerID]*metadata.Broker
	processes   map[metadata.BrokerID]simRegistered
	generations map[metadata.DirID]int64
	minISR      int
	agreed      simAgreement
}

// simRegistered is what Postgres knows of a broker's process, and images do not show.
type simRegistered struct {
	incarnation uuid.UUID
	clean       bool // it took its leave
}

// simPostgres runs the transactions of package internal/store/postgres on one partition. What they decide
// is decided by the rules of package metadata; which rule a transaction asks is written anew here,
// as that is SQL there.
type simPostgres struct {
	w       *simWorld
	rows    []*simRow                       // every version; the last one is in force
	heard   map[metadata.BrokerID]time.Time // the last heartbeats
	durable bool                            // brokers say that what they acknowledge is on their disks

	server   string       // which history this server writes
	timeline int          // of its write-ahead log
	before   *simPostgres // the server that was the primary before, nil: none
}

// simSession is how long after its last heartbeat a broker counts as live.
const simSession = 9 * time.Second

// errSimUnsettled is what a transaction ends with while the brokers compare the database with what
// they remember.
var errSimUnsettled = errors.New("the history of the database is not settled")

func (pg *simPostgres) now() *simRow { return pg.rows[len(pg.rows)-1] }

// commit makes next the version after the one that is in force. Nothing changes while the brokers
// have yet to agree on the history: every caller has looked.
func (pg *simPostgres) commit(next *simRow, what string, about ...any) {
	next.version = max(next.version, pg.now().version) + 1
	pg.rows = append(pg.rows, next)
	if pg.w.telling {
		pg.w.tell("Postgres v%d: %s. %s", next.version, fmt.Sprintf(what, about...), next)
	}
	pg.w.checker.elections()
}

// change commits another state of the partition, if it is another one.
func (pg *simPostgres) change(p *metadata.Partition, what string, about ...any) {
	if now := pg.now(); p != now.partition && pg.settled() {
		next := *now
		next.partition = p
		pg.commit(&next, what, about...)
	}
}

// withBroker returns what comes after the row, with another state of one broker.
func (r *simRow) withBroker(b metadata.Broker) *simRow {
	next := *r
	next.brokers = maps.Clone(r.brokers)
	next.brokers[b.ID] = &b
	return &next
}

func (r *simRow) String() string {
	p := r.partition
	s := fmt.Sprintf("leader %d in epoch %d/%d, in sync %v", p.Leader, p.LeaderEpoch, p.PartitionEpoch, p.ISR)
	if len(p.ELR) > 0 {
		s += fmt.Sprintf(", eligible %v", p.ELR)
	}
	if p.BucketInSync {
		s += ", and the bucket"
	}
	if p.Reassigning() {
		s += fmt.Sprintf(", replicas %v adding %v removing %v", p.Replicas, p.Adding, p.Removing)
	}
	return s
}

// takeAway takes from broker id what it cannot hold any more, as r.brokers have it: Store.takeAway.
func (r *simRow) takeAway(id metadata.BrokerID, unclean, durable bool) {
	i := slices.Index(r.partition.Replicas, id)
	switch {
	case i < 0 || metadata.Electable(r.partition, i, r.brokers):
	case unclean && durable:
		r.partition = metadata.WithoutLeader(r.partition, id, r.brokers, r.minISR)
	default:
		r.partition = metadata.WithoutBroker(r.partition, id, r.brokers, r.minISR, unclean)
	}
}

// register is Store.Register.
func (pg *simPostgres) register(r metadata.Registration) (metadata.BrokerEpoch, error) {
	if !pg.settled() {
		return 0, errSimUnsettled
	}

	now := pg.now()
	old := now.brokers[r.ID]
	process := now.processes[r.ID]
	known := &metadata.Registered{Broker: *old, Incarnation: process.incarnation, Clean: process.clean,
		Durable: pg.durable, LeaseLive: pg.w.now.Sub(pg.heard[r.ID]) < simSession}
	kind, err := metadata.CheckRegistration(known, r)
	if err != nil {
		return 0, err
	}
	if kind == metadata.Replace {
		if stale, _ := metadata.CheckGenerations(now.generations, r); len(stale) > 0 {
			return 0, &metadata.StaleDirs{Broker: r.ID, Dirs: stale}
		}
	}

	// To amend a registration keeps its epoch, and its fence.
	b := metadata.Broker{ID: r.ID, Epoch: metadata.BrokerEpoch(now.version + 1), Port: r.Port, Dirs: r.Dirs,
		Fenced: true}
	if kind == metadata.Amend {
		b.Epoch = old.Epoch
		b.Fenced = old.Fenced
		b.InShutdown = old.InShutdown
	}

	next := now.withBroker(b)
	next.takeAway(r.ID, kind == metadata.Replace && !known.Clean, pg.durable)
	next.processes = maps.Clone(now.processes)
	next.processes[r.ID] = simRegistered{incarnation: r.Incarnation}
	next.generations = maps.Clone(now.generations)
	for d, g := range r.Generations {
		next.generations[d] = max(next.generations[d], g)
	}
	pg.heard[r.ID] = pg.w.now
	pg.commit(next, "broker %d is registered as %d", r.ID, b.Epoch)
	return b.Epoch, nil
}

// isRegistered reports whether the process of broker id that was registered as epoch still is: the
// fence of what brokers write.
func (pg *simPostgres) isRegistered(id metadata.BrokerID, epoch metadata.BrokerEpoch) bool {
	return pg.now().brokers[id].Epoch == epoch
}

// raiseGeneration is Store.RaiseGenerations of one directory.
func (pg *simPostgres) raiseGeneration(id metadata.BrokerID, epoch metadata.BrokerEpoch, dir metadata.DirID,
	generation int64) {
	if now := pg.now(); pg.isRegistered(id, epoch) && now.generations[dir] < generation {
		next := *now
		next.generations = maps.Clone(now.generations)
		next.generations[dir] = generation
		pg.rows[len(pg.rows)-1] = &next // no change that an image shows
	}
}

// heartbeat is Store.Heartbeat: a broker that has seen its own registration is active.
func (pg *simPostgres) heartbeat(id metadata.BrokerID, epoch metadata.BrokerEpoch, applied int64) error {
	b := *pg.now().brokers[id]
	if b.Epoch != epoch {
		return kerr.StaleBrokerEpoch
	}
	pg.heard[id] = pg.w.now
	if b.Fenced && !b.InShutdown && applied >= int64(epoch) && pg.settled() {
		b.Fenced = false
		pg.commit(pg.now().withBroker(b), "broker %d is active", id)
	}
	return nil
}

// fence is Store.FenceSuspect, and the controller's end of a session.
func (pg *simPostgres) fence(id metadata.BrokerID) {
	old := pg.now().brokers[id]
	if old == nil || old.Fenced || !pg.settled() {
		return
	}
	b := *old
	b.Fenced = true
	next := pg.now().withBroker(b)
	next.takeAway(id, false, pg.durable)
	delete(pg.heard, id)
	pg.commit(next, "broker %d is fenced", id)
}

// beginShutdown is Store.BeginShutdown, and with ended Store.Unregister.
func (pg *simPostgres) beginShutdown(id metadata.BrokerID, epoch metadata.BrokerEpoch, ended bool) {
	b := *pg.now().brokers[id]
	if b.Epoch != epoch || !pg.settled() {
		return
	}
	b.InShutdown = true
	b.Fenced = b.Fenced || ended
	next := pg.now().withBroker(b)
	next.takeAway(id, false, pg.durable)
	if ended {
		next.processes = maps.Clone(next.processes)
		next.processes[id] = simRegistered{next.processes[id].incarnation, true}
		delete(pg.heard, id)
		pg.commit(next, "broker %d has stopped", id)
		return
	}
	pg.commit(next, "broker %d begins to stop", id)
}

// yield is Store.YieldDir: others are to lead what is in a directory that does not answer.
func (pg *simPostgres) yield(id metadata.BrokerID, epoch metadata.BrokerEpoch) {
	now := pg.now()
	var none unwritable.Set
	if p := now.partition; now.brokers[id].Epoch == epoch && slices.Contains(p.ISR, id) &&
		none.CanYield(p, id, dirOf(p, id), now.brokers) {
		pg.change(none.Yield(p, id, now.brokers, now.minISR), "broker %d yields its log directory", id)
	}
}

// elect is what the controller does, and ElectLeaders.
func (pg *simPostgres) elect(prefer metadata.Preference) {
	now := pg.now()
	pg.change(metadata.Elect(now.partition, now.brokers, prefer, false, now.minISR), "an election")
}

// electUncleanly is ElectLeaders by request of an administrator who gives up what nobody alive has.
func (pg *simPostgres) electUncleanly() {
	now := pg.now()
	next := metadata.Elect(now.partition, now.brokers, metadata.KeepLeader, true, now.minISR)
	if !pg.settled() || now.partition.Leader != metadata.NoBroker || next.Recovery != metadata.Recovering {
		return
	}
	pg.w.checker.unclean = next.LeaderEpoch
	pg.w.checker.givingUp = true
	pg.change(next, "an unclean election")
}

// alterISR is Store.AlterISR.
func (pg *simPostgres) alterISR(id metadata.BrokerID, epoch metadata.BrokerEpoch,
	c metadata.ISRChange) (metadata.ISROutcome, error) {
	now := pg.now()
	if !pg.settled() {
		return metadata.ISROutcome{}, errSimUnsettled
	}
	if !pg.isRegistered(id, epoch) {
		return metadata.ISROutcome{}, kerr.StaleBrokerEpoch
	}
	c = bucketisr.Permit(now.partition, c, pg.w.bucket.isStrict())
	next, err := metadata.AlterISR(now.partition, c, id, now.brokers, now.minISR)
	if err == nil && next != now.partition {
		next = metadata.FinishReassignment(now.partition, next, now.brokers, now.minISR)
		pg.change(next, "broker %d alters the in-sync replicas", id)
	}
	return metadata.ISROutcome{Partition: next, Err: err}, nil
}

// assignDir is Store.AssignDirs.
func (pg *simPostgres) assignDir(id metadata.BrokerID, epoch metadata.BrokerEpoch, dir metadata.DirID) error {
	now := pg.now()
	p := now.partition
	i := slices.Index(p.Replicas, id)
	switch {
	case !pg.settled():
		return errSimUnsettled
	case !pg.isRegistered(id, epoch):
		return kerr.StaleBrokerEpoch
	case !slices.Contains(now.brokers[id].Dirs, dir):
		return kerr.LogDirNotFound
	case i < 0:
		return kerr.ReplicaNotAvailable
	case p.Dirs[i] == dir:
		return nil
	}
	lost := p.Dirs[i] != uuid.Nil && !slices.Contains(now.brokers[id].Dirs, p.Dirs[i])
	if lost && slices.Contains(p.ISR, id) {
		return kerr.KafkaStorageError
	}
	pg.change(metadata.WithDir(p, id, dir, lost), "broker %d has the log in a directory", id)
	return nil
}

// logLost is Store.LogLost.
func (pg *simPostgres) logLost(id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	now := pg.now()
	p := now.partition
	i := slices.Index(p.Replicas, id)
	if !pg.isRegistered(id, epoch) {
		return kerr.StaleBrokerEpoch
	}
	if i >= 0 && (p.Dirs[i] == uuid.Nil || slices.Contains(now.brokers[id].Dirs, p.Dirs[i])) {
		without := metadata.WithDir(p, id, pg.w.newID(), true)
		pg.change(metadata.WithoutBroker(without, id, now.brokers, now.minISR, true),
			"broker %d says that its log is lost", id)
	}
	return nil
}

// logLacks is Store.LogLacks.
func (pg *simPostgres) logLacks(id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	now := pg.now()
	if !pg.isRegistered(id, epoch) {
		return kerr.StaleBrokerEpoch
	}
	if slices.Contains(now.partition.Replicas, id) {
		pg.change(metadata.WithoutLacking(now.partition, id, now.brokers, now.minISR),
			"broker %d says that its log lacks records", id)
	}
	return nil
}

// raiseLeaderEpoch is Store.RaiseLeaderEpoch.
func (pg *simPostgres) raiseLeaderEpoch(id metadata.BrokerID, epoch, known int32) {
	if p := *pg.now().partition; p.Leader == id && p.LeaderEpoch == epoch {
		p.LeaderEpoch = known + 1
		p.PartitionEpoch++
		pg.change(&p, "broker %d knows of leader epoch %d", id, known)
	}
}

// rebuilt is Store.SetRecovered.
func (pg *simPostgres) rebuilt(id metadata.BrokerID, epoch int32) {
	if now := pg.now(); now.partition.Leader == id && now.partition.LeaderEpoch == epoch {
		pg.change(metadata.Rebuilt(now.partition, now.brokers, now.minISR), "broker %d has rebuilt its log", id)
	}
}

func (pg *simPostgres) reassign(target []metadata.BrokerID) {
	now := pg.now()
	next, err := metadata.Reassign(now.partition, metadata.ReassignmentChange{Target: target}, now.brokers, true,
		now.minISR)
	if err == nil {
		pg.change(next, "an administrator wants the replicas %v", target)
	}
}

func (pg *simPostgres) setMinISR(n int) {
	if !pg.settled() {
		return
	}
	next := *pg.now()
	next.minISR = n
	next.partition = metadata.WithoutELR(next.partition)
	pg.commit(&next, "min.insync.replicas is %d", n)
}
