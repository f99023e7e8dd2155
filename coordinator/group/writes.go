package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// sizeOfOne is about how many bytes a member or an offset keeps in memory, without what clients
// choose.
const sizeOfOne = 200

// write has a shard write something else than commits. It does not wait for the pace of the commits
// before it. It returns false if too much waits for Postgres already.
func (c *Coordinator) write(s *shard, w coordinator.Write) bool {
	ok := s.Write(w)
	c.commits.hurry(s)
	return ok
}

// tryWrite is Shell.Try through the circuit breaker.
func (c *Coordinator) tryWrite(call func(context.Context) error) *kerr.Error {
	return c.shell.Try(func(ctx context.Context) error { return c.breaker.write(ctx, call) })
}

// A saveWrite is a saveEffect on its way into Postgres.
type saveWrite struct {
	c     *Coordinator
	shard *shard
	saveEffect
}

// Size implements coordinator.Write.
func (w *saveWrite) Size() int {
	n := sizeOfOne
	for _, m := range w.state.Members {
		n += sizeOfOne + len(m.Metadata) + len(m.Assignment)
	}
	if w.state.Consumer != nil {
		for _, m := range w.state.Consumer.Members {
			n += sizeOfMember(m)
		}
	}
	return n
}

func sizeOfMember(m metadata.ConsumerMember) int {
	const partition = 20 // bytes
	n := sizeOfOne + len(m.MemberID) + len(valueOf(m.InstanceID)) + len(valueOf(m.RackID)) + len(m.Regex)
	n += partition * (len(m.Topics) + len(m.Assigned) + len(m.Revoking) + len(m.Target))

	for _, name := range m.Topics {
		n += len(name)
	}

	if m.Classic != nil {
		for _, p := range m.Classic.Protocols {
			n += len(p.Name) + len(p.Metadata)
		}
	}
	return n
}

// Perform implements coordinator.Write. Of several states of one group that wait, the last one has
// it all.
func (w *saveWrite) Perform(queue *coordinator.Queue) {
	ids := []int64{w.id}
	last := w
	for {
		next, ok := coordinator.TakeNext(queue, func(next *saveWrite) bool {
			return next.state.GroupID == w.state.GroupID
		})
		if !ok {
			break
		}
		ids = append(ids, next.id)
		last = next
	}

	err := w.c.tryWrite(func(ctx context.Context) error {
		err := w.c.cfg.Store.SaveGroup(ctx, w.shard.Epoch, last.state)
		if err != nil || len(last.initialize) == 0 || w.c.shares == nil {
			return err
		}
		return w.c.shares.CreateShareStates(ctx, w.shard.Index, w.shard.Epoch, last.state.GroupID, last.initialize)
	})
	for _, id := range ids {
		w.shard.Tell(w.state.GroupID, savedEvent{id: id, err: err})
	}
}

// A deleteWrite is a deleteEffect on its way into Postgres.
type deleteWrite struct {
	c     *Coordinator
	shard *shard
	group string

	// commits is answered when the group's commits are that came before; nil: they are. Those in
	// transactions are written beside the queue, and would bring the group back.
	commits *coordinator.Reply[nothing]
}

// Size implements coordinator.Write.
func (w *deleteWrite) Size() int { return sizeOfOne }

// Perform implements coordinator.Write.
func (w *deleteWrite) Perform(*coordinator.Queue) {
	if w.commits != nil {
		_, _ = w.commits.Wait(w.shard.Context())
	}
	err := w.c.tryWrite(func(ctx context.Context) error {
		return w.c.cfg.Store.DeleteGroups(ctx, w.shard.Epoch, w.shard.Index, []string{w.group})
	})
	w.shard.Tell(w.group, deletedEvent{err: err})
}

// A trimWrite is a trimEffect on its way into Postgres.
type trimWrite struct {
	c     *Coordinator
	shard *shard
	group string
	trimEffect
}

// Size implements coordinator.Write.
func (w *trimWrite) Size() int { return sizeOfOne * (1 + len(w.offsets)) }

// Perform implements coordinator.Write.
func (w *trimWrite) Perform(*coordinator.Queue) {
	err := w.c.tryWrite(func(ctx context.Context) error {
		return w.c.cfg.Store.DeleteOffsets(ctx, w.shard.Index, w.shard.Epoch, w.group, w.offsets)
	})
	w.then.giveUnless(err)
}
