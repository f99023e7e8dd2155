package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// simHistory is what is done to a cluster. Each step has dice of its own, so that a history can be
// repeated with some of them left out.
type simHistory struct {
	seed  uint64
	setup simSetup
	steps []simStep
}

// simSetup is the cluster that a history begins with.
type simSetup struct {
	brokers, replicas, minISR int
	trouble                   simTrouble
	transactions              bool // some producers write transactions
	bucket                    bool // the topic replicates through it, at first
	strict                    bool // it always does, without a fallback
}

// actions are those that may happen in the cluster.
func (s simSetup) actions() []simAction {
	actions := simActions
	if s.transactions {
		actions = slices.Concat(actions, simTxnActions)
	}
	if s.bucket {
		actions = slices.Concat(actions, simBucketActions)
	}
	if s.trouble == machinesVanish {
		actions = slices.Concat(actions, simTakeoverActions)
	}
	return actions
}

// simTrouble is what may happen beside crashes, wrong fencings and messages that are late or lost.
// Of these there is one kind in a history: each is survived alone.
type simTrouble string

const (
	noTrouble      simTrouble = "no other trouble"
	postgresFails  simTrouble = "a Postgres that fails over"
	disksFail      simTrouble = "disks that are lost or forget"
	brokersCopied  simTrouble = "a copy of a running machine"
	leadersForced  simTrouble = "unclean elections"
	disksUnasked   simTrouble = "records that are acknowledged before they are on a disk (varve.durability=async)"
	machinesVanish simTrouble = "machines that vanish, takeovers, and a Postgres that forgets"
)

// simTroubles has twice what is worth more histories.
var simTroubles = []simTrouble{noTrouble, postgresFails, postgresFails, disksFail, disksFail, brokersCopied,
	disksUnasked, leadersForced}

// simStep does something to one host. seed decides what the action leaves open.
type simStep struct {
	action, host int
	seed         uint64
}

const simSteps = 300 // of one history

func (h simHistory) String() string {
	return fmt.Sprintf("%d brokers, %d replicas, min.insync.replicas %d, %s; %d steps", h.setup.brokers,
		h.setup.replicas, h.setup.minISR, h.setup.trouble, len(h.steps))
}

// newSimHistory makes up the history of a seed.
func newSimHistory(seed uint64, transactions, bucket bool) simHistory {
	r := rand.New(rand.NewPCG(seed, 0))
	brokers := 3 + r.IntN(2)
	h := simHistory{seed: seed, setup: simSetup{brokers: brokers, replicas: 1 + r.IntN(3), minISR: 1 + r.IntN(3),
		trouble: simTroubles[r.IntN(len(simTroubles))], transactions: transactions}}
	if h.setup.bucket = bucket; bucket {
		h.setup.transactions = r.IntN(3) == 0
		h.setup.replicas = max(h.setup.replicas, 1+r.IntN(3))
		h.setup.trouble = []simTrouble{noTrouble, noTrouble, disksFail, disksUnasked, machinesVanish,
			machinesVanish, machinesVanish}[r.IntN(7)]
	}
	if h.setup.trouble == machinesVanish {
		h.setup.replicas = []int{1, 1, 2, 3}[r.IntN(4)]
		h.setup.strict = r.IntN(2) == 0
	}
	if h.setup.trouble == brokersCopied {
		h.setup.replicas = 3
		h.setup.minISR = 2
	}
	for len(h.steps) < simSteps {
		phase := newSimPhase(r, brokers+1, h.setup.actions())
		for range 20 + r.IntN(80) {
			h.steps = append(h.steps, phase.step(r))
		}
	}
	return h
}

// simPhase is a part of a history that has more of some actions and less of others. Some hosts are
// cut off meanwhile: from the other brokers, or from Postgres.
type simPhase struct {
	upTo  []int // for each action on each host, the sum of its weight and of those before it
	hosts int
}

func newSimPhase(r *rand.Rand, hosts int, actions []simAction) simPhase {
	ph := simPhase{hosts: hosts}
	cut := make([]simLink, hosts)
	for i := range cut {
		cut[i] = []simLink{toBrokers, toPostgres, 0, 0, 0, 0, 0}[r.IntN(7)]
	}
	total := 0
	for _, a := range actions {
		often := []int{0, 1, 2, 2, 4}[r.IntN(5)]
		if a.weight >= 60 {
			often = max(often, 1)
		}
		for i := range hosts {
			if (a.needs == 0 || a.needs != cut[i]) && r.IntN(10) > 0 {
				total += a.weight * often
			}
			ph.upTo = append(ph.upTo, total)
		}
	}
	return ph
}

func (ph simPhase) step(r *rand.Rand) simStep {
	at, _ := slices.BinarySearch(ph.upTo, 1+r.IntN(ph.upTo[len(ph.upTo)-1]))
	return simStep{at / ph.hosts, at % ph.hosts, r.Uint64()}
}

// play does the steps, ends all faults, and returns the world, whose checker knows what went wrong.
func (h simHistory) play(telling bool) *simWorld {
	w := newSimWorld(h.setup, telling)
	actions := h.setup.actions()
	for _, s := range h.steps {
		w.source.Seed(s.seed, 0)
		w.now = w.now.Add(time.Duration(w.dice.IntN(400)) * time.Millisecond)
		actions[s.action].do(w, w.hosts[s.host])
		if w.checkBucket(); w.checker.wrong != "" {
			return w
		}
	}
	w.checker.judge(w.heal())
	return w
}
