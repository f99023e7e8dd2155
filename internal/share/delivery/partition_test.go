package delivery

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/share/sharestate"
)

var (
	errWaiting = errors.New("no response yet")
	errStore   = errors.New("the store is away")
)

const lock = 30 * time.Second

// A story is a partition with a log and a store. Writes succeed at once unless it is slow.
type story struct {
	*testing.T
	p        *Partition
	now      time.Time
	log      []Batch
	slow     bool
	write    *sharestate.Progress // outstanding
	stored   sharestate.Progress
	letters  []sharestate.Range
	deadline time.Time
}

// newStory has Kafka's default settings, and batches of the given sizes.
func newStory(t *testing.T, sizes ...int64) *story {
	t.Parallel()
	s := &story{T: t, now: time.Unix(1, 0)}
	s.p = New(s.stored, Settings{LockDuration: lock, DeliveryLimit: 5, MaxRecordLocks: 2000, Renew: true})
	var next int64
	for _, n := range sizes {
		s.log = append(s.log, Batch{First: next, Last: next + n - 1})
		next += n
	}
	return s
}

func (s *story) do(e Effects) {
	e.Complete()
	s.deadline, s.letters = e.Deadline, append(s.letters, e.DeadLetters...)
	if e.Write != nil {
		if s.write = e.Write; !s.slow {
			s.commit()
		}
	}
}

func (s *story) commit() {
	s.stored, s.write = *s.write, nil
	s.do(s.p.WriteDone(nil, s.now))
}

func (s *story) pass(d time.Duration) {
	s.now = s.now.Add(d)
	s.do(s.p.Tick(s.now))
}

func (s *story) reload() {
	s.p, s.write, s.letters = New(s.stored, s.p.settings), nil, nil
	s.pass(0)
}

// text prints ranges as first-last#count.
func text(ranges []sharestate.Range) string {
	var words []string
	for _, r := range ranges {
		words = append(words, fmt.Sprintf("%d-%d#%d", r.First, r.Last, r.DeliveryCount))
	}
	return strings.Join(words, " ")
}

func (s *story) fetchWith(f Fetch, want string) {
	s.Helper()
	f.Offset, _ = s.p.NextOffset()
	f.Batches = batchesFrom(s.log, f.Offset)
	got, e := s.p.Acquire(f, s.now)
	s.do(e)
	s.equal(text(got), want)
}

func (s *story) fetch(member string, records int, want string) {
	s.Helper()
	s.fetchWith(Fetch{Member: member, MaxRecords: records, BatchSize: 500}, want)
}

// send returns where the response will be.
func (s *story) send(member string, acks ...Ack) *error {
	response := new(errWaiting)
	s.do(s.p.Acknowledge(member, acks, func(err error) { *response = err }, s.now))
	return response
}

func (s *story) ack(member string, first, last int64, types ...AckType) *error {
	return s.send(member, Ack{first, last, types})
}

func (s *story) is(response *error, want error) {
	s.Helper()
	if !errors.Is(*response, want) {
		s.Fatalf("the response is %v, want %v", *response, want)
	}
}

func (s *story) equal(got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Fatalf("got %+v, want %+v", got, want)
	}
}

func TestAcquireModes(t *testing.T) {
	s := newStory(t, 10, 10, 3, 3, 3, 3)
	s.fetch("a", 4, "0-9#1")
	s.fetchWith(Fetch{Member: "b", MaxRecords: 4, RecordLimit: true}, "10-13#1")
	s.fetchWith(Fetch{Member: "c", MaxRecords: 13, BatchSize: 5}, "14-19#1 20-25#1 26-28#1")
	s.is(s.ack("a", 2, 5, Release, Accept, Release, Release), nil)
	s.fetchWith(Fetch{Member: "b", MaxRecords: 2, RecordLimit: true}, "2-2#2 4-4#2")
	s.equal(s.p.Stats(), Stats{EndOffset: 29, Acquired: 27, Reacquired: 2, AwaitingRedelivery: 1, Finished: 1})
}

func TestDeliveriesShrink(t *testing.T) {
	s := newStory(t, 4)
	for _, want := range []string{"0-3#1", "0-3#2", "0-3#3", "0-1#4", "0-0#5", "1-1#5", "2-3#4", "2-2#5", "3-3#5"} {
		s.fetch("a", 500, want)
		s.do(s.p.ReleaseMember("a", nil, s.now))
	}
	s.equal(s.stored, sharestate.Progress{StartOffset: 4, Lost: sharestate.Losses{Exhausted: 4, Latest: s.now.UTC()}})
	s.equal(s.p.Totals(), Totals{Delivered: 20, Redelivered: 16, Exhausted: 4})
}

