package planner

// slots counts the replicas that a broker sends or receives.
type slots struct {
	all, urgent int
	// stalled moves take no slot, so that they block no others. To keep them bounded, a broker is jammed
	// once twice Input.MaxMoves have stalled on their way to it, and gets no more.
	stalled int
	jammed  bool
}

// isUrgent reports whether a move restores a lost copy. Other moves do not keep it waiting.
func isUrgent(r Reason) bool { return r == DeadBroker || r == FailedDisk }

func (s *slots) take(r Reason) {
	s.all++
	if isUrgent(r) {
		s.urgent++
	}
}

// countRunning gives the running moves their slots.
func (c *cluster) countRunning() {
	for _, p := range c.partitions {
		if p.state.MoveReason == "" || p.leader == nil {
			continue
		}
		for _, id := range p.state.CatchingUp() {
			if b := c.byID[id]; !b.live || p.failedOn(b) {
				continue // it copies nothing, and its replacement needs the slot
			}
			to := &c.byID[id].slots
			if c.Stalled[p.state.TopicPartition] {
				to.stalled++
				to.jammed = c.MaxMoves > 0 && to.stalled >= 2*c.MaxMoves
				continue
			}
			to.take(p.state.MoveReason)
			p.leader.slots.take(p.state.MoveReason)
		}
	}
}

// hasSlot reports whether b can send or receive one more replica now.
func (c *cluster) hasSlot(b *broker, r Reason) bool {
	return c.MaxMoves == 0 || b.slots.all < c.MaxMoves || isUrgent(r) && b.slots.urgent < c.MaxMoves
}

// start moves a replica of p, or returns false if that has to wait for a slot. Waiting is better than
// the second-best broker, from which the replica would have to move again.
func (c *cluster) start(p *partition, from, to *broker, r Reason) bool {
	if !c.hasSlot(to, r) || !c.hasSlot(p.leader, r) {
		c.deferred = true
		return false
	}
	c.exchange(p, from, to, r)
	return true
}
