package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

const (
	// mailboxSize bounds the requests that wait for a shard. While the mailbox is full, Send
	// blocks.
	mailboxSize = 128

	// outagePause is how often a shard looks at its deadlines while Postgres is away.
	outagePause = 500 * time.Millisecond
)

// A phase is the state of a shard on this broker. It decides whether the loop serves requests or
// refuses them.
type phase int8

const (
	foreign phase = iota // the shard is another broker's: NOT_COORDINATOR
	loading              // it is being loaded from Postgres: COORDINATOR_LOAD_IN_PROGRESS
	serving
)

// A message asks a machine for something, or reads all machines of the shard.
type message[E any] struct {
	reply AnyReply
	key   string
	event E
	read  func() // if set, the loop calls this function, and ignores key and event
}

// A loop is the goroutine that handles one shard. It runs whether this broker owns the shard or
// not. Only this goroutine touches `phase` and the fields below it, including the machines.
type loop[M Machine[E, F], E, F any] struct {
	shell *Shell[M, E, F]
	index int32

	mail  chan message[E]
	nudge chan struct{} // wakes the loop: see wake

	phase phase
	epoch int32              // the epoch in which this broker owns the shard, or owned it last
	shard *Shard[E]          // nil while the phase is foreign
	loads chan loadResult[M] // gets the result when the shard has been loaded

	image    *metadata.Image // the image that the machines know
	machines map[string]M
	entries  map[string]*entry // what the loop notes of each machine
	alarms   alarms            // the entries that have a deadline, the earliest first
	timer    *time.Timer       // fires at the next deadline

	// Each request carries a Reply, through which it is answered. current is the Reply of the
	// request that is being handled, or nil.
	current AnyReply
	// unanswered lists the requests that had to wait for their answers. Some may have been answered
	// since. The loop removes the answered ones when the list gets longer than sweepAt.
	unanswered []AnyReply
	sweepAt    int

	// A machine may put work off while the shard is busy (see Shard.Later). putOff says how long
	// that work has waited, in rounds of the loop.
	putOff int
}

func newLoop[M Machine[E, F], E, F any](s *Shell[M, E, F], index int32) *loop[M, E, F] {
	l := &loop[M, E, F]{shell: s, index: index, epoch: -1, timer: time.NewTimer(0),
		mail: make(chan message[E], mailboxSize), nudge: make(chan struct{}, 1)}
	l.timer.Stop()
	return l
}

// send puts a message into the mailbox, or fails it if ctx ends before there is room.
func (l *loop[M, E, F]) send(ctx context.Context, m message[E]) {
	// The shell may end before the loop has read the message. The requester must not wait for ever
	// then.
	m.reply.endsWith(l.shell.ctx.Done())

	select {
	case l.mail <- m:
	case <-ctx.Done():
		m.reply.Fail(kerr.CoordinatorNotAvailable)
	case <-l.shell.ctx.Done():
		m.reply.Fail(kerr.CoordinatorNotAvailable)
	}
}

// wake makes the loop look for news: a new owner of the shard, a new image, or events that other
// goroutines have queued with Shard.Tell.
func (l *loop[M, E, F]) wake() {
	select {
	case l.nudge <- struct{}{}:
	default:
	}
}

// run is the loop's goroutine. It lives as long as the shell.
func (l *loop[M, E, F]) run() {
	defer l.timer.Stop()
	for l.shell.ctx.Err() == nil {
		l.work()
	}
	l.leave(kerr.CoordinatorNotAvailable)
}

// work handles one thing after the other until the shell ends. After a panic it starts to load the
// shard again, and returns. The method run then calls it again.
func (l *loop[M, E, F]) work() {
	defer l.survive()
	for {
		l.catchUp()
		l.ring()

		var request message[E]
		select {
		case request = <-l.mail:
			l.current = request.reply
		case <-l.nudge:
		case <-l.timer.C:
		case result := <-l.loads:
			l.serve(result)
		case <-l.shell.ctx.Done():
			return
		}

		// The loop first takes in a new image or owner, and the events of Shard.Tell. Only then
		// does it handle the request, if there is one.
		l.follow()
		l.hear()
		if l.current != nil {
			l.receive(request)
			l.current = nil
		}
	}
}

// hear gives the machines the events that came by Shard.Tell.
func (l *loop[M, E, F]) hear() {
	if l.shard == nil {
		return
	}
	events, broken := l.shard.takeTold()

	// broken says that background work of this shard (see Shard.Go) has panicked. A machine may be
	// waiting for a result that will never come. So the loop loads the machines again, and drops
	// the events.
	if broken {
		l.reload()
		return
	}

	for _, e := range events {
		l.stepIfKnown(e.key, e.event)
	}
}

// receive handles a request.
func (l *loop[M, E, F]) receive(m message[E]) {
	err := l.refusal()
	if err != nil {
		m.reply.Fail(err)
		return
	}

	if m.read != nil {
		m.read()
	} else {
		l.handle(m)
	}

	if !m.reply.isAnswered() {
		l.remember(m.reply)
	}
}

