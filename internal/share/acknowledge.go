package share

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// storeTimeout is how long a request waits for Postgres.
const storeTimeout = 5 * time.Second

var errStoreUnavailable = kafkaerr.New(kerr.CoordinatorNotAvailable,
	"The share group's state cannot be stored at present. Delivery resumes when Postgres is back.")

// A PendingAck is the acknowledgements of one partition on their way to Postgres.
type PendingAck struct {
	done     chan error
	deadline time.Time
}

func newPendingAck() (a *PendingAck, done func(error)) {
	a = &PendingAck{done: make(chan error, 1), deadline: time.Now().Add(storeTimeout)}
	return a, func(err error) { a.done <- err }
}

// Acknowledge applies all of a member's acknowledgements for a partition, or none. It does not wait.
func (m *Manager) Acknowledge(member Member, tp metadata.TopicPartition, acks []delivery.Ack) *PendingAck {
	a, done := newPendingAck()
	event := func(machine *delivery.Partition, now time.Time) delivery.Effects {
		return machine.Acknowledge(member.ID, acks, done, now)
	}

	_, err := m.leader(tp)
	switch p := m.lookup(member.Group, tp); {
	case err != nil:
		done(err)
	case p == nil:
		done(kerr.UnknownTopicOrPartition) // as Kafka
	case p.checkLeader() != nil || !p.step(event):
		done(kafkaerr.New(kerr.InvalidRecordState, "The partition was loaded anew, which released its records."))
	}
	return a
}

// Wait returns nil once the acknowledgements are durable, or else an error with a Kafka code. Call it once.
func (a *PendingAck) Wait(ctx context.Context) error {
	select {
	case err := <-a.done:
		return clientError(err)
	case <-ctx.Done():
	case <-time.After(time.Until(a.deadline)):
	}
	if len(a.done) > 0 {
		return clientError(<-a.done)
	}
	return errStoreUnavailable
}

// clientError gives the errors of the machine and the store their Kafka codes.
func clientError(err error) error {
	switch {
	case errors.Is(err, delivery.ErrInvalidRequest):
		return kafkaerr.New(kerr.InvalidRequest, "%w", err)
	case errors.Is(err, delivery.ErrInvalidRecordState):
		return kafkaerr.New(kerr.InvalidRecordState, "%w", err)
	case errors.Is(err, sharestate.ErrFenced):
		return kafkaerr.New(kerr.NotLeaderForPartition, "%w", sharestate.ErrFenced)
	case errors.Is(err, sharestate.ErrNotFound):
		return kafkaerr.New(kerr.UnknownServerError, "%w", sharestate.ErrNotFound) // as Kafka
	}
	return err
}

func (p *partition) releaseMember(member string) {
	p.step(func(machine *delivery.Partition, now time.Time) delivery.Effects {
		return machine.ReleaseMember(member, nil, now)
	})
}
