package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/store/mirrors"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/server"
)

// A Cluster is this one. Its methods are safe for concurrent use.
type Cluster struct {
	Config *config.Broker
	Store  *postgres.Store
	Ask    func(context.Context, metadata.BrokerID, kmsg.Request) (kmsg.Response, error)
}

// A view is a link in both clusters at one time.
type view struct {
	Cluster
	link    *mirrorstate.Link
	image   *metadata.Image
	local   []*mirrorstate.Topic
	source  kafkasource.Source
	cluster string
	remote  []*kafkasource.Topic
	selects func(*kafkasource.Topic) bool
}

func compile(what, pattern string) (func(string) bool, error) {
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, fmt.Errorf("%s is no regular expression, such as 'orders.*': %w", what, err)
	}
	whole, err := regexp.Compile(`^(?s:` + pattern + `)$`)
	return whole.MatchString, err
}

// look reads the topics of the source.
func (c Cluster) look(ctx context.Context, conn *connection, im *metadata.Image, l *mirrorstate.Link) (*view, error) {
	include, err1 := compile("include", cmp.Or(l.Include, ".*"))
	exclude, err2 := compile("exclude", l.Exclude)
	groups, err := compile("groups", cmp.Or(l.Groups, ".*"))
	if err := cmp.Or(err1, err2, err); err != nil {
		return nil, err
	}
	v := &view{Cluster: c, link: l, image: im, local: mirrorstate.Topics(im)[l.Name]}
	v.selects = func(t *kafkasource.Topic) bool { // Kafka does not call all its own topics internal
		return !t.Internal && include(t.Name) && !exclude(t.Name) &&
			(!strings.HasPrefix(t.Name, "__") || strings.Contains(l.Include, "__"))
	}
	if v.cluster, v.remote, err = conn.topics(ctx, nil); err != nil {
		return nil, err
	}
	v.source = kafkasource.Source{Client: conn.client, HasGroup: groups}

	var missing []string // by name, the source says whether they are deleted or hidden
	for _, t := range v.in(mirrorstate.Following, mirrorstate.Orphaned) {
		if v.sourceOf(t).Err != nil {
			missing = append(missing, t.Source)
		}
	}
	if missing != nil {
		_, more, err := conn.topics(ctx, missing)
		v.remote = append(v.remote, more...)
		slices.SortFunc(v.remote, func(a, b *kafkasource.Topic) int { return cmp.Compare(a.Name, b.Name) })
		return v, err
	}
	return v, nil
}

func (v *view) in(states ...mirrorstate.State) []*mirrorstate.Topic {
	return slices.DeleteFunc(slices.Clone(v.local),
		func(t *mirrorstate.Topic) bool { return !slices.Contains(states, t.State) })
}

func (v *view) sourceOf(t *mirrorstate.Topic) *kafkasource.Topic {
	return kafkasource.Find(v.remote, t.Source)
}

func (v *view) sourcesOf(topics []*mirrorstate.Topic) (all []*kafkasource.Topic) {
	for _, t := range topics {
		all = append(all, v.sourceOf(t))
	}
	return all
}

func idsOf(topics []*mirrorstate.Topic) (ids []metadata.TopicID) {
	for _, t := range topics {
		ids = append(ids, t.ID)
	}
	return ids
}

// newTopic returns a mirror that does not exist yet.
func (v *view) newTopic(source *kafkasource.Topic) *mirrorstate.Topic {
	return &mirrorstate.Topic{Topic: &metadata.Topic{Name: v.link.Prefix + source.Name, Configs: map[string]string{}},
		State:  mirrorstate.Following,
		Origin: mirrorstate.Origin{Link: v.link.Name, Cluster: v.cluster, Source: source.Name, TopicID: source.ID}}
}

// newTopics returns the mirrors that are missing. created has those that have existed, and gets those that do.
func (v *view) newTopics(created map[string]uuid.UUID) (added []*mirrorstate.Topic, problems []error) {
	has := map[string]bool{}
	for _, t := range v.local {
		if t.State != mirrorstate.Detached {
			created[t.Source], has[t.Source] = t.TopicID, true
		}
	}
	for _, source := range v.remote {
		if id, had := created[source.Name]; has[source.Name] || had && id == source.ID || !v.selects(source) {
			continue
		}
		t := v.newTopic(source)
		err := cmp.Or(source.Err, server.CheckTopicName(t.Name))
		if err == nil && v.image.ByName[t.Name] != nil {
			err = fmt.Errorf("another topic is called %s here: delete it, exclude it, or take a prefix", t.Name)
		}
		if err != nil {
			problems = append(problems, err)
		} else {
			added = append(added, t)
		}
	}
	return added, problems
}

