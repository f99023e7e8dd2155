package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/manifest"
	"varve/internal/store/postgres"
	"varve/metadata"
)

const (
	// maxOverdue is for how long compaction may wait without a warning, also of the alert VarveCompactionOverdue.
	maxOverdue = 5 * time.Minute
	// maxShownCauses is how many causes of overdue compaction a check names.
	maxShownCauses = 5
)

// Compaction says where the compacted topics are compacted, and which partitions are overdue.
type Compaction struct {
	InBucket, OnDisk map[metadata.TopicID]bool
	Overdue          []manifest.OverdueCompaction // of the topics InBucket
	OverdueKnown     bool
}

// CompactionOf returns what im tells. cfg is a broker's static configuration. A command that has only the URL of
// Postgres does not know whether there is a bucket, and takes it that there is.
func CompactionOf(im *metadata.Image, cfg *config.Broker, knowsBucket bool) *Compaction {
	cfg = clusterconfig.Of(cfg, im)
	c := &Compaction{InBucket: map[metadata.TopicID]bool{}, OnDisk: map[metadata.TopicID]bool{}}
	resolved := map[[3]string]*config.Topic{} // there may be thousands of topics
	for _, t := range im.Topics {
		enable := t.Configs["remote.storage.enable"]
		key := [...]string{enable, t.Configs["remote.log.copy.disable"], t.Configs["cleanup.policy"]}
		if resolved[key] == nil {
			resolved[key] = cfg.Topic(t.Configs)
		}

		settings := resolved[key]
		isTiered := settings.RemoteStorage ||
			!knowsBucket && enable != "false" && cfg.TierCompacted && im.FeatureLevel() >= feature.BucketCompaction
		switch {
		case !settings.CleanupCompact || !t.IsVisible() || t.IsInternal():
		case isTiered && !settings.RemoteCopyDisabled:
			c.InBucket[t.ID] = true
		default:
			c.OnDisk[t.ID] = true
		}
	}
	return c
}

// WithOverdue returns c with what Postgres has of the topics that are compacted in the bucket.
func (c Compaction) WithOverdue(ctx context.Context, store *postgres.Store) (*Compaction, error) {
	if len(c.InBucket) > 0 {
		all, err := store.OverdueCompactions(ctx, maxOverdue)
		if err != nil {
			return nil, err
		}
		c.Overdue = slices.DeleteFunc(all, func(o manifest.OverdueCompaction) bool { return !c.InBucket[o.TopicID] })
	}
	c.OverdueKnown = true
	return &c, nil
}

// checkCompaction returns no check unless topics are compacted in the bucket. It never fails: one topic's settings must
// not hold up an upgrade of the cluster.
func (r *Report) checkCompaction(s State) []Check {
	if s.Compaction == nil || len(s.Compaction.InBucket) == 0 {
		return nil
	}
	c := Check{Name: "compaction"}
	if !s.Compaction.OverdueKnown {
		c.add(Unknown, notRead)
	}
	s.addOverdue(&c)
	if r.Leaderless > 0 {
		c.add(Unknown, "nobody reports %s without a leader", textfmt.Count(r.Leaderless, "partition"))
	}
	return []Check{c.orElse(OK, "not overdue in %s", textfmt.Count(len(s.Compaction.InBucket), "topic"))}
}

// addOverdue adds the overdue partitions by their causes. These may name topics, so ACLs hide them, too.
func (s State) addOverdue(c *Check) {
	var oldest []manifest.OverdueCompaction // of each cause
	names := map[string][]string{}
	unnamed := 0
	for _, o := range s.Compaction.Overdue {
		t := s.Image.Topics[o.TopicID]
		isNew := names[o.WaitsFor] == nil
		if t == nil || s.MayDescribe != nil && !s.MayDescribe(t.Name) || isNew && len(oldest) == maxShownCauses {
			unnamed++
			continue
		}
		if isNew {
			oldest = append(oldest, o)
		}
		names[o.WaitsFor] = append(names[o.WaitsFor], fmt.Sprintf("%s-%d", t.Name, o.Partition))
	}

	for _, o := range oldest {
		c.add(Warning, "overdue since %s in %s, where it waits for %s", textfmt.UTC(o.Since),
			textfmt.SomeNames(names[o.WaitsFor]), o.WaitsFor)
	}
	if unnamed > 0 {
		c.add(Warning, "overdue in %s whose topics are hidden or not listed", textfmt.Count(unnamed, "partition"))
	}
}

// explainDir adds to the advice for a full directory which compacted topics uploads do not take off it.
func (s State) explainDir(d unwritable.Dir, id metadata.BrokerID) string {
	text := d.Explain(id)
	if d.Reason != unwritable.Full || s.Compaction == nil {
		return text
	}
	isThere := func(p *metadata.Partition) bool {
		in, found := unwritable.In(s.Image).DirOf(p, s.Image.Brokers[id])
		return found && in.ID == d.ID
	}
	var topics []metadata.TopicID
	for topic := range s.Compaction.OnDisk {
		if t := s.Image.Topics[topic]; t != nil && slices.ContainsFunc(t.Partitions, isThere) {
			topics = append(topics, topic)
		}
	}
	if len(topics) == 0 {
		return text
	}

	why := "they have no uploads"
	if s.Image.FeatureLevel() < feature.BucketCompaction {
		why = fmt.Sprintf("the feature level is below %d", feature.BucketCompaction)
	}
	return fmt.Sprintf("%s. Compacted topics stay on it whole, because %s: %s", text, why, s.nameTopics(topics))
}
