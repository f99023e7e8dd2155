package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
)

// onDisk is a machine and its log, of which only the offsets are there. It notes what is done.
type onDisk struct {
	machine
	dir          metadata.DirID
	end, durable int64
	done         []string
}

// awake is a replica on broker 1 whose log ends at end, and whose disk remembers the high watermark
// saved.
func awake(end, saved int64) *onDisk {
	x := &onDisk{machine: newMachine(self), dir: uuid.New(), end: end, durable: end}
	missing := int64(-1)
	if end < saved {
		missing = end
	}
	x.take(nil, openedEvent{end: end, saved: saved, lacking: missing})
	return x
}

// take steps e and all that follows at once, and returns what was done to the log and which errands
// are left.
func (x *onDisk) take(p *metadata.Partition, e event) string {
	x.done = nil
	for events := []event{e}; len(events) > 0; events = events[1:] {
		edits, errands := x.Step(events[0], x.facts(p), time.Unix(1000, 0))
		for _, y := range edits {
			if answer := y.on(x); answer != nil {
				events = append(events, answer)
			}
		}
		for _, y := range errands {
			x.done = append(x.done, fmt.Sprintf("%T%v", y, y)[len("replica."):])
		}
	}
	return fmt.Sprint(x.done)
}

func (x *onDisk) facts(p *metadata.Partition) facts {
	return facts{partition: p, minISR: 1, lag: time.Second, dir: x.dir, end: x.end, durable: x.durable}
}

func (x *onDisk) note(format string, a ...any) { x.done = append(x.done, fmt.Sprintf(format, a...)) }

func (x *onDisk) lead(e lead) event {
	x.note("lead from %d", x.end)
	return ledEvent{p: e.p}
}

func (x *onDisk) truncate(e truncate) event {
	x.note("truncate to %d", e.to)
	x.end = min(x.end, e.to)
	x.durable = min(x.durable, e.to)
	return cutEvent{}
}

func (x *onDisk) restart(e restart) event {
	x.note("restart at %d", e.at)
	x.end = e.at
	x.durable = e.at
	return e.began(false)
}

func (x *onDisk) save(save) event {
	x.note("save %d", x.mark())
	return nil
}

// led is a partition of three replicas in the directory of x, in leader epoch epoch, which is its
// partition epoch, too.
func (x *onDisk) led(epoch int32, leader metadata.BrokerID, isr ...metadata.BrokerID) *metadata.Partition {
	return &metadata.Partition{Leader: leader, LeaderEpoch: epoch, PartitionEpoch: epoch,
		Replicas: []metadata.BrokerID{1, 2, 3}, ISR: isr, Dirs: []metadata.DirID{x.dir, uuid.Nil, uuid.Nil}}
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\ngot  %s\nwant %s", what, got, want)
	}
}

// A disk forgot what two healthy ones still have. If its log led, they would throw that away.
func TestALogThatLacksRecordsDoesNotLeadThoseThatHaveThem(t *testing.T) {
	x := awake(40, 100)
	expect(t, "elected", x.take(x.led(5, 1, 1, 2, 3), imageEvent{}), "[reportLacking{5 40}]")
	if x.leads() || x.mark() != 100 {
		t.Fatalf("%+v: a restart would not notice any more", x.state)
	}
	expect(t, "nobody leads yet", x.take(x.led(6, metadata.NoBroker, 2, 3), imageEvent{}), "[unfollow{}]")
	expect(t, "another one leads", x.take(x.led(7, 2, 2, 3), imageEvent{}),
		"[truncate to 40 unfollow{} save 40 follow{7 2}]")
}

// One wrong bit: the log goes on behind it, and so does what the leader sends.
func TestALogIsCutWhereItIsDamagedBeforeItFollows(t *testing.T) {
	x := awake(100, 100)
	x.lacking = 40
	x.promised = 100
	expect(t, "in sync", x.take(x.led(5, 2, 1, 2), imageEvent{}), "[unfollow{} reportLacking{5 40}]")
	expect(t, "out of sync", x.take(x.led(6, 2, 2), imageEvent{}), "[truncate to 40 unfollow{} save 40 follow{6 2}]")
}

// Nobody else has it: what is left is served, and is all there is.
func TestTheOnlyReplicaThatCountsLeadsWithWhatItHas(t *testing.T) {
	x := awake(40, 100)
	expect(t, "elected", x.take(x.led(5, 1, 1), imageEvent{}), "[unfollow{} reportShort{5 40 100}]")
	if x.leads() || x.mark() != 100 {
		t.Fatalf("%+v: a crash would drop the report", x.state)
	}
	expect(t, "reported", x.take(x.led(5, 1, 1), shortReportedEvent{}), "[lead from 40 unfollow{} save 40]")
	if !x.leads() || x.hw != 40 {
		t.Errorf("%+v", x.state)
	}
}

