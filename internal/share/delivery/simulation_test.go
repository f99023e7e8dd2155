package delivery

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/internal/share/sharestate"
)

// A modelRecord is one offset, as the rules of delivery have it.
type modelRecord struct {
	state    sharestate.RecordState
	count    int16
	holder   string
	lockLeft time.Duration
	lost     string // the reason
	retryAt  time.Time
}

func (r modelRecord) finished() bool {
	return r.state == sharestate.Acknowledged || r.state == sharestate.Archived
}

// A simulation drives a partition and a model with one record per offset. The model leaves open which Available
// records a fetch gets, and when the partition notices those that are gone.
type simulation struct {
	*rand.Rand
	t        *testing.T
	seed     uint64
	p        *Partition
	settings Settings
	now      time.Time
	deadline time.Time
	log      []Batch
	gone     []bool // by offset: there is nothing to deliver
	reads    []int64
	noJob    map[int64]bool // markers and aborted records that the log still has
	backoff  time.Duration

	model, modelWriting, modelStored []modelRecord

	writing       *sharestate.Progress
	stored        sharestate.Progress
	letters       []sharestate.Range
	away, failing bool
	waiting       int
	confirmed     map[int64]bool // as finished
	unconfirmed   map[int64]bool // an acknowledgement's write has failed
}

func TestSimulation(t *testing.T) {
	t.Parallel()
	for seed := range uint64(500) {
		simulate(t, seed)
	}
}

func FuzzSimulation(f *testing.F) { f.Fuzz(simulate) }

func simulate(t *testing.T, seed uint64) {
	s := &simulation{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, seed: seed, now: time.Unix(1, 0),
		confirmed: map[int64]bool{}, unconfirmed: map[int64]bool{}, noJob: map[int64]bool{},
		backoff: time.Duration(seed%2) * time.Second}
	for range 30 {
		if s.IntN(8) == 0 {
			s.gone = append(s.gone, true, true, true)
		}
		b := Batch{First: int64(len(s.gone)), Empty: s.IntN(12) == 0, Aborted: s.IntN(10) == 0,
			Control: s.IntN(10) == 0}
		s.gone = append(s.gone, slices.Repeat([]bool{b.Empty || b.Aborted || b.Control}, 1+s.IntN(8))...)
		b.Last = int64(len(s.gone)) - 1
		s.log = append(s.log, b)
		for o := b.First; o <= b.Last; o++ {
			s.noJob[o] = b.Aborted || b.Control
		}
	}
	s.model, s.modelStored = make([]modelRecord, len(s.gone)), make([]modelRecord, len(s.gone))
	s.p = New(s.stored, s.settings)
	s.configure()

	common := []func(){s.fetch, s.fetch, s.acknowledge, s.acknowledge, s.commit, s.commit, s.pass, s.deadLetter}
	rare := []func(){s.leave, s.leave, s.failWrite, s.crash, s.configure, s.erase, s.moveLogStart, s.outage}
	for range 400 {
		steps := common
		if s.IntN(7) == 0 {
			steps = rare
		}
		steps[s.IntN(len(steps))]()
	}

	s.away = false
	s.do(s.p.SetReachable(true, s.now))
	for i := 0; s.stored.StartOffset < int64(len(s.gone)) || s.waiting > 0; i++ {
		s.assert(i < 50_000, "the queue does not drain", s.stored.StartOffset)
		common[s.IntN(len(common))]()
	}
}

func (s *simulation) assert(ok bool, what string, offset int64) {
	if !ok {
		s.t.Fatalf("seed %d, offset %d: %s\n%+v", s.seed, offset, what, s.p.window)
	}
}

func (s *simulation) member() string { return fmt.Sprint(s.IntN(3)) }

func (s *simulation) paused() bool { return s.away || s.failing }

// do carries out effects, and compares the partition with the model.
func (s *simulation) do(e Effects) {
	s.compare()
	e.Complete()
	s.deadline = e.Deadline
	if e.Write != nil {
		s.assert(s.writing == nil, "two writes are outstanding", e.Write.StartOffset)
		s.assert(e.Write.StartOffset >= s.stored.StartOffset, "the start offset goes back", e.Write.StartOffset)
		s.compareLosses(e.Write)
		s.writing, s.modelWriting = e.Write, slices.Clone(s.model)
	}
	for _, r := range e.DeadLetters {
		s.assert(s.letters == nil, "two attempts at dead letters are outstanding", r.First)
		for o := r.First; o <= r.Last; o++ {
			s.assert(s.modelStored[o].state == sharestate.Archiving, "a dead letter before its state is stored", o)
		}
	}
	s.letters = append(s.letters, e.DeadLetters...)
}

