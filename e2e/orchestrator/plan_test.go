//go:build e2e

package orchestrator

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	replicas    = 3
	maxBrokers  = 5
	gracePeriod = 60 * time.Second // of the chart, the unit and the compose file
)

type action string

const (
	idle    action = "leave alone"
	replace action = "replace at once" // stop n brokers, then start as many
	roll    action = "replace in turn" // the same one by one, paced only by /readyz
	surge   action = "start first, then stop"
	scale   action = "scale to"
	kill    action = "kill and replace" // once all replicas are in sync

	// These are for ephemeral clusters, and wait for nothing.
	crash  action = "kill, wipe and replace"
	vanish action = "kill and wipe"
	pause  action = "pause"
	cutOff action = "cut off from Postgres"
)

type fault string

const (
	fullDisks     fault = "full disks"
	bucketStall   fault = "stalled bucket"
	postgresStall fault = "stalled Postgres"
)

// A preparation precedes a step of an ephemeral sequence, and ends before its fault begins.
type preparation string

const (
	alterSettings  preparation = "settings are changed"
	bucketRefuses  preparation = "the bucket refuses one broker"
	bucketIsSilent preparation = "the bucket is silent to one broker"
)

// preparations take turns, so that any four steps have a cut and a change of settings. Empty: none.
var preparations = []preparation{"", bucketRefuses, alterSettings, "", "", bucketIsSilent, alterSettings, ""}

// A step is an action, perhaps during a fault.
type step struct {
	preparation preparation // empty: none

	action action
	n      int
	// order has all machines. The step takes the first that fit, since exit statuses influence which ones run.
	order []int
	// hasty steps do not wait for the load to commit before the next step.
	hasty bool

	fault    fault // empty: none
	duration time.Duration
	// absence is how long a pause or a cut lasts. Spare machines start meanwhile.
	absence time.Duration
}

func (s step) String() string {
	text := fmt.Sprintf("%s %d of %v", s.action, s.n, s.order)
	if s.absence > 0 {
		text += fmt.Sprintf(" for %v", s.absence)
	}
	if s.fault != "" {
		text += fmt.Sprintf(", with %s for %v", s.fault, s.duration)
	}
	if s.preparation != "" {
		text += fmt.Sprintf(", after %s", s.preparation)
	}
	return text
}

// A plan is everything that a seed decides.
type plan struct {
	seed    uint64
	autoIDs bool              // the brokers have no node.id
	configs map[string]string // of the topics
	steps   []step

	// ephemeral says that all topics replicate through the bucket without a fallback. No disk is ever kept then.
	ephemeral bool
	replicas  int // of the topics
}

func (p plan) name() string {
	if p.ephemeral {
		return fmt.Sprintf("ephemeral-%d", p.seed)
	}
	return fmt.Sprintf("seed-%d", p.seed)
}

func (p plan) String() string {
	return fmt.Sprintf("%s, node.id set: %t, replicas: %d, topic configs: %v", p.name(), !p.autoIDs, p.replicas,
		p.configs)
}

// draw returns the plan of a seed. One with fewer steps is a prefix of it.
func draw(seed uint64, steps int) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	p := plan{seed: seed, autoIDs: seed%2 == 0, configs: map[string]string{}, replicas: replicas}
	if random.IntN(2) == 0 {
		p.configs["min.insync.replicas"] = "2"
	}
	if random.IntN(2) == 0 {
		p.configs["segment.ms"] = "5000" // by default, no sequence lasts long enough to roll a segment
	}

	size := replicas
	for range steps {
		s := drawStep(random, size)
		if s.action == scale {
			size = s.n
		}
		p.steps = append(p.steps, s)
	}
	return p
}

// drawEphemeral is draw for machines that may vanish at any time.
func drawEphemeral(seed uint64, steps int) plan {
	p := draw(seed, 0)
	random := rand.New(rand.NewPCG(seed, 1))
	p.ephemeral = true
	p.replicas = pick(random, 1, 1, 1, replicas)
	p.configs["varve.replication.fallback"] = "none"

	for i := range uint64(steps) {
		s := drawStep(random, replicas)
		s.preparation = preparations[(seed+i)%uint64(len(preparations))]
		if random.IntN(5) > 0 {
			s.action = pick(random, crash, crash, vanish, pause, cutOff)
			s.n = pick(random, 1, 1, 2, maxBrokers)
		}
		if s.action == pause || s.action == cutOff {
			// Below a broker's session, about as long as a takeover needs, and longer.
			s.absence = time.Duration(pick(random, 3, 12, 20)) * time.Second
		}
		if s.action == kill {
			s.action = crash
		}
		p.steps = append(p.steps, s)
	}
	return p
}

// drawStep returns a step for a cluster of size brokers.
func drawStep(random *rand.Rand, size int) step {
	s := step{action: pick(random, idle, replace, replace, replace, roll, surge, scale, scale, scale, kill, kill),
		hasty: random.IntN(4) == 0}
	for _, i := range random.Perm(maxBrokers) {
		s.order = append(s.order, i+1)
	}
	if size == 0 || s.action == kill && size < replicas || s.action == surge && size == maxBrokers {
		s.action = scale
	}

	switch s.action {
	case kill:
		s.n = 1
		return s // a fault could take a replica out of sync
	case scale:
		for s.n = size; s.n == size; {
			s.n = pick(random, 0, 0, 1, 2, 3, 4, 5)
		}
	default:
		s.n = pick(random, size, 1+random.IntN(size), 1+random.IntN(size))
	}

	if s.action == idle || random.IntN(3) == 0 {
		s.fault = pick(random, fullDisks, bucketStall, postgresStall)
		// Below a broker's session, above it, and above the shutdown timeout.
		s.duration = time.Duration(pick(random, 3, 3, 6, 12, 12, 55)) * time.Second
	}
	return s
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }
