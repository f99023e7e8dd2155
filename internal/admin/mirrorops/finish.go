package mirrorops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// This file gives a promoted archive the settings of its source. Producers do not wait for that.

const (
	// historyPrefix comes first, so that applications which subscribe by pattern do not read their past again.
	historyPrefix = "history."
	forksAtOnce   = 8
)

// A finishing is what remains to do for a topic once it is writable.
type finishing struct {
	settings map[string]string // an empty value unsets one
	history  string            // the fork to make first; empty: none
}

func (f finishing) apply(configs map[string]string) map[string]string {
	configs = maps.Clone(configs)
	for name, value := range f.settings {
		if value == "" {
			delete(configs, name)
		} else {
			configs[name] = value
		}
	}
	return configs
}

// planFinishing plans the deferred settings of a topic that is not promoted yet. It never refuses: a topic that cannot
// get them stays an archive, which loses nothing.
func (o *Operation) planFinishing(t *mirrorstate.Topic, hasRecords bool) finishing {
	p := &o.Result.Plan
	f := finishing{settings: maps.Clone(t.Deferred)}
	maps.DeleteFunc(f.settings, func(name, _ string) bool { return t.Configs[name] != t.Followed[name] })

	brokers := o.Brokers(o.Image)
	configs := f.apply(t.Configs)
	before, after := brokers.Topic(t.Configs), brokers.Topic(configs)
	compact := "To compact it: varve topic alter-config " + t.Name + " --set cleanup.policy=compact"
	if t.SettingsUnknown {
		p.Change("topic %s keeps its settings, because the source does not tell its own", t.Name)
	}
	if t.TombstonesMs >= 0 && !after.CleanupCompact {
		p.Change("topic %s stays uncompacted, as was set here, although its source is compacted. %s", t.Name, compact)

		// The source's retention was meant for a compacted topic.
		delete(f.settings, "retention.ms")
		delete(f.settings, "retention.bytes")
		configs = f.apply(t.Configs)
		after = brokers.Topic(configs)
	}
	if err := brokers.CheckTopic(configs); err != nil {
		p.Change("topic %s keeps its settings, because its source's do not fit those here: %v", t.Name, err)
		return finishing{}
	}

	removes := after.CleanupCompact && !before.CleanupCompact || tightenedRetention(before, after) != nil
	if removes && hasRecords && !o.DiscardHistory {
		if !before.InBucket() || before.RemoteCopyDisabled {
			p.Change("topic %s keeps its settings, because its history cannot be forked without uploads. %s", t.Name,
				compact)
			return finishing{}
		}
		f.history = o.nameHistory(t)
	}

	o.describeFinishing(t, f, removes && hasRecords)
	if !after.CleanupCompact && t.RetentionMs >= 0 && after.RetentionMs < 0 {
		p.Change("topic %s keeps its records for ever, unlike its source with %s", t.Name,
			showSetting("retention.ms", fmt.Sprint(t.RetentionMs)))
	}
	return f
}

// nameHistory chooses the name of a fork that no topic and no other fork of the operation has.
func (o *Operation) nameHistory(t *mirrorstate.Topic) string {
	name := mirror.FreeName(o.Image, historyPrefix+t.Name,
		func(name string) bool { return slices.Contains(o.histories, name) })
	o.histories = append(o.histories, name)
	return name
}

// hasHistory reports whether the fork of a promoted topic exists. A fork inherits the origin that names it.
func hasHistory(im *metadata.Image, t *mirrorstate.Topic, name string) bool {
	origin, ok := mirrorstate.OriginOf(im.ByName[name])
	return ok && origin.History == t.History && origin.Link == t.Link && origin.Source == t.Source
}

func (o *Operation) describeFinishing(t *mirrorstate.Topic, f finishing, removes bool) {
	p := &o.Result.Plan
	if changes := changedSettings(t.Configs, f.apply(t.Configs)); changes != "" {
		p.Change("topic %s gets its source's settings: %s", t.Name, changes)
	}

	if f.history != "" {
		p.Change("the fork %s keeps all that topic %s has now, with its ACLs. Compaction begins after that, "+
			"as soon as the topic is on the brokers' disks. --discard-history makes no fork", f.history, t.Name)
	} else if removes {
		p.Remove("the overwritten, deleted and expired values of topic %s, as soon as it is on the brokers' disks",
			t.Name)
	}
}

// planUnfinished returns what earlier promotions of the requested topics have left undone.
func (o *Operation) planUnfinished() map[metadata.TopicID]finishing {
	all := map[metadata.TopicID]finishing{}
	for _, t := range mirrorstate.Topics(o.Image)[o.Name] {
		if !t.AwaitsSettings() || !o.All && !slices.Contains(o.Topics, t.Name) {
			continue
		}

		f := finishing{settings: t.Deferred, history: t.History}
		lacksHistory := f.history != "" && !hasHistory(o.Image, t, f.history)
		discards := lacksHistory && o.DiscardHistory
		if discards {
			f.history = ""
		} else if lacksHistory {
			f.history = o.nameHistory(t) // another topic may have taken its name
		}
		o.describeFinishing(t, f, discards)
		all[t.ID] = f
	}
	return all
}

// promotedEdits returns the edits that open stopped topics for producers, and note what remains to do.
func promotedEdits(topics []*mirrorstate.Topic, ends mirrorstate.Checkpoints,
	finishing map[metadata.TopicID]finishing) (edits []mirrors.TopicEdit) {
	for _, t := range topics {
		t.Deferred = finishing[t.ID].settings
		t.History = finishing[t.ID].history
		edits = append(edits, mirror.FinalEdit(t, mirrorstate.Promoted, ends))
	}
	return edits
}

// finishAlone is finish for an operation that has nothing else to do.
func (o *Operation) finishAlone(ctx context.Context, all map[metadata.TopicID]finishing) error {
	if err := o.approve(); err != nil {
		return err
	}
	return o.finish(ctx, all)
}

// finish forks promoted topics, and then gives them their settings. A repeated promotion continues it.
func (o *Operation) finish(ctx context.Context, all map[metadata.TopicID]finishing) error {
	maps.DeleteFunc(all, func(_ metadata.TopicID, f finishing) bool { return len(f.settings) == 0 })
	if o.DryRun || len(all) == 0 {
		return nil
	}
	im, err := o.Store.Snapshot(ctx)
	if err != nil {
		return err
	}

	var work errgroup.Group
	work.SetLimit(forksAtOnce)
	for _, t := range mirrorstate.Topics(im)[o.Name] {
		f, isPlanned := all[t.ID]
		if !isPlanned || !t.AwaitsSettings() {
			continue
		}
		if f.history != "" {
			o.Say(fmt.Sprintf("keeping the history of topic %s as %s", t.Name, f.history))
		}

		work.Go(func() error {
			if err := o.finishTopic(ctx, im, t, f); err != nil {
				return fmt.Errorf("topic %s is writable, but lacks its source's settings: %w. To finish: %s",
					t.Name, err, mirror.FinishCommand(t))
			}
			return nil
		})
	}
	return work.Wait()
}

func (o *Operation) finishTopic(ctx context.Context, im *metadata.Image, t *mirrorstate.Topic, f finishing) error {
	ends, err := o.Store.Checkpoints(ctx, []metadata.TopicID{t.ID})
	if err != nil {
		return err
	}

	// A failover learns only now that a topic is empty, and so cannot be forked.
	if !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
		return !ends[p.TopicPartition].Stopped || ends[p.TopicPartition].End > p.LogStartOffset
	}) {
		f.history = ""
	}
	if f.history != "" && !hasHistory(im, t, f.history) {
		if err := o.CopyACLs(ctx, im, t.Name, f.history); err != nil {
			return err
		}
		if err := o.Fork(ctx, t.Name, f.history); err != nil {
			return err
		}
	}

	// Keys that the source has deleted with the start of its log must not come back.
	if strings.Contains(f.settings["cleanup.policy"], "compact") && !o.Brokers(im).Topic(t.Configs).CleanupCompact {
		if err := o.trimToSource(ctx, t, ends); err != nil {
			return err
		}
	}

	t.Deferred, t.History = nil, f.history
	edit := mirrors.SetState(t, mirrorstate.Promoted)
	edit.Configs = f.apply(edit.Configs)
	return o.Store.EditMirror(ctx, mirrors.Edit{Topics: []mirrors.TopicEdit{edit}})
}

// trimToSource deletes the records that the source had deleted when it was last seen.
func (o *Operation) trimToSource(ctx context.Context, t *mirrorstate.Topic, ends mirrorstate.Checkpoints) error {
	for i, p := range t.Partitions {
		c := ends[p.TopicPartition]
		start := min(c.SourceStart, c.CopiedEnd())
		if start <= p.LogStartOffset {
			continue
		}

		resp, err := o.Ask(ctx, p.Leader, &kmsg.DeleteRecordsRequest{Version: 2,
			TimeoutMillis: int32(stopTimeout.Milliseconds()),
			Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: t.Name,
				Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: int32(i), Offset: start}}}}})
		if err != nil {
			return err
		}
		for _, topic := range resp.(*kmsg.DeleteRecordsResponse).Topics {
			for _, result := range topic.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(result.ErrorCode))
			}
		}
		if err != nil {
			return fmt.Errorf("deleting the start of partition %d: %w", i, err)
		}
	}
	return nil
}
