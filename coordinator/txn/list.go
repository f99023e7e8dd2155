package txn

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// States are those that tools may ask for, by Kafka's names. Varve's transactions are never in the
// last two.
var States = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead",
	"PrepareEpochFence"}

// A Description is what tools are told of a transactional id.
type Description struct {
	ID       string
	State    string
	Producer metadata.Producer
	Timeout  time.Duration
	// Began is when the running transaction began; zero: none runs. If its coordinator has changed
	// in its first second, Began may be the time of the takeover.
	Began time.Time
	// Partitions are those that will get a marker of the running transaction or an earlier one.
	Partitions []metadata.TopicPartition

	// ifOpen replaces this description if the producer turns out to have a transaction open. It is
	// nil if the coordinator knows whether one runs.
	ifOpen *Description
}

// Describe returns what is known of each transactional id, in the order of ids. An id that is not
// known has TRANSACTIONAL_ID_NOT_FOUND as its refusal. All ids share one round of questions to the
// leaders, so a silent leader delays the call only once.
func (c *Coordinator) Describe(ctx context.Context, ids ...string) (all []Description, refusals []*kerr.Error) {
	all = make([]Description, len(ids))
	refusals = make([]*kerr.Error, len(ids))
	for i, id := range ids {
		all[i], refusals[i] = c.askMachine(ctx, id)
	}
	return c.clearDoubts(ctx, all), refusals
}

// askMachine returns what the machine of a transactional id knows by itself.
func (c *Coordinator) askMachine(ctx context.Context, id string) (Description, *kerr.Error) {
	found, err := coordinator.Read(ctx, c.shell, coordinator.ShardOf(id),
		func(machines map[string]*transaction) *Description {
			t := machines[id]
			if t == nil || !t.stored {
				return nil
			}
			d := c.describe(t)
			return &d
		})

	switch {
	case err != nil:
		return Description{}, err
	case found == nil:
		return Description{}, kerr.TransactionalIDNotFound
	}
	return *found, nil
}

// A Filter selects transactional ids. An empty set selects all.
type Filter struct {
	States      map[string]bool
	ProducerIDs map[int64]bool
	RunningFor  time.Duration // only transactions that run for longer; negative: all

	// Wants returns true for the ids that the caller may see, and asks for. It may be slow. nil:
	// all.
	Wants func(id string) bool
}

// List returns the transactional ids that this broker coordinates, sorted by id. It fails with
// COORDINATOR_LOAD_IN_PROGRESS while it does not know them all.
func (c *Coordinator) List(ctx context.Context, f Filter) ([]Description, *kerr.Error) {
	now := c.shell.Clock().Now()
	all, err := coordinator.ReadAll(ctx, c.shell, func(machines map[string]*transaction) []Description {
		var found []Description
		for _, t := range machines {
			d := c.describe(t)
			if t.stored && (f.selects(d, now) || d.ifOpen != nil && f.selects(*d.ifOpen, now)) {
				found = append(found, d)
			}
		}
		return found
	})
	if err != nil {
		return nil, err
	}

	// Doubts cost questions to leaders and to Postgres. A client must not cause those for ids that
	// it may not see.
	if f.Wants != nil {
		all = slices.DeleteFunc(all, func(d Description) bool { return !f.Wants(d.ID) })
	}

	all = slices.DeleteFunc(c.clearDoubts(ctx, all), func(d Description) bool { return !f.selects(d, now) })
	slices.SortFunc(all, func(a, b Description) int { return cmp.Compare(a.ID, b.ID) })
	return all, nil
}

func (f Filter) selects(d Description, now time.Time) bool {
	switch {
	case len(f.States) > 0 && !f.States[d.State]:
		return false
	case len(f.ProducerIDs) > 0 && !f.ProducerIDs[d.Producer.ID]:
		return false
	case f.RunningFor >= 0 && (d.Began.IsZero() || now.Sub(d.Began) <= f.RunningFor):
		return false
	}
	return true
}

func (c *Coordinator) describe(t *transaction) Description {
	d := Description{ID: t.row.ID, State: t.State(), Producer: t.row.Producer, Timeout: t.row.Timeout}

	// Tools take an open transaction for a hanging one in each partition that is not named here.
	// So they hear of all participants that a decision would send its marker to.
	running := d
	running.State = "Ongoing"
	running.Began = t.startTime
	running.Partitions = t.awaitingMarkers(t.abortDecision().Left)
	if t.ongoing() {
		return running
	}

	d.Partitions = t.awaitingMarkers(nil)
	if t.mayRun() {
		d.ifOpen = &running
	}
	return d
}

// awaitingMarkers returns the given partitions and those that lack the marker of a decision, in
// order and each once.
func (t *transaction) awaitingMarkers(partitions []metadata.TopicPartition) []metadata.TopicPartition {
	for _, decision := range t.undelivered {
		partitions = append(partitions, decision.Left...)
	}

	slices.SortFunc(partitions, func(a, b metadata.TopicPartition) int {
		return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return slices.Compact(partitions)
}
