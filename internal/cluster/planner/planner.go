// Package planner decides which replicas move where. It is pure: the same Input gives the same
// Result, and no function changes its arguments. Package balancer gathers the Input and applies the
// moves. docs/internals/design/0012-balancing.md has the invariants, and why planning ends.
package planner

import (
	"cmp"
	"time"

	"varve/metadata"
)

// Mode is a value of varve.balance.
type Mode string

// The modes. Each includes the one before.
const (
	Off    Mode = "off"    // only drains
	Repair Mode = "repair" // dead brokers, failed and full disks, rack spread
	Full   Mode = "full"   // replicas, leaders, traffic
)

// ModeOf returns the mode in force. setting is varve.balance, empty if it is not set.
func ModeOf(im *metadata.Image, setting string) Mode {
	return Mode(cmp.Or(setting, im.DefaultBalance()))
}

// Reason is why a partition moves. It is stored in metadata.Partition.MoveReason.
type Reason = string

// The reasons, most urgent first.
const (
	TargetLost Reason = "target-lost" // the broker to which a replica was moving died, or drains
	DeadBroker Reason = "dead-broker"
	FailedDisk Reason = "failed-disk"
	Drain      Reason = "drain"
	RackSpread Reason = "rack-spread"
	FullDisk   Reason = "full-disk"
	Replicas   Reason = "replica-balance"
	Leaders    Reason = "leader-balance"
	Traffic    Reason = "traffic-balance"
)

// Reasons lists all reasons, most urgent first.
func Reasons() []Reason {
	return []Reason{TargetLost, DeadBroker, FailedDisk, Drain, RackSpread, FullDisk, Replicas, Leaders, Traffic}
}

// Move is one change of a partition's replicas.
type Move = metadata.Move

// Input is all that a plan depends on. Its maps may be nil.
type Input struct {
	Image        *metadata.Image
	Mode         Mode
	ReplaceAfter time.Duration // varve.replace.after.ms
	MaxMoves     int           // varve.balance.max.moves; 0: no limit
	Loads        map[metadata.BrokerID]metadata.BrokerLoad
	Absences     map[metadata.BrokerID]metadata.Absence // from Observe
	// ReplaceAfterSet and MaxMovesSet are true if a user has chosen these values. The defaults give way
	// to automatic ids, and to partitions below min.insync.replicas.
	ReplaceAfterSet, MaxMovesSet bool
	// MinISR returns min.insync.replicas of a topic with these overrides; nil: 1.
	MinISR func(overrides map[string]string) int
	// Held has the topics that a client has placed, and for how much longer they are not balanced.
	Held map[metadata.TopicID]time.Duration
	// Stalled has the partitions whose moves make no progress.
	Stalled map[metadata.TopicPartition]bool

	// The rest is what the controller remembers of earlier rounds. Others leave it empty.

	// Settling is true if brokers have just come or gone, so that more may follow.
	Settling bool
	// DisksSettling is true while Loads may not show the space that moves have freed.
	DisksSettling bool
	// Hot has the brokers that have been in Result.Hot for HotAfter.
	Hot map[metadata.BrokerID]bool
}

// Result is one round of a plan.
type Result struct {
	// Moves can all start now. They are ordered by urgency, and name no partition twice.
	Moves []Move
	// Blocked omits what only waits for its turn under Input.MaxMoves.
	Blocked []Blocked
	// Hot has the brokers with much more traffic than the average.
	Hot []metadata.BrokerID
}

// Blocked is something that waits or cannot be done.
type Blocked struct {
	// TopicPartition is zero if no topic is concerned. Its Partition is -1 for a whole topic.
	metadata.TopicPartition
	Broker metadata.BrokerID // NoBroker if none is concerned
	Reason Reason            // of the moves that do not happen; empty: of all
	// Waits is true if it may pass by itself, and false if it needs an operator.
	Waits bool
	// Remaining is how much longer it waits; 0: unknown.
	Remaining time.Duration
	// Why gives cause and remedy, for people. It names no topic.
	Why string
}

// Plan returns the moves to start now. Running moves count as finished, so planning again before
// they finish repeats none.
func Plan(in Input) Result {
	c := newCluster(in)
	if doubt := c.inDoubt(); doubt.Why != "" {
		return Result{Blocked: []Blocked{doubt}}
	}
	c.addLoads()
	c.countRunning()
	c.restoreMinISR()
	if why := c.mostlyAbsent(); why != "" {
		c.block(Blocked{Broker: metadata.NoBroker, Waits: true, Why: why})
		return c.finish()
	}
	c.explainWaits()
	c.explainMissingRacks()
	c.repair()

	// A goal starts only when those before it have started all their moves. Otherwise it would even out
	// what they are about to change.
	stable := !in.Settling && !c.awaitsBroker()
	for _, goal := range []struct {
		enabled bool
		plan    func()
	}{
		{in.Mode != Off && stable, c.spreadRacks},
		{in.Mode != Off && !in.Settling && !in.DisksSettling, c.relieveDisks},
		{in.Mode == Full && stable, c.enterLeaderRacks},
		{in.Mode == Full && stable, c.balanceReplicas},
		{in.Mode == Full && stable, c.balanceLeaders},
		{in.Mode == Full && stable, c.balanceTraffic},
	} {
		if goal.enabled && !c.deferred {
			goal.plan()
		}
	}
	return c.finish()
}

// finish returns the result, with the changes of this round as moves.
func (c *cluster) finish() Result {
	for _, p := range c.changed {
		if m, ok := p.move(); ok {
			c.result.Moves = append(c.result.Moves, m)
		}
	}
	return c.result
}
