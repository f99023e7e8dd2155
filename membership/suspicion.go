package membership

import (
	"context"
	"sync"
	"time"

	"varve/metadata"
)

const (
	probePause   = 30 * time.Millisecond // between the two probes of a suspect
	probeTimeout = 500 * time.Millisecond
	// unheardMargin is how late a heartbeat of a silent broker must be.
	unheardMargin = 750 * time.Millisecond
	// openCasePause is the pause before a broker is investigated again that does not answer, but
	// has sent a heartbeat lately.
	openCasePause = 250 * time.Millisecond
	// pardonTime is how long a broker that was fenced for a suspicion, and came back, is left alone
	// by the one that had it fenced: otherwise it would come and go.
	pardonTime = time.Minute
	// maxWitnesses are how many other brokers are asked whether anybody can be reached.
	maxWitnesses = 3
	// maxSuspicions is how many may wait to be looked into. A suspicion is repeated as long as
	// there is reason for it.
	maxSuspicions = 64
)

// Vital is what a probe found.
type Vital int8

const (
	// Alive: the broker answers.
	Alive Vital = iota
	// Dead for certain: the broker's host refused a connection.
	Dead
	// Silent: the broker did not answer in time. It is taken for dead if its heartbeats fail to
	// come as well: its process is stopped, or its host is gone.
	Silent
)

// suspicions is the part of a Node that looks into the suspected deaths of other brokers, one at a
// time.
type suspicions struct {
	node   *Node
	queue  chan metadata.BrokerID
	queued sync.Map // the brokers in the queue, each once: fetchers report a silent one again and again

	// Owned by run.
	open   map[metadata.BrokerID]time.Time // until when each case is open: perhaps nobody repeats the suspicion
	fenced map[metadata.BrokerID]fencing   // the last one of each broker that this node brought about
}

// fencing is when a broker was fenced for a suspicion, and in which epoch.
type fencing struct {
	epoch metadata.BrokerEpoch
	at    time.Time
}

func newSuspicions(n *Node) *suspicions {
	return &suspicions{
		node:   n,
		queue:  make(chan metadata.BrokerID, maxSuspicions),
		open:   map[metadata.BrokerID]time.Time{},
		fenced: map[metadata.BrokerID]fencing{},
	}
}

// Suspect says that broker id refused or reset a connection, or does not answer. If probes confirm
// that it is dead, this node fences it, before its session runs out. Suspect does not block, and
// may be called from anywhere, at any time and often.
func (n *Node) Suspect(id metadata.BrokerID) {
	if n.cfg.Probe == nil || id == n.cfg.Registration.ID || !n.cfg.Publisher.Image().Missed(id) {
		return
	}

	s := n.suspicions
	if _, waits := s.queued.LoadOrStore(id, true); waits {
		return
	}

	select {
	case s.queue <- id:
	default:
		s.queued.Delete(id)
	}
}

// run investigates suspected brokers until ctx ends.
func (s *suspicions) run(ctx context.Context) {
	var again <-chan time.Time // nil: no case is open
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-s.queue:
			s.queued.Delete(id)
			if s.investigate(ctx, id) {
				s.keepOpen(id)
			}
		case <-again:
			again = nil
			s.reviewOpen(ctx)
		}

		if len(s.open) > 0 && again == nil {
			again = time.After(openCasePause)
		}
	}
}

// keepOpen has broker id investigated again until its heartbeats must have failed to come.
func (s *suspicions) keepOpen(id metadata.BrokerID) {
	s.open[id] = time.Now().Add(2 * s.unheardTime())
}

// reviewOpen investigates the brokers again whose cases are open, and closes cases.
func (s *suspicions) reviewOpen(ctx context.Context) {
	outage := s.node.cfg.Publisher.outage
	for id, until := range s.open {
		// Nobody can be fenced during an outage, and the broker may live again after it.
		if outage.lasts() {
			s.keepOpen(id)
			continue
		}

		// An outage may also begin during the investigation.
		if !s.investigate(ctx, id) || time.Now().After(until) && !outage.lasts() {
			delete(s.open, id)
		}
	}
}