// remember notes a request that its machine has yet to answer. If this broker loses the shard
// first, the loop answers the request with an error. Answered requests are taken out of the list
// only when the list has doubled, which keeps the cost per request low.
func (l *loop[M, E, F]) remember(reply AnyReply) {
	l.unanswered = append(l.unanswered, reply)
	if len(l.unanswered) > l.sweepAt {
		l.unanswered = slices.DeleteFunc(l.unanswered, AnyReply.isAnswered)
		l.sweepAt = 2*len(l.unanswered) + mailboxSize
	}
}

// refusal returns why the shard does not serve, or nil.
func (l *loop[M, E, F]) refusal() *kerr.Error {
	// A broker that is cut off from Postgres gets no new image, so its image may still name it as
	// the owner. Config.Replaced tells whether others have taken over.
	replaced := l.shell.cfg.Replaced
	switch {
	case l.phase == foreign, replaced != nil && replaced():
		return kerr.NotCoordinator
	case l.phase == loading:
		return kerr.CoordinatorLoadInProgress
	}
	return nil
}

// handle gives the event of a request to the machine of its key. If the key has no machine yet,
// handle makes one.
func (l *loop[M, E, F]) handle(m message[E]) {
	_, known := l.machines[m.key]
	if !known {
		machine, err := l.shell.cfg.New(m.key, m.event, l.moment())
		if err != nil {
			m.reply.Fail(err)
			return
		}
		l.add(m.key, machine)
	}

	l.step(m.key, m.event)
}

// moment returns what a machine is told with each event: the time, the image, and more.
func (l *loop[M, E, F]) moment() Moment {
	now, outage := l.shell.clock.read()
	return Moment{Now: now, Outage: outage, Busy: l.busy(), Image: l.image}
}

// add keeps a machine under its key, with its state and its deadline.
func (l *loop[M, E, F]) add(key string, machine M) {
	e := &entry{key: key, place: -1}
	l.machines[key] = machine
	l.entries[key] = e
	l.note(e, machine)
}

// step gives a machine an event, and carries out the effects. If the machine is then Disposable,
// step removes it.
func (l *loop[M, E, F]) step(key string, event E) {
	machine := l.machines[key]
	e := l.entries[key]
	effects := machine.Step(event, l.moment())
	l.note(e, machine)

	for _, effect := range effects {
		l.shell.cfg.CarryOut(l.shard, key, effect)
	}

	if machine.Disposable() {
		l.alarms.set(e, time.Time{})
		l.stateChanged(e, "")
		delete(l.machines, key)
		delete(l.entries, key)
	}
}

func (l *loop[M, E, F]) stepIfKnown(key string, event E) {
	_, known := l.machines[key]
	if known {
		l.step(key, event)
	}
}

// note records the machine's present state and deadline in its entry.
func (l *loop[M, E, F]) note(e *entry, machine M) {
	l.stateChanged(e, machine.State())
	l.alarms.set(e, machine.Deadline())
}

// stateChanged notes the state that a machine is in. If the machine is gone, the caller passes "".
func (l *loop[M, E, F]) stateChanged(e *entry, state string) {
	before := e.state
	e.state = state
	if state != before && l.shell.cfg.StateChanged != nil {
		l.shell.cfg.StateChanged(before, state)
	}
}

// busy returns true if requests wait in the mailbox. While they do, a machine may put work off (see
// Shard.Later), because a waiting request may make that work unnecessary. Work must not be put off
// for ever, so busy returns false once the work has waited for mailboxSize rounds of the loop.
func (l *loop[M, E, F]) busy() bool { return len(l.mail) > 0 && l.putOff < mailboxSize }

// catchUp gives machines the events that were put off, unless the shard is busy.
func (l *loop[M, E, F]) catchUp() {
	if l.shard == nil || len(l.shard.later) == 0 {
		return
	}
	l.putOff++
	if l.busy() {
		return
	}

	events := l.shard.later
	l.shard.later = map[string]E{}
	l.putOff = 0
	for key, event := range events {
		l.stepIfKnown(key, event)
	}
}

// ring tells machines that their deadlines have come, and sets the timer to the next one. Deadlines
// take effect only while Postgres is known to be there.
func (l *loop[M, E, F]) ring() {
	l.timer.Stop()
	for len(l.alarms) > 0 {
		next := l.alarms[0]
		now, outage := l.shell.clock.read()
		wait := next.due.Sub(now)
		if wait > 0 && !outage {
			l.timer.Reset(wait)
			return
		}

		// Two cases lead here.
		//
		// In the first case, the shell knows that Postgres is away. The shell stops the machines'
		// Clock during an outage, so that nothing times out. The loop therefore cannot tell when
		// the deadline will come. The shell asks Postgres again and again until it is back.
		//
		// In the second case, the deadline has come, and the shell knows of no outage. But it
		// notices an outage only when a call fails. Group members and transactions must not time
		// out during an outage. So unless Postgres has answered very recently, the shell pings it,
		// and the deadline waits for the answer.
		//
		// The check below covers both cases: confirmed returns true only if no outage is known, and
		// Postgres has answered very recently.
		if !l.shell.clock.confirmed() {
			// doubt does not block: another goroutine pings Postgres, and then wakes all loops.
			l.shell.doubt()
			l.timer.Reset(outagePause)
			return
		}
		l.step(next.key, l.shell.cfg.Tick)
	}
}