// What lies below the log start is missed by nobody, and a leader appends behind it.
func TestALogThatEndsBelowItsLogStartBeginsThere(t *testing.T) {
	x := awake(2, 2)
	p := x.led(5, 1, 1, 2)
	p.LogStartOffset = 7
	expect(t, "elected", x.take(p, imageEvent{}), "[restart at 7 unfollow{} lead from 7 unfollow{}]")
}

// Another process is this broker now. Images that were on their way still name this broker as the
// leader.
func TestADeposedReplicaLeadsOnlyWhenItIsRegisteredAgain(t *testing.T) {
	x := awake(10, 10)
	p := x.led(5, 1, 1)
	x.take(p, imageEvent{})
	x.take(p, deposedEvent{})
	if x.leads() {
		t.Fatal("leads")
	}
	expect(t, "an image that was on its way", x.take(x.led(6, 1, 1), imageEvent{}), "[unfollow{}]")
	x.take(p, ledEvent{p: p}) // it was about to lead
	if x.leads() {
		t.Fatal("leads again")
	}
	x.take(p, registeredEvent{})
	expect(t, "registered again", x.take(x.led(7, 1, 1), imageEvent{}), "[lead from 10 unfollow{}]")
}

// What a leader of an earlier epoch says is about another history.
func TestLateAnswersChangeNothing(t *testing.T) {
	x := awake(10, 5)
	x.take(x.led(5, 2, 1, 2), imageEvent{})
	p := x.led(6, 3, 1, 3)
	x.take(p, imageEvent{})
	before := x.state
	for _, e := range []event{
		divergedEvent{epoch: 5, told: commitlog.EpochEntry{Epoch: 4, StartOffset: 3},
			own: commitlog.EpochEntry{Epoch: 4, StartOffset: 10}},
		edgesEvent{5, edges{0, 0, 3}}, edgesEvent{5, edges{20, 20, 30}}, stateEvent{epoch: 5, at: 20},
		bucketEvent{epoch: 5, end: 20},
	} {
		expect(t, fmt.Sprintf("%T", e), x.take(p, e), "[]")
	}
	if x.adoptHighWatermark(x.facts(p), 5, 10) || x.state != before {
		t.Errorf("%+v became %+v", before, x.state)
	}
}

// The log is being cut while the answer before comes in: its high watermark would end up above the
// log.
func TestAHighWatermarkIsNotRaisedWhileTheLogIsCut(t *testing.T) {
	x := awake(10, 5)
	p := x.led(5, 2, 1, 2)
	x.take(p, imageEvent{})
	_, _ = x.Step(divergedEvent{epoch: 5, told: commitlog.EpochEntry{Epoch: 4, StartOffset: 7},
		own: commitlog.EpochEntry{Epoch: 4, StartOffset: 10}}, x.facts(p), time.Time{})
	if x.adoptHighWatermark(x.facts(p), 5, 10) {
		t.Errorf("the high watermark is %d, and the log is cut to 7", x.hw)
	}
	x.end = 7
	x.durable = 7
	x.take(p, cutEvent{})
	if !x.adoptHighWatermark(x.facts(p), 5, 10) || x.hw != 7 {
		t.Errorf("high watermark %d of a log that ends at 7", x.hw)
	}
}

// An unclean election has given up what this replica knew to be committed. What the new leader has
// left of it may not be on its disk: it says what is committed.
func TestAnUncleanLeaderSaysWhatIsStillCommitted(t *testing.T) {
	x := awake(10, 9)
	p := x.led(5, 2, 1, 2)
	x.take(p, imageEvent{})
	_, _ = x.Step(divergedEvent{epoch: 5, told: commitlog.EpochEntry{Epoch: 4, StartOffset: 7},
		own: commitlog.EpochEntry{Epoch: 4, StartOffset: 10}}, x.facts(p), time.Time{})
	x.end = 7
	x.durable = 7
	x.take(p, cutEvent{})

	if x.adoptHighWatermark(x.facts(p), 5, 6); x.hw != 6 {
		t.Errorf("high watermark %d, and the leader has 6", x.hw)
	}
	if x.adoptHighWatermark(x.facts(p), 5, 4); x.hw != 6 { // that was sent before
		t.Errorf("high watermark %d after 6", x.hw)
	}
}
