package kafkaops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/config"
	"varve/internal/replication/topicdefaults"
)

// The topic settings that plans name.
const (
	cleanupPolicy     = "cleanup.policy"
	retentionMs       = "retention.ms"
	retentionBytes    = "retention.bytes"
	compactionLag     = "min.compaction.lag.ms"
	tombstoneLifetime = "delete.retention.ms"
	uncleanElection   = "unclean.leader.election.enable"
	tableSnapshots    = "varve.table.snapshot.retention.ms"
	remoteStorage     = "remote.storage.enable"
	remoteCopyDisable = "remote.log.copy.disable"
)

var (
	// removingSettings are the topic settings whose change can remove something.
	removingSettings = []string{cleanupPolicy, retentionMs, retentionBytes, compactionLag, tombstoneLifetime,
		uncleanElection, config.RetainUnfinished, config.TableEnable, config.TableLatest, config.TableInfer,
		config.TableSubject, config.TableMessage, tableSnapshots}
	// plannedSettings are all that a plan reads.
	plannedSettings = append([]string{remoteStorage, remoteCopyDisable}, removingSettings...)
)

// A topicChange has the settings of a topic before and after an edit.
type topicChange struct {
	topic    string
	settings map[string]configChange
}

func newTopicChange(topic string, described describedConfigs, edit configEdit, names []string) topicChange {
	c := topicChange{topic: topic, settings: map[string]configChange{}}
	for _, name := range names {
		def, _ := config.TopicDef(name) // an unknown one has no default
		c.settings[name] = edit.apply(described.byName[name], edit.nameFor(name), def.Default)
	}
	if edit.touchesReplication() {
		c.applyDefaults(described, edit)
	}
	return c
}

// applyDefaults corrects the path and fallback after the edit, as brokers do. They tell their defaults as synonyms.
func (c topicChange) applyDefaults(described describedConfigs, edit configEdit) {
	own := map[string]string{}
	defaults := topicdefaults.Defaults{}
	for name, behind := range topicdefaults.Behind {
		setting := described.byName[name]
		if setting.Source == kmsg.ConfigSourceDynamicTopicConfig {
			own[name] = described.value(name)
		}
		for _, synonym := range setting.ConfigSynonyms {
			if synonym.Name == behind && synonym.Value != nil {
				defaults[behind] = *synonym.Value
			}
		}
	}

	result := defaults.Edit(own, edit.set, edit.unset)
	for name := range topicdefaults.Behind {
		def, _ := config.TopicDef(name) // both exist
		change := c.settings[name]
		change.after = cmp.Or(result[name], def.Default)
		c.settings[name] = change
	}
}

func (c topicChange) changesAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return c.settings[name].before != c.settings[name].after
	})
}

// planValues adds the edit itself. isKnown is false if the topic's settings cannot be read.
func (c topicChange) planValues(edit configEdit, isKnown bool, p *plan.Plan) {
	for _, name := range edit.names() {
		s := c.settings[name]
		dependsOnBucket := name == remoteStorage && !s.isSet // its default does
		p.Change("%s", s.describe(name, name+" of topic "+c.topic, isKnown && !dependsOnBucket))
	}

	if isKnown && c.changesAny(config.ReplicationFallback) && !edit.touches(config.ReplicationFallback) {
		p.Change("topic %s gets the cluster's default %s=%s", c.topic, config.ReplicationFallback,
			c.settings[config.ReplicationFallback].after)
	}
}

// planStorage adds for how long and where the topic keeps its records, if the edit is about that.
func (c topicChange) planStorage(edit configEdit, p *plan.Plan) {
	retention := []string{cleanupPolicy, retentionMs, retentionBytes}
	if c.changesAny(retention...) || edit.isOfTopic() && edit.touches(retention...) {
		after := map[string]string{}
		for name, s := range c.settings {
			after[name] = s.after
		}
		if kept := DescribeRetention(after); kept != "" {
			p.Change("topic %s keeps %s", c.topic, kept)
		}
	}

	storage := c.settings[remoteStorage]
	if storage.isSet && storage.isTurnedOff() || c.settings[remoteCopyDisable].isTurnedOn() {
		p.Change("new records of topic %s stay on the disks, and are lost with them", c.topic)
	}
}

// hasPolicy reports whether cleanup.policy lists a policy before the edit, and after it.
func (c topicChange) hasPolicy(policy string) (before, after bool) {
	s := c.settings[cleanupPolicy]
	return strings.Contains(s.before, policy), strings.Contains(s.after, policy)
}

// tightens reports whether a limit of retention removes more than before, and whether the user has asked for that.
func (c topicChange) tightens(limit string) (tightens, isAsked bool) {
	s := c.settings[limit]
	deleted, deletes := c.hasPolicy("delete")
	switch {
	case !deletes || parseLimit(s.after) == noLimit:
		return false, false
	case !deleted: // the limit has had no effect so far, so that an inherited one may come as a surprise
		return true, s.isSet || s.isOwn && c.settings[cleanupPolicy].isSet
	case s.isLowered():
		return true, s.isSet
	}
	return c.settings[config.RetainUnfinished].isTurnedOff(), true
}