// unheardTime returns for how long the heartbeats of a silent broker must have failed to come.
func (s *suspicions) unheardTime() time.Duration { return s.node.cfg.HeartbeatInterval + unheardMargin }

// investigate probes a suspected broker, and has it fenced if it is dead. It returns true if the
// case stays open: the broker does not answer, but that proves nothing yet, or the store cannot be
// reached.
func (s *suspicions) investigate(ctx context.Context, id metadata.BrokerID) (open bool) {
	n := s.node
	im := n.cfg.Publisher.Image()
	if !im.Missed(id) {
		return false
	}
	suspect := im.Brokers[id]

	// If this node had the same registration fenced before, the broker was alive, and came back. It
	// is left alone for a while. After that, a refused connection proves no more than silence.
	last := s.fenced[id]
	fencedWrongly := last.epoch == suspect.Epoch
	if fencedWrongly && time.Since(last.at) < pardonTime {
		return false
	}

	// Two probes are more certain than one. Other brokers are asked meanwhile: if none of them
	// answers either, it may be this broker's own network that refuses.
	first := s.probe(ctx, suspect)
	if first == Alive {
		return false
	}
	pause := time.After(probePause)
	cutOff := s.cutOff(ctx, im, id)
	<-pause
	second := s.probe(ctx, suspect)
	if second == Alive || ctx.Err() != nil {
		return false
	}

	// Only a refused connection is proof enough. In all other cases the suspect's heartbeats must
	// have failed to come as well. That says nothing if this broker's own were not answered either.
	x := metadata.Suspicion{By: n.cfg.Registration.ID, ByEpoch: n.Epoch(), Suspect: id, Epoch: suspect.Epoch}
	if first == Silent || second == Silent || cutOff || fencedWrongly {
		x.Unheard = s.unheardTime()
		if !n.pulse.Load().steady(x.Unheard) {
			return true
		}
	}
	return s.fence(ctx, x, suspect)
}

// fence has a dead broker fenced. It returns true if the case stays open.
func (s *suspicions) fence(ctx context.Context, x metadata.Suspicion, suspect *metadata.Broker) (open bool) {
	n := s.node
	began := time.Now()
	fenced, err := n.cfg.Registry.FenceSuspect(ctx, x)
	n.observe(ctx, err)

	if fenced {
		s.fenced[x.Suspect] = fencing{epoch: x.Epoch, at: time.Now()}
		n.metrics.suspects.Inc()
		reason := "its host refuses connections"
		if x.Unheard > 0 {
			reason = "it is silent, and sends no heartbeats"
		}
		n.cfg.Logger.Warn("fenced a broker that does not answer", "broker", x.Suspect, "broker_epoch", x.Epoch,
			"host", suspect.Host, "port", suspect.Port, "reason", reason,
			"took", time.Since(began).Round(time.Millisecond), "hint", "others lead its partitions; start it again")
		return false
	}

	if err != nil && !unavailable(err) && ctx.Err() == nil {
		n.cfg.Logger.Error("fencing a broker that does not answer failed", "broker", x.Suspect, "error", err,
			"hint", "nothing to do: it is fenced when its session ends")
	}

	// A broker that is only silent may have been heard of just now. Its case stays open
	// until its heartbeats must have failed to come.
	return x.Unheard > 0 || unavailable(err)
}

// probe finds out how a broker is.
func (s *suspicions) probe(ctx context.Context, b *metadata.Broker) Vital {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return s.node.cfg.Probe(ctx, b)
}

// cutOff returns true if some other brokers are asked, besides the suspect, and none of them
// answers either. It returns false if there are no others.
func (s *suspicions) cutOff(ctx context.Context, im *metadata.Image, suspect metadata.BrokerID) bool {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	answers := make(chan Vital, maxWitnesses)
	asked := 0
	for id, b := range im.Brokers {
		if id != suspect && id != s.node.cfg.Registration.ID && im.Live(id) && asked < maxWitnesses {
			asked++
			asking.Go(func() { answers <- s.probe(ctx, b) })
		}
	}

	for range asked {
		if <-answers == Alive {
			return false
		}
	}
	return asked > 0
}
