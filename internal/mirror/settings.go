package mirror

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/replication/topicdefaults"
	"varve/internal/store/mirrors"
)

const cleanupPolicy = "cleanup.policy"

var (
	// archiveSettings keep every record, whatever the source and the brokers' defaults say.
	archiveSettings = map[string]string{cleanupPolicy: "delete", "retention.ms": "-1", "retention.bytes": "-1"}

	compactionSettings = []string{cleanupPolicy, "delete.retention.ms", "min.compaction.lag.ms",
		"max.compaction.lag.ms"}

	// deferredSettings suit a live topic. In an archive they would lose records, or fill the bucket with tiny objects.
	deferredSettings = slices.Concat(compactionSettings, []string{"retention.ms", "retention.bytes",
		"unclean.leader.election.enable", "segment.ms", "segment.jitter.ms"})
)

// followSettings returns the edit that gives t the source's settings, except those that a user has changed here.
// An archive only remembers the deferredSettings.
func followSettings(link *mirrorstate.Link, t mirrorstate.Topic, source map[string]kafkasource.Setting, replicas int,
	brokers *config.Broker) (mirrors.TopicEdit, error) {
	noteRetention(&t.Origin, source)
	t.TopicSchemas = link.SchemasOfTopics()

	isOfRelease4 := t.Deferred == nil && t.Followed != nil
	if isOfRelease4 && t.Partitions != nil {
		t.Initial = len(t.Partitions)
	}
	compacts := brokers.Topic(t.Configs).CleanupCompact && t.Partitions != nil
	t.KeepsPolicy = (t.KeepsPolicy || isOfRelease4) && compacts && !link.FollowDeletes

	source = maps.Clone(source)
	given := schemaSettings(link, source)
	maps.Copy(given, link.Settings)

	var followed map[string]string
	var err error
	if link.FollowDeletes {
		followed, t.Skipped, err = kafkasource.FitSettings(source, given, replicas, brokers)
		t.Deferred = map[string]string{}
	} else {
		followed, err = fitArchive(&t.Origin, source, given, replicas, brokers)
	}

	edit := changeFollowed(t, followed, brokers)
	if t.Partitions == nil {
		edit.Configs = topicdefaults.Add(brokers, edit.Configs)
	}
	return edit, cmp.Or(err, brokers.CheckTopic(edit.Configs))
}

// schemaSettings returns the source's settings that need its schemas, if the link imports those. It takes the name of
// a registry context out of source: without an import, that would mean a context of this cluster.
func schemaSettings(link *mirrorstate.Link, source map[string]kafkasource.Setting) map[string]string {
	settings := map[string]string{}
	context := source[config.SchemaContext].Value
	if link.SchemaImport != "" { // older links have no context of their own
		delete(source, config.SchemaContext)
	}
	if link.SchemaContext != "" && config.ParseSchemaContext(context) != "" {
		settings[config.SchemaContext] = context
	}

	for _, name := range []string{config.KeyValidation, config.ValueValidation} {
		if link.ImportsSchemas() && source[name].Own {
			settings[name] = source[name].Value
		}
	}
	return settings
}

// noteRetention notes how soon the source removes records and tombstones.
func noteRetention(o *mirrorstate.Origin, source map[string]kafkasource.Setting) {
	policy, known := source[cleanupPolicy]
	o.SettingsUnknown = !known
	o.RetentionMs, o.RetentionBytes, o.TombstonesMs = -1, -1, -1

	if strings.Contains(policy.Value, "delete") {
		o.RetentionMs = source["retention.ms"].Number()
		o.RetentionBytes = source["retention.bytes"].Number()
	}
	if strings.Contains(policy.Value, "compact") {
		o.TombstonesMs = source["delete.retention.ms"].Number()
	}
}

// fitArchive returns the settings that an archive follows, and sets its Skipped and Deferred. given override all.
// It changes source.
func fitArchive(o *mirrorstate.Origin, source map[string]kafkasource.Setting, given map[string]string, replicas int,
	brokers *config.Broker) (map[string]string, error) {
	// Varve's own settings, such as tables and storage classes, are the choice of the source's operator.
	maps.DeleteFunc(source, func(name string, _ kafkasource.Setting) bool { return strings.HasPrefix(name, "varve.") })

	// Retention stays unlimited after a promotion, unless the source both compacts and deletes the topic.
	live := maps.Clone(archiveSettings)
	if o.TombstonesMs >= 0 {
		delete(live, cleanupPolicy)
	}
	if o.TombstonesMs >= 0 && strings.Contains(source[cleanupPolicy].Value, "delete") {
		clear(live)
	}
	maps.Copy(live, given)
	promoted, _, _ := kafkasource.FitSettings(source, live, replicas, brokers) // the promotion checks them

	archived := maps.Clone(archiveSettings)
	for _, name := range deferredSettings {
		delete(source, name)
	}
	for _, name := range compactionSettings {
		if value, had := o.Followed[name]; had && o.KeepsPolicy {
			archived[name] = value
		}
	}
	maps.Copy(archived, given)
	followed, skipped, err := kafkasource.FitSettings(source, archived, replicas, brokers)
	o.Skipped = skipped

	o.Deferred = map[string]string{}
	for _, name := range deferredSettings {
		if promoted != nil && promoted[name] != followed[name] {
			o.Deferred[name] = promoted[name]
		}
	}
	return followed, err
}

// changeFollowed returns the edit that replaces the settings which t follows. Those that a user has changed here stay.
func changeFollowed(t mirrorstate.Topic, followed map[string]string, brokers *config.Broker) mirrors.TopicEdit {
	configs := maps.Clone(t.Configs)
	for name, value := range t.Followed {
		if t.Configs[name] == value {
			delete(configs, name)
		}
	}
	for name, value := range followed {
		if t.Configs[name] == t.Followed[name] {
			configs[name] = value
		}
	}
	configs = topicdefaults.For(brokers, t.Configs).Apply(t.Configs, configs)

	t.Followed = followed
	hasCompacted := t.Partitions != nil && brokers.Topic(t.Configs).CleanupCompact
	t.Compacted = t.Compacted || hasCompacted || brokers.Topic(configs).CleanupCompact

	edit := mirrors.SetState(&t, t.State)
	configs[config.MirrorState] = edit.Configs[config.MirrorState]
	configs[config.MirrorOrigin] = edit.Configs[config.MirrorOrigin]
	edit.Configs = configs
	return edit
}

// FollowOptions returns the edit that gives t the settings of the view's link in place of those of old. It is for a
// topic whose source cannot be asked. The other settings follow when it can.
func (v *View) FollowOptions(old mirrorstate.Options, t *mirrorstate.Topic) (mirrors.TopicEdit, error) {
	followed := map[string]string{}
	maps.Copy(followed, t.Followed)
	for name := range old.Settings {
		if archiveSettings[name] == "" {
			delete(followed, name)
		}
	}
	for name, value := range archiveSettings {
		_, wasGiven := old.Settings[name]
		if !v.Link.FollowDeletes && (wasGiven || old.FollowDeletes) {
			followed[name] = value
		}
	}
	maps.Copy(followed, v.Link.Settings)

	brokers := v.Brokers(v.Image)
	edit := changeFollowed(*t, followed, brokers)
	return edit, brokers.CheckTopic(edit.Configs)
}