func (s *simulation) compare() {
	next := int64(0)
	check := func(got *span) {
		s.assert(got.First == next, "the spans are not contiguous", next)
		for ; next <= got.Last; next++ {
			want := &s.model[next]
			if s.gone[next] && want.state == sharestate.Available && got.finished() {
				want.state = sharestate.Archived
				if next < s.p.logStart {
					want.lost = "expired"
				} else if !s.noJob[next] {
					want.lost = "compacted"
				}
			}
			s.assert(want.finished() && got.finished() || want.state == got.State && want.count == got.DeliveryCount &&
				(want.holder == "" || want.holder == got.member), "the state is not the model's", next)
		}
	}
	check(&span{Range: sharestate.Range{Last: s.p.start - 1, State: sharestate.Archived}})
	for i := range s.p.spans {
		check(&s.p.spans[i])
	}
	check(&span{Range: sharestate.Range{First: s.p.end, Last: int64(len(s.model)) - 1}})
}

// compareLosses checks that a write counts exactly the records that it finishes without success.
func (s *simulation) compareLosses(written *sharestate.Progress) {
	for reason, n := range written.Lost.ByReason() {
		for i := range s.model {
			if s.model[i].lost == reason {
				n--
			}
		}
		s.assert(n == 0, "wrong count of "+reason, written.StartOffset)
	}
}

func (s *simulation) configure() {
	s.settings = Settings{LockDuration: time.Duration(5+s.IntN(30)) * time.Second, DeliveryLimit: 2 + s.IntN(5),
		MaxRecordLocks: 5 + s.IntN(60), Renew: s.IntN(4) > 0, DeadLetters: s.IntN(3) > 0,
		RetryBackoff: s.backoff, MaxRetryBackoff: 8 * s.backoff}
	s.p.Configure(s.settings)
}

// fetch acquires from a read that may have begun some fetches ago.
func (s *simulation) fetch() {
	if offset, ok := s.p.NextOffset(); ok {
		s.reads = append(s.reads, offset)
	}
	if len(s.reads) == 0 {
		return
	}
	f := Fetch{Member: s.member(), MaxRecords: s.IntN(15), BatchSize: s.IntN(10), RecordLimit: s.IntN(2) == 0,
		Offset: s.reads[max(0, len(s.reads)-1-s.IntN(3))]}
	f.Batches = batchesFrom(s.log, f.Offset)
	f.Batches = f.Batches[:min(len(f.Batches), s.IntN(8))]
	free := s.p.free()
	ranges, e := s.p.Acquire(f, s.now)
	s.assert(s.p.free() >= min(free, 0), "the window exceeds its limit", f.Offset)
	n, previous := 0, int64(-1)
	for _, r := range ranges {
		s.assert(!s.paused(), "acquired during an outage", r.First)
		s.assert(r.First > previous && r.First <= r.Last, "the ranges do not ascend", r.First)
		s.assert(r.First >= f.Batches[0].First && r.Last <= f.Batches[len(f.Batches)-1].Last, "not read", r.First)
		for o := r.First; o <= r.Last; o++ {
			s.assert(!s.confirmed[o], "delivered after a confirmed acknowledgement", o)
			s.assert(!s.gone[o] && s.model[o].state == sharestate.Available, "not available", o)
			s.assert(r.DeliveryCount == s.model[o].count+1, "wrong delivery count", o)
			s.assert(s.modelStored[o].count == s.model[o].count, "delivered before its release is stored", o)
			s.assert(!s.now.Before(s.model[o].retryAt), "delivered during its backoff", o)
			s.model[o] = modelRecord{state: sharestate.Acquired, count: r.DeliveryCount, holder: f.Member,
				lockLeft: s.settings.LockDuration}
			n++
		}
		previous = r.Last
	}
	s.assert(!f.RecordLimit || n <= f.MaxRecords, "more than the record limit", f.Offset)
	s.do(e)
}

func (s *simulation) apply(r *modelRecord, ack AckType) {
	if ack == Renew {
		r.lockLeft = s.settings.LockDuration
		return
	}
	*r = modelRecord{count: r.count}
	dead := ack == Reject || ack == Release && int(r.count) >= s.settings.DeliveryLimit
	if dead && s.settings.DeadLetters {
		r.state = sharestate.Archiving
	} else if dead || ack != Release {
		r.state = sharestate.Archived
		r.lost = map[AckType]string{Gap: "compacted", Reject: "rejected", Release: "exhausted"}[ack]
	} else if r.count > 0 {
		r.retryAt = s.now.Add(s.backoff << min(r.count-1, 3))
	}
}

