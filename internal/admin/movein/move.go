package movein

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	consequences "varve/internal/base/plan"
	"varve/internal/bucket/buckets"
	"varve/internal/client/aclprobe"
	"varve/internal/client/kafkasource"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// Options say what one run does.
type Options struct {
	Topics  []string       // by name
	Include *regexp.Regexp // nil and no Topics: all but Kafka's internal ones
	Exclude *regexp.Regexp // may be nil

	Settings map[string]string // of all topics, in the place of Kafka's
	Replicas int               // 0: as in Kafka, if there are enough brokers
	ACLs     bool              // whether they are copied

	DryRun  bool // only show what would be done
	Discard bool // give up the copies of the topics
	Finish  bool // make the topics after this pass

	Quiet         time.Duration // for how long no record may come to Kafka before topics are made
	RunningGroups bool          // make them although groups are still in use in Kafka

	Parallel int    // how many partitions are copied at a time, at least 1
	Scratch  string // directory in which the run keeps one of its own
}

// A Move is one run of varve migrate from-kafka.
type Move struct {
	Options
	Kafka  *kgo.Client
	Broker *config.Broker // the settings of Varve's brokers
	Store  *postgres.Store
	Bucket tiering.Bucket
	// Say shows a line, which may have any text of Kafka's users. Several goroutines call it.
	Say func(line string)
	// Approve gets what a real run removes, before its first change. An error ends the run. May be nil.
	Approve func(consequences.Plan) error

	owner       tiering.Owner // Varve's cluster
	mayCompress bool          // its feature level allows compressed segments
	mayFilter   bool          // and key filters
	source      kafkasource.Source
	progress    progress
	result      Result // only the goroutine of Run writes it
}

func (m *Move) say(format string, args ...any) { m.Say(fmt.Sprintf(format, args...)) }

// Run copies what Kafka has now, and does what else the options say. After any error, and after a
// kill, the next run goes on where this one was.
func (m *Move) Run(ctx context.Context) (err error) {
	m.source = kafkasource.Source{Client: m.Kafka}
	if m.Discard {
		return m.discard(ctx)
	}
	if m.owner, err = buckets.OwnerOf(ctx, m.Store); err != nil {
		return err
	}

	p, err := m.makePlan(ctx)
	if err != nil {
		return err
	}
	if err := aclprobe.SeesAll(ctx, m.Kafka); err != nil { // no error: a tenant may move only its own topics
		m.result.Incomplete = err.Error()
		m.say("warning: in Kafka, %v. What is hidden is neither copied nor checked", err)
	}
	if err := m.showPlan(ctx, p); err != nil {
		return err
	}
	m.notePlan(p)
	if m.DryRun {
		m.say("nothing was changed")
		return nil
	}

	if m.Finish {
		if err := m.approveACLs(p.access.Added); err != nil {
			return err
		}
	}

	if err := m.copyAll(ctx, p); err != nil {
		return fmt.Errorf("%w. What was copied stays; repeat the command to go on", err)
	}
	if m.Finish {
		return m.finish(ctx, p)
	}
	return m.advise(ctx, p)
}

// discard gives up the copies of the selected topics. It does not ask Kafka, which may have lost
// the topics by now.
func (m *Move) discard(ctx context.Context) error {
	all, err := m.Store.IncomingTopics(ctx)
	if err != nil {
		return err
	}

	selected := slices.DeleteFunc(all, func(t postgres.IncomingTopic) bool { return !m.selects(t.Name, false) })
	if len(selected) == 0 {
		return errors.New("there is no unfinished copy of such a topic")
	}
	if !m.DryRun {
		if err := m.approveDiscard(ctx, selected); err != nil {
			return err
		}
	}

	for _, t := range selected {
		if m.DryRun {
			m.say("the copy of topic %s would be given up", t.Name)
			m.result.Discarded = append(m.result.Discarded, t.Name)
			continue
		}
		if err := m.Store.GiveUpIncoming(ctx, t.ID); err != nil {
			return err
		}
		m.say("the copy of topic %s is given up: brokers remove it from the bucket", t.Name)
		m.result.Discarded = append(m.result.Discarded, t.Name)
	}
	return nil
}

// sleep waits for a time, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
