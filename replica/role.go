package replica

import (
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// mode is what a replica does with its log.
type mode int8

const (
	modeOffline       mode = iota // the log is not open, or it failed: nobody is served
	modeFollowing                 // copies its leader, or waits for one (leader: NoBroker)
	modeTruncating                // the log is being cut: until that is done its offsets mean nothing
	modeBootstrapping             // follows, and waits for the bucket to tell how a log begins where the leader's does
	modeRebuilding                // was elected, and makes a log to lead with, or writes the markers that it lacks
	modeLeading
)

// String is how a failing history names the mode.
func (m mode) String() string {
	return [...]string{"offline", "following", "truncating", "bootstrapping", "rebuilding", "leading"}[m]
}

// role is what a replica is to others: the part of its state that readers need at all times. The
// partition publishes it as an immutable value.
type role struct {
	mode       mode
	epoch      int32             // leader epoch that was taken up last, -1: none
	leader     metadata.BrokerID // the broker that a follower copies, this broker when leading; NoBroker: none
	alone      bool              // leading, and there is no other replica: only this disk counts
	isPartial  bool              // leading: only for producers and the shipper, until a takeover is complete
	epochStart int64             // leading: log end when the epoch began
	since      int32             // leading: the epoch from which on this broker has led without a break
}

// leads reports whether the replica accepts records from producers.
func (r *role) leads() bool { return r.mode == modeLeading }

// serves reports whether the replica leads with all its records, and so for readers and jobs, too.
func (r *role) serves() bool { return r.leads() && !r.isPartial }

// follows reports whether the replica still follows the leader of epoch. Every answer of a leader
// is checked with it, under the partition's mutex: an answer from an earlier epoch is about another
// history.
func (r *role) follows(epoch int32) bool {
	return r.epoch == epoch && (r.mode == modeFollowing || r.mode == modeTruncating || r.mode == modeBootstrapping)
}

// state is all that a machine remembers from one event to the next, but for its view of the
// followers. It can be compared and printed.
type state struct {
	role
	hw           int64 // high watermark: what is below is committed, and is in this log
	promised     int64 // while lacking is set: the high watermark from before the loss
	lacking      int64 // first offset that the log had durably once and cannot give back, -1: it has everything
	handedOver   bool  // leading: handOver has ended, and nothing keeps this replica from resigning
	recorded     int32 // partition epoch in which Postgres was told the log's directory, -1: not told
	rebuilt      int32 // leader epoch in which the log was made after an unclean election, -1: none
	rebuiltEnd   int64 // the last rebuild has found the records below in the bucket, and committed; 0: it kept the log
	partialIn    int32 // the last leader epoch in which a partial log was led, -1: none
	isLogPartial bool  // the log lacks the first records of its tail
	suspect      int32 // first leader epoch in which the log may have missed markers, 0 or less: none
	deposed      bool  // another process is registered as this broker
	refuted      bool  // following: the leader lacks some of what was committed here, and has yet to say how far it is
}

// A machine decides what one replica does: when it leads and in which epoch, whom it follows, where
// it cuts its log or begins it anew, what its high watermark is, and what Postgres is told. It is
// pure: it has no lock, clock, file or goroutine. The partition guards it, and carries out what
// Step returns.
//
// What happens to a replica now and then is an event for Step. What happens with every record,
// fetch or sync is a method, which neither returns anything to do nor allocates: raise,
// adoptHighWatermark, noteAppend, noteFetch.
type machine struct {
	self metadata.BrokerID
	state
	followers *inSync // nil unless leading

	// Of the current Step.
	facts   facts
	edits   []edit
	errands []errand
}

// newMachine returns the role of a replica on broker self whose log is not open yet.
func newMachine(self metadata.BrokerID) machine {
	return machine{self: self, state: state{role: role{epoch: -1, leader: metadata.NoBroker}, lacking: -1, recorded: -1,
		rebuilt: -1, partialIn: -1}}
}

// facts are what is true outside of the machine when something happens.
type facts struct {
	partition *metadata.Partition                    // as the newest image has it; immutable
	brokers   map[metadata.BrokerID]*metadata.Broker // of the same image; immutable
	minISR    int                                    // min.insync.replicas of the topic
	lag       time.Duration                          // replica.lag.time.max.ms
	dir       metadata.DirID                         // where the log is, Nil: it is not open
	end       int64                                  // of the log
	durable   int64                                  // offsets below are on the disk
	held      []metadata.BrokerID                    // replicas that may not join the ISR yet

	replication   config.Replication // of the topic
	unwritable    unwritable.Set     // of the same image as brokers
	bucketMayJoin bool               // the feature level lets the bucket be in the ISR
}

// An event is something that happens to a replica. Its method is the machine's answer to it.
type event interface {
	step(m *machine, now time.Time)
}

// Events. Those that answer an errand or a leader name the leader epoch in which that was asked
// for: an answer that comes too late changes nothing.
type (
	// openedEvent says that the log was opened, for the first time in this process. The next
	// imageEvent gives it something to do.
	openedEvent struct {
		end     int64 // of the log
		saved   int64 // high watermark that the disk remembers
		lacking int64 // first offset that the log had durably once and cannot give back, -1: none
		suspect int32 // see suspectFrom
	}
	// failedEvent says that the log cannot be used. lost: Postgres knows it to be in a directory
	// that is there, and it is not.
	failedEvent struct{ lost bool }
	// imageEvent says that the image may want something else, or that the log works again. The log
	// is open.
	imageEvent struct{}
	// lostEvent says that another replica has records from offset on that this log, which is led,
	// does not have any more.
	lostEvent struct{ from int64 }
	// movedEvent says that the log is in another directory of this broker now.
	movedEvent struct{}
	// deposedEvent says that another process has registered as this broker, registeredEvent that
	// this one has again. Only registeredEvent ends it: an image that was on its way does not.
	deposedEvent    struct{}
	registeredEvent struct{}

	// handedOverEvent answers handOver, recordedEvent recordDir, rebuiltEvent reportRebuilt.
	handedOverEvent struct{}
	recordedEvent   struct{ partitionEpoch int32 }
	rebuiltEvent    struct{ epoch int32 }
	// orphansEndedEvent answers endOrphans.
	orphansEndedEvent struct{}
	// bucketEvent answers readBucket: where the bucket's segments end, 0 if there are none, with
	// the leader epochs and the producer state there. The rest is of the own log.
	bucketEvent struct {
		epoch    int32
		end      int64
		epochs   []commitlog.EpochEntry
		snapshot []byte

		final     *int64 // see rebuilt.End
		isPartial bool   // likewise
		filled    bool   // likewise

		logStart, localStart int64
		own                  []commitlog.EpochEntry
	}
	// tailEvent says that the empty log is about to get the records of tail objects, while readBucket runs.
	tailEvent struct {
		epoch     int32
		start     rebuilt.State
		isPartial bool
	}

	// ledEvent answers lead. refused: the log has records of a later epoch than p's, the latest
	// being known.
	ledEvent struct {
		p       *metadata.Partition
		refused bool
		known   int32
	}
	// cutEvent answers truncate, beganEvent restart. failed: the log may have been changed in part,
	// or not at all.
	cutEvent   struct{ failed bool }
	beganEvent struct {
		at        int64
		toLead    bool
		toFill    bool
		discarded bool
		isPartial bool
		final     *int64
		failed    bool
	}

	// divergedEvent is a leader's answer that histories part: there the leader epoch told.Epoch
	// ended at told.StartOffset. own is where this log has the end of the latest epoch that is not
	// above it, Epoch -1: it has none.
	divergedEvent struct {
		epoch     int32
		told, own commitlog.EpochEntry
	}
	// edgesEvent is where the leader's log and its local log begin, and where it ends. It was asked
	// because it does not have the end of this log.
	edgesEvent struct {
		epoch int32
		edges
	}
	// stateEvent answers readState: a log may begin at offset at with these leader epochs and
	// producer state.
	stateEvent struct {
		epoch    int32
		at       int64
		epochs   []commitlog.EpochEntry
		snapshot []byte
	}
)

// An edit changes the log. It is carried out at once: no other event, and no record, comes between
// the event that asked for it and the one that answers it.
type edit interface {
	on(l editor) event // nil: no answer
}

// An editor carries out edits.
type editor interface {
	lead(lead) event
	truncate(truncate) event
	restart(restart) event
	save(save) event
}

// Edits.
type (
	// lead begins p's leader epoch in the log: ledEvent.
	lead struct{ p *metadata.Partition }
	// truncate removes what is at or above offset to: cutEvent.
	truncate struct{ to int64 }
	// restart throws the log away and begins an empty one at offset at: beganEvent.
	restart struct {
		at        int64
		epochs    []commitlog.EpochEntry
		snapshot  []byte
		toLead    bool   // it ends below its log start, and is to be led: it keeps its leader epochs
		toFill    bool   // a tail follows, and then a bucketEvent
		isPartial bool   // see commitlog.Log.ResetPartial
		discard   bool   // the log is partial, and the machine proceeds without it
		final     *int64 // of the bucketEvent that has asked for it
	}
	// save has the disk remember the high watermark (machine.mark), before the log grows.
	save struct{}
)

// began returns the answer to e.
func (e restart) began(failed bool) beganEvent {
	return beganEvent{at: e.at, toLead: e.toLead, toFill: e.toFill, discarded: e.discard, final: e.final,
		isPartial: e.isPartial, failed: failed}
}

func (e lead) on(l editor) event     { return l.lead(e) }
func (e truncate) on(l editor) event { return l.truncate(e) }
func (e restart) on(l editor) event  { return l.restart(e) }
func (e save) on(l editor) event     { return l.save(e) }

// An errand takes the time that it takes: to wait for a broker, for Postgres or for the bucket.
// Anything may happen meanwhile. Errands of one Step are run in order.
type errand interface {
	by(r runner) event // nil: no answer
}

// A runner runs errands.
type runner interface {
	handOver(handOver) event
	follow(follow) event
	unfollow(unfollow) event
	recordDir(recordDir) event
	reportLost(reportLost) event
	reportLacking(reportLacking) event
	reportShort(reportShort) event
	beginRebuild(beginRebuild) event
	raiseEpoch(raiseEpoch) event
	readBucket(readBucket) event
	reportRebuilt(reportRebuilt) event
	completeLog(completeLog) event
	readState(readState) event
	endOrphans(endOrphans) event
}

// Errands.
type (
	// handOver waits until the successor leads, or does not react: handedOverEvent. This replica
	// leads meanwhile.
	handOver struct{ successor metadata.BrokerID }
	// follow copies the leader's log, and does nothing if that is being done; unfollow ends it.
	follow struct {
		epoch  int32
		leader metadata.BrokerID
	}
	unfollow struct{}

	// recordDir tells Postgres in which directory the log is: recordedEvent. If the directory fails
	// before: failedEvent, with lost.
	recordDir struct{ epoch, partitionEpoch int32 }
	// reportLost tells Postgres that the log is gone.
	reportLost struct{ epoch int32 }
	// reportLacking tells Postgres that this replica lacks what it had acknowledged: it leaves the
	// in-sync and the eligible replicas. The next image says what became of it.
	reportLacking struct {
		epoch int32
		from  int64 // first offset that is missing
	}
	// raiseEpoch asks Postgres for a leader epoch above known, which the log has: the database went
	// back in time.
	raiseEpoch struct{ epoch, known int32 }

	// readBucket asks the bucket where its segments end: bucketEvent.
	readBucket struct{ epoch int32 }
	// reportRebuilt tells Postgres that the log is made after an unclean election: rebuiltEvent.
	// Records from lostFrom on are lost, unless the replica itself had them.
	reportRebuilt struct {
		epoch      int32
		lostFrom   int64
		isComplete bool // the log is known to reach its final offset
	}
	// endOrphans ends the transactions whose markers the log has missed: orphansEndedEvent.
	endOrphans struct{ epoch int32 }
	// readState asks the bucket how a log begins at or above offset at: stateEvent.
	readState struct {
		epoch int32
		at    int64
	}
)

func (e handOver) by(r runner) event      { return r.handOver(e) }
func (e follow) by(r runner) event        { return r.follow(e) }
func (e unfollow) by(r runner) event      { return r.unfollow(e) }
func (e recordDir) by(r runner) event     { return r.recordDir(e) }
func (e reportLost) by(r runner) event    { return r.reportLost(e) }
func (e reportLacking) by(r runner) event { return r.reportLacking(e) }
func (e raiseEpoch) by(r runner) event    { return r.raiseEpoch(e) }
func (e readBucket) by(r runner) event    { return r.readBucket(e) }
func (e reportRebuilt) by(r runner) event { return r.reportRebuilt(e) }
func (e readState) by(r runner) event     { return r.readState(e) }
func (e endOrphans) by(r runner) event    { return r.endOrphans(e) }

// Step applies an event at time now and returns what is to be done, in order: first the edits,
// whose answers are the next events, then the errands.
func (m *machine) Step(e event, f facts, now time.Time) ([]edit, []errand) {
	m.facts = f
	e.step(m, now)
	edits := m.edits
	errands := m.errands
	m.facts = facts{}
	m.edits = nil
	m.errands = nil // nothing of an old image is kept
	return edits, errands
}

func (m *machine) edit(e edit)  { m.edits = append(m.edits, e) }
func (m *machine) run(e errand) { m.errands = append(m.errands, e) }

// mark is the high watermark that the disk is to remember. While the log lacks something, that is
// the one from before the loss, or the next start would not notice it.
func (m *machine) mark() int64 {
	if m.lacking >= 0 {
		return m.promised
	}
	return m.hw
}

// dirOf returns where Postgres knows the log of broker id's replica to be; Nil: nowhere yet.
func dirOf(p *metadata.Partition, id metadata.BrokerID) metadata.DirID {
	for i, r := range p.Replicas {
		if r == id {
			return p.Dirs[i]
		}
	}
	return uuid.Nil
}
