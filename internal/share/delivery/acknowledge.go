package delivery

import (
	"errors"
	"fmt"
	"iter"
	"time"

	"varve/internal/share/sharestate"
)

// AckType is what a member says of a record, in the protocol's numbers.
type AckType = int8

// The acknowledgement types.
const (
	Gap     AckType = 0 // the offset has no record
	Accept  AckType = 1
	Release AckType = 2
	Reject  AckType = 3
	Renew   AckType = 4
)

// The errors of acknowledgements, which are named after Kafka's codes. They come wrapped.
var (
	ErrInvalidRequest     = errors.New("invalid acknowledgement")
	ErrInvalidRecordState = errors.New("invalid record state")
)

// Ack acknowledges the offsets from First to Last, inclusive.
type Ack struct {
	First, Last int64
	Types       []AckType // one for all offsets, or one for each
}

// Validate returns ErrInvalidRequest if acks are malformed in any state. mayRenew is the request's IsRenewAck.
func Validate(acks []Ack, mayRenew bool) error {
	previous := int64(-1)
	for _, a := range acks {
		if a.First > a.Last || a.First < previous {
			return fmt.Errorf("%w: offsets %d to %d are out of order", ErrInvalidRequest, a.First, a.Last)
		}
		if n := int64(len(a.Types)); n == 0 || n > 1 && n-1 != a.Last-a.First {
			return fmt.Errorf("%w: %d types for offsets %d to %d", ErrInvalidRequest, n, a.First, a.Last)
		}
		for _, t := range a.Types {
			if t < Gap || t > Renew || t == Renew && !mayRenew {
				return fmt.Errorf("%w: type %d is not allowed in this request", ErrInvalidRequest, t)
			}
		}
		previous = a.Last
	}
	return nil
}

// A run is consecutive offsets that are acknowledged with one type.
type run struct {
	first, last int64
	ack         AckType
}

func (a Ack) runs() iter.Seq[run] {
	return func(yield func(run) bool) {
		r := run{a.First, a.Last, a.Types[0]}
		for i, t := range a.Types {
			if t != r.ack {
				if !yield(run{r.first, a.First + int64(i) - 1, r.ack}) {
					return
				}
				r.first, r.ack = a.First+int64(i), t
			}
		}
		yield(r)
	}
}

// Acknowledge applies all of a member's acknowledgements, or none. Offsets below the start offset and holes
// are ignored. done is completed once, by the effects of this event or a later one: with ErrInvalidRequest or
// ErrInvalidRecordState if nothing has changed, with nil once the change is stored, or with the write's error.
// In the last case the change stands, and the member may repeat it.
func (p *Partition) Acknowledge(member string, acks []Ack, done func(error), now time.Time) Effects {
	if err := p.check(member, acks); err != nil {
		return p.respond(done, err, now)
	}
	onlyRenews := true
	for _, a := range acks {
		for r := range a.runs() {
			onlyRenews = onlyRenews && r.ack == Renew
			p.apply(member, r, now)
		}
	}
	if onlyRenews {
		return p.respond(done, nil, now)
	}
	return p.respondWhenStored(done, now)
}

func (p *Partition) check(member string, acks []Ack) error {
	if err := Validate(acks, true); err != nil {
		return err
	}
	unlocked := int64(-1) // Validate, like Kafka, lets neighbors share an offset
	for _, a := range acks {
		switch {
		case a.Last < p.start:
			continue
		case len(p.spans) == 0:
			return fmt.Errorf("%w: no records are acquired", ErrInvalidRecordState)
		case a.Last >= p.end:
			return fmt.Errorf("%w: offset %d is beyond the acquired records", ErrInvalidRequest, a.Last)
		case a.First == unlocked && a.First >= p.start:
			return fmt.Errorf("%w: offset %d is acknowledged twice", ErrInvalidRecordState, a.First)
		}
		for r := range a.runs() {
			if err := p.checkRun(member, r); err != nil {
				return err
			}
			if r.ack != Renew {
				unlocked = r.last
			}
		}
	}
	return nil
}

func (p *Partition) checkRun(member string, r run) error {
	for s := range p.overlapping(r.first, r.last) {
		switch {
		case s.hole(), s.repeatable && s.member == member && s.ack == r.ack:
		case s.State != sharestate.Acquired || s.member != member:
			return fmt.Errorf("%w: the member does not hold offset %d; its lock may have expired",
				ErrInvalidRecordState, max(s.First, r.first))
		case r.ack == Renew && !p.settings.Renew:
			return fmt.Errorf("%w: the group's share.renew.acknowledge.enable is false", ErrInvalidRecordState)
		}
	}
	return nil
}

func (p *Partition) apply(member string, r run, now time.Time) {
	for s := range p.cut(r.first, r.last) {
		if s.State != sharestate.Acquired {
			continue
		}
		p.totals.Acknowledged[r.ack] += s.size()
		if r.ack == Renew {
			s.deadline = p.lockDeadline(now)
			continue
		}
		p.unlock(s, r.ack, now)
		s.member, s.ack = member, r.ack
	}
}

// unlock ends the delivery of an Acquired span.
func (p *Partition) unlock(s *span, ack AckType, now time.Time) {
	s.member, s.deadline, s.write, p.dirty = "", time.Time{}, unwritten, true
	switch {
	case ack == Accept:
		s.State = sharestate.Acknowledged
	case ack == Gap:
		s.State = sharestate.Archived
		p.lost.Compacted += s.size()
	case ack == Reject:
		p.archive(s, sharestate.Rejected, now)
	case int(s.DeliveryCount) >= p.settings.DeliveryLimit:
		p.totals.Exhausted += s.size()
		p.archive(s, sharestate.DeliveryLimit, now)
	default:
		s.State = sharestate.Available
		p.beginBackoff(s, now)
	}
}

func (p *Partition) archive(s *span, cause sharestate.Cause, now time.Time) {
	if p.settings.DeadLetters {
		s.State, s.Cause = sharestate.Archiving, cause
		return
	}
	s.State = sharestate.Archived
	p.countLost(s, cause, now)
}

// countLost counts records that get no dead letters.
func (p *Partition) countLost(s *span, cause sharestate.Cause, now time.Time) {
	if cause == sharestate.Rejected {
		p.lost.Rejected += s.size()
	} else {
		p.lost.Add(sharestate.Losses{Exhausted: s.size(), Latest: now})
	}
}