func TestFullWindow(t *testing.T) {
	s := newStory(t, 1500, 1500, 10)
	s.fetch("a", 9000, "0-1499#1 1500-1999#1")
	_, ok := s.p.NextOffset()
	s.equal([]bool{ok, s.p.Stats().Full}, []bool{false, true})
	s.fetch("b", 9000, "")
	s.ack("a", 0, 0, Release)
	s.fetch("b", 9000, "0-0#2")
	s.ack("b", 0, 0, Accept)
	s.fetch("b", 9000, "2000-2000#1")
}

func TestLargeBatchIsShared(t *testing.T) {
	s := newStory(t, 5000)
	s.p.settings.MaxRecordLocks = 100
	s.fetch("a", 10, "0-9#1")
	s.fetch("b", 10, "10-19#1")
	s.fetchWith(Fetch{Member: "c", MaxRecords: 500, RecordLimit: true}, "20-99#1")
	s.fetch("d", 10, "")
}

func TestGroupEnforcesTheRecordLimit(t *testing.T) {
	s := newStory(t, 50)
	s.p.settings.RecordLimit = true
	s.fetch("a", 10, "0-9#1")
	s.fetch("b", 10, "10-19#1")
}

func TestSlowRecordHoldsUpNoOther(t *testing.T) {
	s := newStory(t, append([]int64{1}, slices.Repeat([]int64{2}, 3000)...)...)
	s.fetch("slow", 1, "0-0#1")
	for next := int64(1); next < 6000; next += 2 {
		s.fetch("b", 2, fmt.Sprintf("%d-%d#1", next, next+1))
		s.ack("b", next, next+1, Accept, Reject)
	}
	s.ack("slow", 0, 0, Release)
	s.equal(text(s.stored.Ranges), "0-0#1 1-6000#1")
	s.equal(s.p.LastWanted(500, false), int64(0)) // the finished ones are not read again
}

func TestRetriesBackOff(t *testing.T) {
	s := newStory(t, 1, 1)
	s.p.settings.RetryBackoff, s.p.settings.MaxRetryBackoff = time.Second, 3*time.Second
	s.fetch("a", 1, "0-0#1")
	s.ack("a", 0, 0, Release)
	s.fetch("b", 9, "1-1#1")
	s.ack("b", 1, 1, Accept)
	for i, wait := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second} {
		s.equal([]any{s.deadline, s.p.Idle()}, []any{s.now.Add(wait), false})
		s.pass(wait - 1)
		s.fetch("a", 9, "")
		s.pass(1)
		s.fetch("a", 9, fmt.Sprint("0-0#", i+2))
		s.ack("a", 0, 0, Release)
	}

	s.p.settings.RetryBackoff = 0
	s.pass(0)
	s.fetch("a", 9, "0-0#5")
}

func TestWrongAcknowledgementsChangeNothing(t *testing.T) {
	s := newStory(t, 5, 5)
	s.is(s.ack("a", 0, 0, Accept), ErrInvalidRecordState)
	s.fetch("a", 5, "0-4#1")
	s.fetch("b", 5, "5-9#1")
	s.p.settings.Renew = false
	accept := []AckType{Accept}
	for want, acks := range map[error][]Ack{
		ErrInvalidRecordState: {{2, 5, accept}, {1, 2, accept}, {2, 3, []AckType{Accept, Renew}}},
		ErrInvalidRequest: {{2, 10, accept}, {2, math.MaxInt64, accept}, {3, 2, accept}, {0, 2, accept}, {2, 2, nil},
			{2, 2, []AckType{5}}, {2, 4, []AckType{Accept, Accept}}},
	} {
		for _, wrong := range acks {
			s.is(s.send("a", Ack{0, 1, accept}, wrong), want)
			s.equal(s.p.Stats(), Stats{EndOffset: 10, Acquired: 10})
		}
	}
	s.is(new(Validate([]Ack{{0, 0, []AckType{Renew}}}, false)), ErrInvalidRequest)
}

func TestLocksExpireUnlessRenewed(t *testing.T) {
	s := newStory(t, 4)
	s.fetch("a", 4, "0-3#1")
	s.equal(s.deadline, s.now.Add(lock))
	s.pass(lock - 1)
	s.is(s.ack("a", 0, 1, Renew), nil)
	s.pass(1)
	s.is(s.ack("a", 2, 3, Accept), ErrInvalidRecordState)
	s.fetch("b", 4, "2-3#2")
	s.equal(s.deadline, s.now.Add(lock-1))
}