// removeRecords adds the removal of counted records. A user who may not count them keeps the right to remove them.
func removeRecords(p *plan.Plan, count recordCount, isAsked bool, what string) {
	if isAsked || isForbidden(count.err) {
		p.Remove("%s", what)
	} else {
		p.RemoveAsSideEffect("%s", what)
	}
}

// andRows completes the removal of records by retention.
func (c topicChange) andRows() string {
	if c.settings[config.TableEnable].after == "true" {
		return ", and their rows in its table"
	}
	return ""
}

func (c topicChange) planRetentionByTime(ctx context.Context, contents *topicContents, now time.Time, p *plan.Plan) {
	tightens, isAsked := c.tightens(retentionMs)
	all := contents.all(c.topic)
	if !tightens || all.isZero() {
		return
	}

	limit := c.settings[retentionMs].after
	age := inWords(retentionMs, limit)
	expired := contents.olderThan(ctx, c.topic, now.UnixMilli()-parseLimit(limit))
	if expired.isZero() {
		p.Remove("%s at an age of %s%s; none is that old yet", all.of("topic "+c.topic), age, c.andRows())
		return
	}
	removeRecords(p, expired, isAsked,
		fmt.Sprintf("%s older than %s%s", expired.of("topic "+c.topic), age, c.andRows()))
}

func (c topicChange) planRetentionBySize(ctx context.Context, contents *topicContents, p *plan.Plan) {
	tightens, isAsked := c.tightens(retentionBytes)
	if !tightens || contents.all(c.topic).isZero() {
		return
	}

	limit := c.settings[retentionBytes].after
	excess := contents.beyondSize(ctx, c.topic, parseLimit(limit))
	if excess.isZero() {
		return
	}
	what := excess.of("topic " + c.topic)
	if excess.err == nil {
		what = fmt.Sprintf("about %s of topic %s", textfmt.Count(int(excess.n), "record"), c.topic)
	}
	removeRecords(p, excess, isAsked,
		fmt.Sprintf("%s beyond %s a partition%s", what, inWords(retentionBytes, limit), c.andRows()))
}

func (c topicChange) planCompaction(all recordCount, p *plan.Plan) {
	compacted, compacts := c.hasPolicy("compact")
	if !compacts || all.isZero() {
		return
	}
	if !compacted {
		removeRecords(p, all, c.settings[cleanupPolicy].isSet,
			all.of("topic "+c.topic)+" by compaction: all but the last of each key, and those without a key")
		return
	}

	for _, limit := range []struct{ name, what string }{
		{compactionLag, "overwritten values"},
		{tombstoneLifetime, "tombstones"},
	} {
		if s := c.settings[limit.name]; s.isLowered() {
			removeRecords(p, all, s.isSet, fmt.Sprintf("the %s of topic %s after %s instead of %s", limit.what,
				c.topic, inWords(limit.name, s.after), inWords(limit.name, s.before)))
		}
	}
}

func (c topicChange) planTables(p *plan.Plan) {
	compacted, _ := c.hasPolicy("compact")
	for _, t := range tablesOfTopics {
		enabled := c.settings[t.setting]
		table := t.namespace + "." + c.topic
		hasOnlyCopy := compacted && t.setting == config.TableEnable

		switch {
		case enabled.before != "true":
		case enabled.isTurnedOff() && !hasOnlyCopy:
			p.Remove("table %s with all its rows", table)
		case enabled.isTurnedOff():
			removeRecords(p, recordCount{}, enabled.isSet,
				fmt.Sprintf("table %s with all its rows, also those that compaction has removed from the topic", table))
		case c.changesAny(config.TableInfer, config.TableSubject, config.TableMessage):
			p.Remove("the earlier snapshots and the present columns of table %s, which is rebuilt", table)
			if hasOnlyCopy {
				p.Change("table %s keeps its present form while it has rows that the topic lacks", table)
			}
		case c.settings[tableSnapshots].isLowered():
			p.Remove("the snapshots of table %s that are older than %s", table,
				inWords(tableSnapshots, c.settings[tableSnapshots].after))
		}
	}
}

// tablesOfTopics are the tables that a topic can have, with the settings that enable them.
var tablesOfTopics = []struct{ namespace, setting string }{
	{"topics", config.TableEnable},
	{"latest", config.TableLatest},
}

// planUncleanElections adds the records that are lost if partitions without a leader get one at once.
func (c topicChange) planUncleanElections(topic TopicInfo, p *plan.Plan) {
	s := c.settings[uncleanElection]
	if !s.isTurnedOn() {
		return
	}
	if topic.Err != nil {
		p.Remove("an unknown number of records of topic %s (%s), if a partition has no leader and elects a replica "+
			"that lacks them", c.topic, whyUnknown(topic.Err))
	}
	for _, partition := range topic.Partitions {
		if partition.Leader < 0 {
			removeRecords(p, recordCount{}, s.isSet,
				fmt.Sprintf("an unknown number of records of %s, which has no leader and may elect a replica that "+
					"lacks them", partition.Label()))
		}
	}
}
