package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// simChange is a change of the in-sync replicas that a leader asks Postgres for: what the isrWriter
// does.
type simChange struct {
	metadata.ISRChange
	answered bool // the answer is under way
	outcome  metadata.ISROutcome
}

// proposeISR asks for the in-sync replicas that should be, if nothing else is asked for.
func (p *simProcess) proposeISR() {
	if !p.role.leads() || p.changing != nil {
		return
	}
	p.raise()
	if c, ok := p.role.propose(p.facts(), p.w.now); ok {
		p.changing = &simChange{ISRChange: c}
	}
}

// changeISR has Postgres decide, and then the leader hear of it. Now and then the answer is lost:
// the leader asks again, as long as it does not know.
func (p *simProcess) changeISR() {
	c := p.changing
	switch {
	case c == nil:
	case c.answered:
		p.changing = nil
		p.hearOfISR(c)
	default:
		var err error
		c.outcome, err = p.w.postgres.alterISR(p.id, p.epoch, c.ISRChange)
		c.answered = err == nil && p.w.dice.IntN(5) > 0
	}
}

func (p *simProcess) hearOfISR(c *simChange) {
	if c.outcome.Err == nil {
		p.learn(c.outcome.Partition)
	}
	refused := errors.Is(c.outcome.Err, kerr.IneligibleReplica)
	if raised, _, _ := p.role.applyISROutcome(p.facts(), c.ISRChange, c.outcome, refused, p.w.now); raised {
		p.raised()
	}
}