// plan returns the edits that give topics the settings and partitions of their sources.
func (v *view) plan(ctx context.Context, topics []*mirrorstate.Topic) (edits []mirrors.TopicEdit, problems []error) {
	var added []*kafkasource.Partition
	for _, t := range topics {
		added = append(added, v.sourceOf(t).Partitions[len(t.Partitions):]...)
	}
	settings, err := v.source.Settings(ctx, v.sourcesOf(topics))
	problems = append(problems, err, kafkasource.UpdateBounds(ctx, v.source, added))
	brokers := v.Config.WithDynamic(v.image.BrokerConfigs[metadata.NoBroker], nil)
	for _, t := range topics {
		source := v.sourceOf(t)
		added := source.Partitions[len(t.Partitions):]
		if settings[t.Source] == nil ||
			slices.ContainsFunc(added, func(p *kafkasource.Partition) bool { return p.Err != nil }) {
			continue
		}
		replicas := min(max(source.Replicas, int(brokers.DefaultReplicationFactor)), len(v.image.Brokers))
		if t.Partitions != nil {
			replicas = len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing)
		}
		edit, err := followSettings(v.link, *t, settings[t.Source], replicas, brokers)
		if err != nil {
			problems = append(problems, fmt.Errorf("the settings of topic %s: %w", t.Name, err))
			if edit = mirrors.SetState(t, t.State); t.Partitions == nil {
				continue
			}
		}
		for _, p := range added {
			edit.Starts = append(edit.Starts, p.Start)
		}
		if edit.Replicas = replicas; t.Partitions == nil {
			edit.From = nil
		}
		if len(added) > 0 || !maps.Equal(edit.Configs, t.Configs) {
			edits = append(edits, edit)
		}
	}
	return edits, problems
}

// fixedSettings decide what an archive keeps, so a mistake at the source must not reach them.
var fixedSettings = []string{"cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms"}

// followSettings returns the edit that gives t the source's settings, except those that a user has changed here.
func followSettings(link *mirrorstate.Link, t mirrorstate.Topic, source map[string]kafkasource.Setting, replicas int,
	brokers *config.Broker) (mirrors.TopicEdit, error) {
	policy := source["cleanup.policy"].Value
	if t.RetentionMs, t.RetentionBytes, t.TombstonesMs = -1, -1, -1; strings.Contains(policy, "delete") {
		t.RetentionMs, t.RetentionBytes = source["retention.ms"].Number(), source["retention.bytes"].Number()
	}
	if strings.Contains(policy, "compact") {
		t.TombstonesMs = source["delete.retention.ms"].Number()
	}

	given, before := map[string]string{}, t.Followed
	if source = maps.Clone(source); !link.FollowDeletes {
		given["retention.ms"], given["retention.bytes"] = "-1", "-1"
		maps.DeleteFunc(source,
			func(name string, _ kafkasource.Setting) bool { return strings.HasPrefix(name, "varve.") })
		for _, name := range fixedSettings {
			if value, had := before[name]; had {
				given[name] = value
			} else if before != nil {
				delete(source, name)
			}
		}
	}
	for _, name := range []string{config.KeyValidation, config.ValueValidation} {
		if link.Schemas && source[name].Own {
			given[name] = source[name].Value
		}
	}
	maps.Copy(given, link.Settings)
	var err error
	t.Followed, t.Skipped, err = kafkasource.FitSettings(source, given, replicas, brokers)

	edit := mirrors.SetState(&t, t.State)
	for name, value := range before {
		if t.Configs[name] == value {
			delete(edit.Configs, name)
		}
	}
	for name, value := range t.Followed {
		if t.Configs[name] == before[name] {
			edit.Configs[name] = value
		}
	}
	return edit, cmp.Or(err, brokers.CheckTopic(edit.Configs))
}

// syncTopics follows new topics and partitions, deletions, and with settings those.
func (v *view) syncTopics(ctx context.Context, settings bool) (problems []error) {
	created := map[string]uuid.UUID{}
	if err := v.Store.LoadMirrorState(ctx, v.link.ID, mirrors.Created, &created); err != nil {
		return []error{err}
	}
	stored := maps.Clone(created)
	planned, problems := v.newTopics(created)
	if v.cluster != v.link.Cluster {
		planned = nil
	}

	var edits []mirrors.TopicEdit
	for _, t := range v.in(mirrorstate.Following, mirrorstate.Orphaned) {
		was, err := t.State, checkOrigin(t, v.cluster, v.sourceOf(t))
		if d, ok := errors.AsType[divergence](err); ok {
			t.State, t.Reason = mirrorstate.Diverged, string(d)
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.State = mirrorstate.Orphaned
		} else if problems = append(problems, err); err == nil {
			t.State = mirrorstate.Following
		}
		if t.State != was {
			edits = append(edits, mirrors.SetState(t, t.State))
		} else if err == nil && (settings || len(v.sourceOf(t).Partitions) > len(t.Partitions)) {
			planned = append(planned, t)
		}
	}
	more, failed := v.plan(ctx, planned)
	for _, edit := range append(edits, more...) { // each by itself, so that one holds up no other
		err := v.Store.EditMirror(ctx, mirrors.Edit{From: v.link, To: v.link, Topics: []mirrors.TopicEdit{edit}})
		if name := strings.TrimPrefix(edit.Name, v.link.Prefix); err == nil && edit.From == nil {
			created[name] = kafkasource.Find(v.remote, name).ID
		} else if !errors.Is(err, mirrors.ErrChanged) && !errors.Is(err, kerr.TopicAlreadyExists) {
			failed = append(failed, err)
		}
	}
	if !maps.Equal(created, stored) {
		failed = append(failed, v.Store.SaveMirrorState(ctx, v.link.ID, mirrors.Created, created))
	}
	return append(problems, failed...)
}
