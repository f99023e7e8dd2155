package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/textfmt"
	"varve/metadata"
	"varve/tiering"
)

// A tailReport says what has come from tail objects.
type tailReport struct {
	Recovered []offsetRange `json:"recovered,omitempty"`
	Gaps      []offsetRange `json:"gaps,omitempty"` // shipped, but behind a gap or damage
	Damaged   []string      `json:"damaged_objects,omitempty"`
	Topics    []topicChange `json:"topics,omitempty"`

	FewerReplicas []fewerReplicas `json:"fewer_replicas,omitempty"`

	lost []*tiering.ReplayTarget // see lostTargets
}

// An offsetRange is the offsets [From, To) of a partition.
type offsetRange struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"first_offset"`
	To        int64  `json:"end_offset"`
}

// A topicChange was made after the backup.
type topicChange struct {
	Topic  string `json:"topic"`
	Change string `json:"change"` // created, deleted, restored or altered
}

// fewerReplicas is a topic that comes back with a lower replication factor than it had. A restore knows only the
// brokers and assignments of the backup.
type fewerReplicas struct {
	Topic string `json:"topic"`
	Had   int    `json:"had"`
	Has   int    `json:"has"`
}

func (f fewerReplicas) String() string {
	return fmt.Sprintf("topic %q comes back with %s instead of %d, because the backup is older than its brokers or "+
		"its reassignment", f.Topic, textfmt.Count(f.Has, "replica"), f.Had)
}

// addShippedTopic says how the tails, which state s, have changed a topic. was and is may be nil.
func (report *Report) addShippedTopic(was, is *metadata.Topic, s *tiering.ReplayTopic) {
	add := func(name, change, sequel string) {
		report.Tails.Topics = append(report.Tails.Topics, topicChange{name, change})
		report.say("topic %q was %s after that, %s", name, change, sequel)
	}
	switch {
	case is == nil:
	case !is.IsVisible() && !metadata.IsHidden(s.Name):
		report.sayNameTaken(s.Name)
	case !is.IsVisible():
		if was == nil || was.IsVisible() {
			name := cmp.Or(s.VisibleName, cmp.Or(was, is).Name)
			add(name, "deleted", "and stays so: `varve topic restore "+name+"` undoes it, with --as if the name "+
				"is taken")
		}
	case was == nil:
		add(is.Name, "created", "and comes back with its settings")
		if is.Name != s.Name {
			report.addRenamed(s.Name, is.Name)
		}
	case was.Name != is.Name:
		add(is.Name, "restored", "and comes back")
	case len(was.Partitions) != len(is.Partitions) || !maps.Equal(was.Configs, is.Configs):
		add(is.Name, "altered", "and comes back with its new settings and partitions")
	}
	if is.IsVisible() && (was == nil || len(was.Partitions) < len(is.Partitions)) {
		report.LateTopics = append(report.LateTopics, is.Name)
	}
}

// addFewerReplicas warns if a topic has a lower replication factor than the tails state in s. topic may be nil.
func (report *Report) addFewerReplicas(topic *metadata.Topic, s *tiering.ReplayTopic) {
	if !topic.IsVisible() || len(topic.Partitions) == 0 {
		return
	}

	// Tails state the factor of the first partition.
	f := fewerReplicas{Topic: topic.Name, Had: int(s.ReplicationFactor), Has: topic.Partitions[0].ReplicationFactor()}
	if f.Has >= f.Had {
		return
	}

	report.Tails.FewerReplicas = append(report.Tails.FewerReplicas, f)
	report.say("%s", f)
	report.say("  when the brokers run, add replicas with `varve cluster partitions move %s -p PARTITION:BROKER,...`",
		f.Topic)
}

// addTails says which records tail objects have, and where these fail.
func (report *Report) addTails(targets []*tiering.ReplayTarget, damaged []string) {
	slices.SortFunc(targets, func(a, b *tiering.ReplayTarget) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.From, b.From))
	})
	r, offsets := &report.Tails, 0
	recovered := map[metadata.TopicPartition]bool{}
	for _, t := range targets {
		if t.From < t.End {
			r.Recovered = append(r.Recovered, offsetRange{t.Topic, t.Partition, t.From, t.End})
			offsets += int(t.End - t.From)
			recovered[t.TopicPartition] = true
		}
		if t.End < t.Shipped {
			r.Gaps = append(r.Gaps, offsetRange{t.Topic, t.Partition, t.End, t.Shipped})
		}
	}
	if offsets > 0 {
		report.say("tail objects bring back %s in %s", textfmt.Count(offsets, "record"),
			textfmt.Count(len(recovered), "partition"))
	}

	r.lost = lostTargets(targets)
	for _, t := range r.lost {
		report.addMissingKeys(t.MissingKeys)
	}

	r.Damaged = damaged
	for _, key := range damaged {
		report.say("%s", describeDamagedTail(key))
	}
	for _, gap := range r.Gaps {
		report.say("%s-%d: offsets %s are lost: a tail object or segment that leads to them is missing or damaged",
			gap.Topic, gap.Partition, textfmt.OffsetRange(gap.From, gap.To))
	}
}

func describeDamagedTail(key string) string {
	return fmt.Sprintf("the tail object %s is damaged or archived", key)
}

// err returns an error if records are lost, or may be, that a repair would bring back. A gap among the objects that
// were on their way is none.
func (r *tailReport) err() error {
	switch {
	case len(r.Damaged) > 0:
		return fmt.Errorf("the restore is complete, but %s: make it readable and restore again, or start the brokers "+
			"and go on without its records", describeDamagedTail(r.Damaged[0]))
	case len(r.lost) > 0:
		return fmt.Errorf("the restore is complete, but has given up %s", describeLoss(r.lost[0]))
	}
	return nil
}