// acknowledge mostly begins at a record that the member holds, and may go on beyond them.
func (s *simulation) acknowledge() {
	member := s.member()
	first := slices.IndexFunc(s.model, func(r modelRecord) bool { return r.holder == member })
	a := Ack{First: min(int64(max(first, 0)+s.IntN(2)*s.IntN(6)), int64(len(s.model))-1)}
	a.Last = min(a.First+s.Int64N(4), int64(len(s.model))-1)
	valid, invalid, before := true, false, s.p.Totals().Acknowledged
	for o := a.First; o <= a.Last; o++ {
		ack := []AckType{Gap, Accept, Accept, Release, Release, Release, Reject, Renew}[s.IntN(8)]
		a.Types = append(a.Types, ack)
		if o >= s.p.StartOffset() && (s.model[o].holder != member || ack == Renew && !s.settings.Renew) {
			valid, invalid = false, invalid || !s.gone[o] && !s.unconfirmed[o]
		}
	}
	s.waiting++
	e := s.p.Acknowledge(member, []Ack{a}, func(err error) {
		s.waiting--
		refused := err != nil && !errors.Is(err, errStore)
		s.assert(refused && !valid || !refused && !invalid, "wrong response", a.First)
		for i, ack := range a.Types {
			o := a.First + int64(i)
			s.unconfirmed[o] = s.unconfirmed[o] || errors.Is(err, errStore)
			if err == nil && ack != Release && ack != Renew {
				s.confirmed[o] = true
				s.assert(s.modelStored[o].state >= sharestate.Acknowledged, "confirmed before it is stored", o)
			}
		}
	}, s.now)
	s.assert(e.err == nil || before == s.p.Totals().Acknowledged, "a refusal is counted", a.First)
	for i, ack := range a.Types {
		if r := &s.model[a.First+int64(i)]; e.err == nil && r.holder == member {
			s.apply(r, ack)
		}
	}
	s.do(e)
}

func (s *simulation) leave() {
	member := s.member()
	for i := range s.model {
		if r := &s.model[i]; r.holder == member {
			if s.paused() {
				r.count--
			}
			s.apply(r, Release)
		}
	}
	s.waiting++
	s.do(s.p.ReleaseMember(member, func(error) { s.waiting-- }, s.now))
}

// pass ticks only when the partition has asked for it.
func (s *simulation) pass() {
	d := time.Duration(s.IntN(8)) * time.Second
	s.now = s.now.Add(d)
	for i := range s.model {
		if r := &s.model[i]; r.holder != "" && !s.paused() {
			if r.lockLeft -= d; r.lockLeft <= 0 {
				s.apply(r, Release)
			}
		}
	}
	if !s.deadline.IsZero() && !s.deadline.After(s.now) {
		s.do(s.p.Tick(s.now))
	}
}

// endWrite returns false if none is outstanding.
func (s *simulation) endWrite(committed bool) bool {
	if s.writing == nil {
		return false
	}
	if committed {
		s.stored, s.modelStored = *s.writing, s.modelWriting
		for i, r := range s.modelStored {
			if r.holder != "" {
				s.modelStored[i] = modelRecord{count: r.count - 1}
			}
		}
	}
	s.writing = nil
	return true
}

func (s *simulation) commit() {
	if s.endWrite(true) {
		s.failing = false
		s.do(s.p.WriteDone(nil, s.now))
	}
}

func (s *simulation) failWrite() {
	if s.endWrite(s.IntN(2) == 0) {
		s.failing = true
		s.do(s.p.WriteDone(errStore, s.now))
	}
}

func (s *simulation) outage() {
	s.away = !s.away && s.IntN(2) == 0
	s.do(s.p.SetReachable(!s.away, s.now))
}

func (s *simulation) crash() {
	s.p.Close(errStore).Complete()
	s.assert(s.waiting == 0, "a request has no response, or two", s.p.start)
	s.endWrite(s.IntN(2) == 0)
	logStart := s.p.logStart
	s.p, s.model = New(s.stored, s.settings), slices.Clone(s.modelStored)
	s.p.RestartBackoffs(s.now)
	s.letters, s.away, s.failing = nil, false, false
	s.do(s.p.LogStartMoved(logStart, s.now))
}

func (s *simulation) deadLetter() {
	if s.letters == nil {
		return
	}
	written := s.letters[s.IntN(len(s.letters)+1):]
	for i := range written {
		r := &written[i]
		r.Last -= s.Int64N(r.Last - r.First + 1)
		for o := r.First; o <= r.Last; o++ {
			s.model[o].state = sharestate.Archived
		}
	}
	s.letters = nil
	s.do(s.p.DeadLettersDone(written, s.now))
}

func (s *simulation) erase() {
	i := s.IntN(len(s.log))
	for o := s.log[i].First; o <= s.log[i].Last; o++ {
		s.gone[o] = true
	}
	if s.log[i].Empty = true; i < len(s.log)-1 && s.IntN(2) == 0 {
		for o := s.log[i].First; o <= s.log[i].Last; o++ {
			s.noJob[o] = false
		}
		s.log = slices.Delete(s.log, i, i+1)
	}
}

func (s *simulation) moveLogStart() {
	offset := min(s.p.StartOffset()+s.Int64N(8), int64(len(s.gone)))
	for o := range offset {
		s.gone[o] = true
	}
	s.do(s.p.LogStartMoved(offset, s.now))
}
