package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// shard is what effects act through.
type shard = coordinator.Shard[event]

// An effect is something that a group wants to have done.
type effect interface {
	carryOut(c *Coordinator, s *shard, group string)
}

// effects collects those of one Step. Each kind of group has it.
type effects struct{ list []effect }

func (e *effects) do(next effect) { e.list = append(e.list, next) }

// doAll adds the effects of the group that takes the place of this one.
func (e *effects) doAll(next []effect) { e.list = append(e.list, next...) }

// drainEffects returns the effects, and begins anew.
func (e *effects) drainEffects() []effect {
	list := e.list
	e.list = nil
	return list
}

// An actor is a group that has effects.
type actor interface{ do(next effect) }

// answered is the answer to a request: value, or err if that is set.
type answered[T any] struct {
	to    *coordinator.Reply[T]
	value T
	err   *kerr.Error
}

func (a answered[T]) carryOut(*Coordinator, *shard, string) { a.giveUnless(a.err) }

// giveUnless gives the answer, or err if that is not nil.
func (a answered[T]) giveUnless(err *kerr.Error) {
	if err != nil {
		a.to.Fail(err)
		return
	}
	a.to.Answer(a.value)
}

// answer answers a request. Nothing is to be done if nobody waits.
func answer[T any](g actor, to *coordinator.Reply[T], value T) {
	if to != nil {
		g.do(answered[T]{to: to, value: value})
	}
}

// refuse answers a request with an error.
func refuse[T any](g actor, to *coordinator.Reply[T], err *kerr.Error) {
	if to != nil {
		g.do(answered[T]{to: to, err: err})
	}
}

// conclude answers a request that succeeds if err is nil.
func conclude(g actor, to *coordinator.Reply[nothing], err *kerr.Error) {
	if to != nil {
		g.do(answered[nothing]{to: to, err: err})
	}
}

// A saveEffect persists the state of the group. The result comes back as a savedEvent with its id.
type saveEffect struct {
	id    int64
	state metadata.GroupState

	initialize []metadata.TopicPartition // of a share group: these get state unless they have it
}

func (e saveEffect) carryOut(c *Coordinator, s *shard, group string) {
	e.state.Shard = s.Index

	// The next coordinator knows only the time of Postgres, and not that of this broker.
	e.state.StateSince = c.shell.Clock().ToPostgres(e.state.StateSince)

	if !c.write(s, &saveWrite{c, s, e}) {
		s.Tell(group, savedEvent{id: e.id, err: kerr.CoordinatorNotAvailable})
	}
}

// A deleteEffect deletes the group and its offsets. The result comes back as a deletedEvent.
type deleteEffect struct{}

func (deleteEffect) carryOut(c *Coordinator, s *shard, group string) {
	w := &deleteWrite{c: c, shard: s, group: group}

	// Offsets in transactions are written beside the queue. If they came after the deletion, the
	// group would be back.
	commits := coordinator.NewReply[nothing]()
	if c.commits.open[s.Index].await(s, group, commits) {
		w.commits = commits
	}

	if !c.write(s, w) {
		s.Tell(group, deletedEvent{err: kerr.CoordinatorNotAvailable})
	}
}

// A commitEffect writes the offsets of a commit that the group allows, and then answers it.
type commitEffect struct {
	reply   *coordinator.Reply[goneTopics]
	offsets []metadata.OffsetCommit
	session time.Duration // of a member of the classic protocol, whose client enforces it too; else 0
}

func (e commitEffect) carryOut(c *Coordinator, s *shard, group string) { c.commits.accept(s, group, e) }

// An awaitEffect gives its answer when the group's commits until now are answered.
type awaitEffect struct{ reply *coordinator.Reply[nothing] }

func (e awaitEffect) carryOut(c *Coordinator, s *shard, group string) {
	if c.commits.open[s.Index].await(s, group, e.reply) {
		// A client that reads offsets does not wait for the pace of the commits.
		c.commits.hurry(s)
	} else {
		e.reply.Answer(nothing{})
	}
}

// commitIf has offsets committed, unless the group refuses.
func commitIf(g actor, e commitEvent, session time.Duration, err *kerr.Error) {
	switch {
	case err != nil:
		refuse(g, e.reply, err)
	case len(e.offsets) == 0:
		answer(g, e.reply, nil)
	case e.producer != nil:
		g.do(transactionEffect{e.reply, *e.producer, e.offsets})
	default:
		g.do(commitEffect{e.reply, e.offsets, session})
	}
}

// A trimEffect deletes committed offsets, and then gives an answer.
type trimEffect struct {
	offsets []metadata.Offset
	then    interface{ giveUnless(err *kerr.Error) }
}

func (e trimEffect) carryOut(c *Coordinator, s *shard, group string) {
	if !c.write(s, &trimWrite{c, s, group, e}) {
		e.then.giveUnless(kerr.CoordinatorNotAvailable)
	}
}

// trim has offsets deleted before an answer is given, if there are any.
func trim[T any](g actor, offsets []metadata.Offset, then answered[T]) {
	if len(offsets) == 0 {
		g.do(then)
		return
	}
	g.do(trimEffect{offsets, then})
}

// A putOffEffect says that the group has something to assign or to save, and wants a calmEvent when
// the shard is no longer busy.
type putOffEffect struct{}

func (putOffEffect) carryOut(_ *Coordinator, s *shard, group string) { s.Later(group, calmEvent{}) }
