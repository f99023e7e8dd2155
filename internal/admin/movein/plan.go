package movein

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/server"
)

// A plan is what one run has found in both clusters.
type plan struct {
	topics []*topic            // to be copied, by name
	moved  []metadata.TopicID  // that an earlier run has made
	acls   []metadata.ACL      // all of Kafka's
	access postgres.ACLImport  // those that Varve lacks
	groups *kafkasource.Groups // before the last pass; nil: this run need not know whether they commit
	listed time.Time           // just before Kafka was asked where the partitions end
}

// A topic is one of Kafka's, and what becomes of it.
type topic struct {
	from       *kafkasource.Topic
	name       string
	mark       mark
	partitions []*partition // by number
	replicas   int

	settings  map[string]string // that it gets in Varve
	effective *config.Topic     // what they come to
	notes     []string          // what the operator should know of them
	// compacted is true if Kafka compacts the topic. Then it keeps tombstones for that long.
	compacted      bool
	tombstonesKept time.Duration

	id       metadata.TopicID // in Varve; Nil: its copy has not begun
	caughtUp time.Time        // when the copy had caught up last, or began
}

// A partition is one of Kafka's, and the end of its copy.
type partition struct {
	*kafkasource.Partition
	last *metadata.RemoteSegment // nil: nothing is copied
}

// copied returns the first offset that is still to be copied.
func (p *partition) copied() int64 {
	if p.last == nil {
		return p.Start
	}
	return max(p.Start, p.last.EndOffset)
}

// A mark stands for one topic of one Kafka. The id of its copy ends with the mark, by which a later
// run knows the copy, also when that has become a topic. The rest of the id is random, because a
// topic may be deleted and moved again.
type mark [6]byte

// markOf returns the mark of a topic. Kafka has no topic ids before version 2.8.
func markOf(cluster, topic string, id [16]byte) mark {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %x", cluster, topic, id))
	return mark(sum[:])
}

func (k mark) newID() metadata.TopicID {
	id := uuid.New()
	copy(id[len(id)-len(k):], k[:])
	return id
}

func (k mark) isIn(id metadata.TopicID) bool { return bytes.HasSuffix(id[:], k[:]) }

// selects reports whether a topic is among those that the operator means. Kafka does not call all
// of its own topics internal: __remote_log_metadata is known by its name only.
func (o *Options) selects(name string, internal bool) bool {
	return !internal && o.matches(name) && (slices.Contains(o.Topics, name) || !strings.HasPrefix(name, "__"))
}

// matches reports whether the names and the expressions of the options take a topic in.
func (o *Options) matches(name string) bool {
	switch {
	case o.Exclude != nil && o.Exclude.MatchString(name):
		return false
	case slices.Contains(o.Topics, name):
		return true
	case o.Include != nil:
		return o.Include.MatchString(name)
	}
	return len(o.Topics) == 0
}

// makePlan reads both clusters. It fails for what would keep a topic from being made: that must not
// come out when the producers stand still.
func (m *Move) makePlan(ctx context.Context) (*plan, error) {
	selected, err := m.selectTopics(ctx)
	if err != nil {
		return nil, err
	}
	im, err := m.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	m.mayCompress = im.CheckLevel(feature.CompressedSegments) == nil
	m.mayFilter = im.CheckLevel(feature.KeyFilters) == nil

	imported, err := m.Store.ImportedTopics(ctx)
	if err != nil {
		return nil, err
	}

	p := &plan{}
	for _, t := range selected {
		switch there := im.ByName[t.name]; {
		case there == nil && imported[t.mark] && !slices.Contains(m.Topics, t.name):
			m.result.DeletedSince = append(m.result.DeletedSince, t.name)
		case there == nil:
			p.topics = append(p.topics, t)
		case t.mark.isIn(there.ID):
			if err := m.checkLeft(ctx, t, there); err != nil {
				return nil, err
			}
			p.moved = append(p.moved, there.ID)
		default:
			return nil, fmt.Errorf("another topic is called %s in Varve: delete it there, or leave it out with "+
				"--exclude", t.name)
		}
	}

	if err := m.fitTopics(ctx, im, p.topics); err != nil {
		return nil, err
	}
	if err := m.findCopies(ctx, p.topics); err != nil {
		return nil, err
	}
	if m.ACLs {
		if p.acls, err = m.source.ACLs(ctx); err != nil {
			return nil, fmt.Errorf("reading Kafka's ACLs: %w. --acls=false leaves them out", err)
		}
		if p.access, err = m.Store.PlanACLImport(ctx, p.acls); err != nil {
			return nil, err
		}
	}
	if m.Finish && !m.DryRun && !m.RunningGroups && len(p.topics) > 0 {
		if p.groups, err = m.source.Groups(ctx, sourcesOf(p.topics)); err != nil {
			return nil, err
		}
	}

	p.listed = time.Now()
	return p, m.updateBounds(ctx, p.topics)
}