func TestAcknowledgementsShareAWrite(t *testing.T) {
	s := newStory(t, 64)
	s.slow = true
	var responses []*error
	for i := range int64(64) {
		s.fetchWith(Fetch{Member: fmt.Sprint(i), MaxRecords: 1, RecordLimit: true}, fmt.Sprintf("%d-%d#1", i, i))
		responses = append(responses, s.ack(fmt.Sprint(i), i, i, Accept))
	}
	s.is(responses[0], errWaiting)
	s.commit()
	s.is(responses[0], nil)
	s.is(responses[1], errWaiting)
	s.commit()
	for _, r := range responses {
		s.is(r, nil)
	}
	s.equal(s.stored, sharestate.Progress{StartOffset: 64})
	s.equal(s.p.Idle(), true)
}

func TestFailedWriteIsRetried(t *testing.T) {
	s := newStory(t, 3, 1)
	s.slow = true
	s.fetch("a", 3, "0-2#1")
	first, second := s.ack("a", 1, 1, Accept), s.ack("a", 2, 2, Accept)
	s.do(s.p.WriteDone(errStore, s.now))
	s.is(first, errStore)
	s.is(second, errStore)
	s.equal(s.deadline, s.now.Add(writeBackoff))
	s.fetch("b", 1, "")
	s.is(s.ack("b", 1, 1, Accept), ErrInvalidRecordState)
	s.is(s.ack("a", 1, 1, Release), ErrInvalidRecordState)
	again := s.ack("a", 1, 1, Accept)
	s.pass(time.Hour)
	s.is(again, errWaiting)
	s.commit()
	s.is(again, nil)
	s.is(s.ack("a", 2, 2, Accept), nil)
	s.equal(s.deadline, s.now.Add(lock))
	s.reload()
	s.fetch("b", 9, "0-0#1 3-3#1")
}

func TestOutageExhaustsNoRecord(t *testing.T) {
	s := newStory(t, 1, 1)
	s.fetch("a", 1, "0-0#1")
	s.fetch("b", 1, "1-1#1")
	s.pass(time.Second)
	s.do(s.p.SetReachable(false, s.now))
	s.pass(time.Hour)
	s.do(s.p.ReleaseMember("b", nil, s.now))
	s.do(s.p.SetReachable(true, s.now))
	s.equal(s.deadline, s.now.Add(lock-time.Second))
	s.fetch("c", 9, "1-1#1")
}

func TestWideHoles(t *testing.T) {
	s := newStory(t)
	s.log = []Batch{{First: 5, Last: 6}, {First: 7, Last: 2e9, Empty: true}, {First: 9e9, Last: 9e9},
		{First: 9e9 + 1, Last: 9e9 + 1}}
	s.fetch("a", 3, "5-6#1 9000000000-9000000000#1")
	s.reload()
	s.fetch("a", 3, "5-6#1 9000000000-9000000000#1")
	s.fetch("b", 3, "9000000001-9000000001#1")
	s.ack("a", 5, 9e9, Release)
	s.log = s.log[2:] // erased
	s.fetch("a", 3, "9000000000-9000000000#2")
	s.equal(s.stored.StartOffset, int64(9e9))
}

func TestAbortedRecords(t *testing.T) {
	s := newStory(t, 2, 2, 1, 1e6, 1)
	s.log[1].Aborted, s.log[3].Aborted = true, true
	s.fetch("a", 5, "0-1#1 4-4#1")
	s.fetchWith(Fetch{Member: "a", MaxRecords: 1, RecordLimit: true}, "1000005-1000005#1")
	s.ack("a", 0, 1, Accept)
	s.ack("a", 4, 4, Accept)
	s.equal(s.stored, sharestate.Progress{StartOffset: 1000005})
}

func TestDeadLettersOutliveLeaderAndLog(t *testing.T) {
	s := newStory(t, 4)
	s.slow, s.p.settings.DeadLetters = true, true
	s.fetch("a", 4, "0-3#1")
	s.ack("a", 0, 3, Accept, Reject, Reject, Release)
	s.pass(0)
	s.equal(text(s.letters), "")
	s.slow = false
	s.commit()
	s.do(s.p.LogStartMoved(1e12, s.now))
	s.equal(text(s.letters), "1-2#1")
	s.reload()
	s.equal(s.letters, []sharestate.Range{
		{First: 1, Last: 2, State: sharestate.Archiving, DeliveryCount: 1, Cause: sharestate.Rejected}})
	s.do(s.p.DeadLettersDone([]sharestate.Range{{First: 2, Last: 2}}, s.now))
	s.equal(text(s.letters[1:]), "1-1#1")
	s.equal(s.stored.StartOffset, int64(1))
	s.do(s.p.DeadLettersDone(s.letters[1:], s.now))
	s.equal(s.stored, sharestate.Progress{StartOffset: 1e12,
		Lost: sharestate.Losses{Expired: 1e12 - 3, Latest: s.now.UTC()}})
}
