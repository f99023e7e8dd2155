package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/metadata"
)

// Planning is the planner's input, and the repairs and drains that it cannot start.
type Planning struct {
	planner.Input
	Blocked []planner.Blocked
}

// WithoutBalancing returns in for repairs and drains alone, which are much cheaper to plan.
func WithoutBalancing(in planner.Input) planner.Input {
	if in.Mode == planner.Full {
		in.Mode = planner.Repair
	}
	return in
}

// addMoves adds the running and the blocked moves to a report that has its brokers.
func (r *Report) addMoves(s State) {
	in := planner.Input{Image: s.Image}
	if p := s.Planning; p != nil {
		in.Loads, r.Balance = p.Loads, p.Mode
		r.Blocked = GroupBlocked(s.Image, p.Blocked, s.MayDescribe)
		for _, e := range p.Blocked {
			i := slices.IndexFunc(r.Brokers, func(b BrokerStatus) bool { return b.ID == e.Broker })
			if i >= 0 && e.Reason == planner.DeadBroker && e.Remaining > 0 {
				r.Brokers[i].ReplacedInMs = new(e.Remaining.Milliseconds())
			}
		}
	}
	if s.Image.Version >= 0 { // else it is a client's view, which lacks the reasons
		r.Moves = RunningMoves(in)
	}
}

// Notes says whether b is draining, is cordoned or will be replaced; empty: none of these.
func (b BrokerStatus) Notes() string {
	var notes []string
	if b.Draining && b.Replicas == 0 {
		notes = append(notes, "drained")
	} else if b.Draining {
		notes = append(notes, "draining")
	}
	if b.Cordoned {
		notes = append(notes, "cordoned")
	}
	if b.ReplacedInMs != nil {
		notes = append(notes, "replaced in "+minutesText(time.Duration(*b.ReplacedInMs)*time.Millisecond))
	}
	return strings.Join(notes, ", ")
}

// FullState is State with the Notes.
func (b BrokerStatus) FullState() string { return strings.TrimSuffix(b.State+", "+b.Notes(), ", ") }

// checkBalance never fails: replicas that are missing fail their own check.
func (r *Report) checkBalance(s State) Check {
	c := Check{Name: "balance"}
	state := OK
	if r.Balance == planner.Off {
		state = Off
	}
	if s.Planning == nil {
		c.add(Unknown, "%s", cmp.Or(s.factsUnknown, notRead))
	} else {
		c.add(state, "varve.balance is %s, %s running", r.Balance, textfmt.Count(len(r.Moves), "move"))
	}
	for _, b := range r.Brokers {
		if notes := b.Notes(); notes != "" {
			c.add(state, "broker %d is %s", b.ID, notes)
		}
	}
	if f := s.Facts[r.Controller]; f != nil && f.StalledMoves > 0 {
		c.add(Warning, "%s without progress: see varve cluster partitions move-status",
			textfmt.Count(f.StalledMoves, "move"))
	}
	if astray := outsideLeaderRack(s.Image); s.Planning != nil && r.Balance != planner.Full && len(astray) > 0 {
		c.add(Warning, "partitions move to their %s only with varve.balance=full: %s", config.LeaderRack,
			s.nameTopics(astray))
	}
	if slices.ContainsFunc(r.Blocked, func(b Blocked) bool { return !b.Waiting }) {
		c.add(Warning, "some moves are blocked")
	}
	return c
}

// outsideLeaderRack returns the topics with a preferred leader outside their varve.leader.rack.
func outsideLeaderRack(im *metadata.Image) (topics []metadata.TopicID) {
	for id, t := range im.Topics {
		rack := t.Configs[config.LeaderRack]
		isOutside := func(p *metadata.Partition) bool {
			b := im.Brokers[p.Replicas[0]]
			return b != nil && b.Rack != rack
		}
		if rack != "" && t.IsVisible() && slices.ContainsFunc(t.Partitions, isOutside) {
			topics = append(topics, id)
		}
	}
	return topics
}