// selectTopics returns the topics of Kafka that the operator means. It names those that are left
// out only because of how their names begin.
func (m *Move) selectTopics(ctx context.Context) ([]*topic, error) {
	selected, err := m.sourceTopics(ctx, nil, func(name string, internal bool) bool {
		selects := m.selects(name, internal)
		if !selects && !internal && m.matches(name) {
			m.result.LeftOut = append(m.result.LeftOut, name)
		}
		return selects
	})
	if err != nil {
		return nil, err
	}
	if slices.Sort(m.result.LeftOut); len(m.result.LeftOut) > 0 {
		m.say("left out, because Kafka's own topics begin with __, too: %s. To copy one, give its name as an argument",
			kafkasource.SomeOf(m.result.LeftOut))
	}

	for _, name := range m.Topics {
		found := slices.ContainsFunc(selected, func(t *topic) bool { return t.name == name })
		if !found && m.selects(name, false) {
			return nil, fmt.Errorf("topic %q is not in Kafka, is internal, or this user may not describe it", name)
		}
	}
	for _, t := range selected {
		if err := server.CheckTopicName(t.name); err != nil {
			return nil, fmt.Errorf("topic %q: %w", t.name, err)
		}
	}
	if len(selected) == 0 {
		return nil, errors.New("this user sees no such topic in Kafka")
	}
	return selected, nil
}

// fitTopics works out the settings and replicas that topics get, and checks that Varve takes them.
func (m *Move) fitTopics(ctx context.Context, im *metadata.Image, topics []*topic) error {
	described, err := m.source.Settings(ctx, sourcesOf(topics))
	if err != nil {
		return err
	}
	brokers := clusterconfig.Of(m.Broker, im)

	var trials []metadata.NewTopic
	for _, t := range topics {
		switch {
		case m.Replicas > 0:
			t.replicas = m.Replicas
		case t.replicas > len(im.Brokers):
			t.note("it has %d replicas in Kafka, and gets %d: Varve has no more brokers", t.replicas, len(im.Brokers))
			t.replicas = len(im.Brokers)
		}
		assignment, err := metadata.Place(im.Brokers, 0, 1, t.replicas, 0)
		if err != nil {
			return fmt.Errorf("topic %s cannot be made in Varve: %w", t.name, err)
		}
		if err := t.fitSettings(described[t.name], m.Settings, brokers); err != nil {
			return fmt.Errorf("topic %s: %w. Give another value with --set", t.name, err)
		}
		if err := im.CheckLevel(feature.SchemaValidation); err != nil && t.effective.Schemas.Enabled() {
			return fmt.Errorf("topic %s: schema validation: %w", t.name, err)
		}
		trials = append(trials, metadata.NewTopic{Name: t.name, Assignment: assignment, Configs: t.settings})
	}

	tried, err := m.Store.CreateTopics(ctx, trials, true)
	for i := range tried {
		if tried[i].Err != nil {
			return fmt.Errorf("topic %s cannot be made in Varve: %w", trials[i].Name, tried[i].Err)
		}
	}
	return err
}

// findCopies looks up what earlier runs have copied of topics.
func (m *Move) findCopies(ctx context.Context, topics []*topic) error {
	all, err := m.Store.IncomingTopics(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	byName := map[string][]postgres.IncomingTopic{}
	for _, copied := range all {
		byName[copied.Name] = append(byName[copied.Name], copied)
	}

	for _, t := range topics {
		copies := byName[t.name]
		i := slices.IndexFunc(copies, func(c postgres.IncomingTopic) bool { return t.mark.isIn(c.ID) })
		if i < 0 {
			if len(copies) > 0 {
				t.note("the earlier copy is of another Kafka, or of a topic that was deleted there: a new one begins")
			}
			continue
		}

		t.id = copies[i].ID
		t.caughtUp = now.Add(-copies[i].Age)
		if err := m.updateLast(ctx, t, t.partitions); err != nil {
			return err
		}
	}
	return nil
}

// updateLast looks up where the copies of some partitions of t end.
func (m *Move) updateLast(ctx context.Context, t *topic, partitions []*partition) error {
	var numbers []int32
	for _, p := range partitions {
		numbers = append(numbers, p.Number)
	}
	last, err := m.Store.LastSegments(ctx, t.id, numbers)
	if err != nil {
		return err
	}

	for _, p := range partitions {
		p.last = nil
	}
	for i := range last {
		t.partitions[last[i].TopicPartition.Partition].last = &last[i]
	}
	return nil
}

func (t *topic) note(format string, args ...any) {
	t.notes = append(t.notes, fmt.Sprintf(format, args...))
}

// behind returns how many offsets Kafka has that the copy lacks.
func (t *topic) behind() (offsets int64) {
	for _, p := range t.partitions {
		offsets += max(0, p.End-p.copied())
	}
	return offsets
}

// behind returns how many offsets Kafka has that the copies lack.
func (p *plan) behind() (offsets int64) {
	for _, t := range p.topics {
		offsets += t.behind()
	}
	return offsets
}
