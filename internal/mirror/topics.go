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

// A View is a link in both clusters at one time. It is not safe for concurrent use.
type View struct {
	Cluster
	Link     *mirrorstate.Link
	Image    *metadata.Image
	Local    []*mirrorstate.Topic // the link's topics in this cluster
	Source   kafkasource.Source
	SourceID string               // the cluster id that the source reports, which may differ from the link's
	Remote   []*kafkasource.Topic // all topics of the source, by name

	conn    *connection
	selects func(*kafkasource.Topic) bool
}

// Connect opens a connection to the source of a link, and reads its topics. The caller closes the view.
func (c Cluster) Connect(ctx context.Context, im *metadata.Image, link *mirrorstate.Link) (*View, error) {
	conn := &connection{dir: c.Config.MirrorSources, name: link.Name}
	v, err := c.look(ctx, conn, im, link)
	if err != nil {
		conn.close()
		return nil, err
	}
	return v, nil
}

// Close ends the connection to the source.
func (v *View) Close() { v.conn.close() }

func compile(what, pattern string) (func(string) bool, error) {
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, fmt.Errorf("%s is no regular expression, such as 'orders.*': %w", what, err)
	}
	whole, err := regexp.Compile(`^(?s:` + pattern + `)$`)
	return whole.MatchString, err
}

// look reads the topics of the source.
func (c Cluster) look(ctx context.Context, conn *connection, im *metadata.Image, l *mirrorstate.Link) (*View, error) {
	include, err1 := compile("include", cmp.Or(l.Include, ".*"))
	exclude, err2 := compile("exclude", l.Exclude)
	groups, err := compile("groups", cmp.Or(l.Groups, ".*"))
	if err := cmp.Or(err1, err2, err); err != nil {
		return nil, err
	}
	v := &View{Cluster: c, Link: l, Image: im, Local: mirrorstate.Topics(im)[l.Name], conn: conn}
	v.selects = func(t *kafkasource.Topic) bool { // Kafka does not call all its own topics internal
		return !t.Internal && include(t.Name) && !exclude(t.Name) &&
			(!strings.HasPrefix(t.Name, "__") || strings.Contains(l.Include, "__"))
	}
	v.SourceID, v.Remote, err = conn.topics(ctx, nil)
	if err != nil {
		return nil, err
	}
	v.Source = kafkasource.Source{Client: conn.client, HasGroup: groups}

	var missing []string // by name, the source says whether they are deleted or hidden
	for _, t := range v.In(mirrorstate.Following, mirrorstate.Orphaned) {
		if v.SourceOf(t).Err != nil {
			missing = append(missing, t.Source)
		}
	}
	if missing != nil {
		_, more, err := conn.topics(ctx, missing)
		v.Remote = append(v.Remote, more...)
		slices.SortFunc(v.Remote, func(a, b *kafkasource.Topic) int { return cmp.Compare(a.Name, b.Name) })
		return v, err
	}
	return v, nil
}

// In returns the link's topics that are in one of some states.
func (v *View) In(states ...mirrorstate.State) []*mirrorstate.Topic {
	return slices.DeleteFunc(slices.Clone(v.Local),
		func(t *mirrorstate.Topic) bool { return !slices.Contains(states, t.State) })
}

// SourceOf returns the topic that t follows. Its Err is set if the source lacks it.
func (v *View) SourceOf(t *mirrorstate.Topic) *kafkasource.Topic {
	return kafkasource.Find(v.Remote, t.Source)
}

// SourcesOf returns the SourceOf each topic, in their order.
func (v *View) SourcesOf(topics []*mirrorstate.Topic) (all []*kafkasource.Topic) {
	for _, t := range topics {
		all = append(all, v.SourceOf(t))
	}
	return all
}

// IDsOf returns the ids that topics have in this cluster.
func IDsOf(topics []*mirrorstate.Topic) (ids []metadata.TopicID) {
	for _, t := range topics {
		ids = append(ids, t.ID)
	}
	return ids
}

// NewTopic returns a mirror that does not exist yet.
func (v *View) NewTopic(source *kafkasource.Topic) *mirrorstate.Topic {
	return &mirrorstate.Topic{Topic: &metadata.Topic{Name: v.Link.Prefix + source.Name, Configs: map[string]string{}},
		State:  mirrorstate.Following,
		Origin: mirrorstate.Origin{Link: v.Link.Name, Cluster: v.SourceID, Source: source.Name, TopicID: source.ID}}
}

// NewTopics returns the mirrors that are missing. created has those that have existed, and gets those that do.
func (v *View) NewTopics(created map[string]uuid.UUID) (added []*mirrorstate.Topic, problems []error) {
	has := map[string]bool{}
	for _, t := range v.Local {
		if t.State != mirrorstate.Detached {
			created[t.Source], has[t.Source] = t.TopicID, true
		}
	}
	for _, source := range v.Remote {
		if id, had := created[source.Name]; has[source.Name] || had && id == source.ID || !v.selects(source) {
			continue
		}
		t := v.NewTopic(source)
		err := cmp.Or(source.Err, server.CheckTopicName(t.Name))
		if err == nil && v.Image.ByName[t.Name] != nil {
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

// Plan returns the edits that give topics the settings and partitions of their sources.
func (v *View) Plan(ctx context.Context, topics []*mirrorstate.Topic) (edits []mirrors.TopicEdit, problems []error) {
	var added []*kafkasource.Partition
	for _, t := range topics {
		added = append(added, v.SourceOf(t).Partitions[len(t.Partitions):]...)
	}
	settings, err := v.Source.Settings(ctx, v.SourcesOf(topics))
	problems = append(problems, err, kafkasource.UpdateBounds(ctx, v.Source, added))
	brokers := v.Config.WithDynamic(v.Image.BrokerConfigs[metadata.NoBroker], nil)
	for _, t := range topics {
		source := v.SourceOf(t)
		added := source.Partitions[len(t.Partitions):]
		if settings[t.Source] == nil ||
			slices.ContainsFunc(added, func(p *kafkasource.Partition) bool { return p.Err != nil }) {
			continue
		}
		replicas := min(max(source.Replicas, int(brokers.DefaultReplicationFactor)), len(v.Image.Brokers))
		if t.Partitions != nil {
			replicas = len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing)
		}
		edit, err := followSettings(v.Link, *t, settings[t.Source], replicas, brokers)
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

	t.TopicSchemas = link.SchemasOfTopics()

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
		if link.ImportsSchemas() && source[name].Own {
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

// SyncTopics follows new topics and partitions, deletions, and with settings those.
func (v *View) SyncTopics(ctx context.Context, settings bool) (problems []error) {
	created := map[string]uuid.UUID{}
	if err := v.Store.LoadMirrorState(ctx, v.Link.ID, mirrors.Created, &created); err != nil {
		return []error{err}
	}
	stored := maps.Clone(created)
	planned, problems := v.NewTopics(created)
	if v.SourceID != v.Link.Cluster {
		planned = nil
	}

	var edits []mirrors.TopicEdit
	for _, t := range v.In(mirrorstate.Following, mirrorstate.Orphaned) {
		was, err := t.State, CheckOrigin(t, v.SourceID, v.SourceOf(t))
		if d, ok := errors.AsType[divergence](err); ok {
			t.State, t.Reason = mirrorstate.Diverged, string(d)
		} else if errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.State = mirrorstate.Orphaned
		} else if problems = append(problems, err); err == nil {
			t.State = mirrorstate.Following
		}
		if t.State != was {
			edits = append(edits, mirrors.SetState(t, t.State))
		} else if err == nil && (settings || len(v.SourceOf(t).Partitions) > len(t.Partitions)) {
			planned = append(planned, t)
		}
	}
	more, failed := v.Plan(ctx, planned)
	for _, edit := range append(edits, more...) { // each by itself, so that one holds up no other
		err := v.Store.EditMirror(ctx, mirrors.Edit{From: v.Link, To: v.Link, Topics: []mirrors.TopicEdit{edit}})
		if name := strings.TrimPrefix(edit.Name, v.Link.Prefix); err == nil && edit.From == nil {
			created[name] = kafkasource.Find(v.Remote, name).ID
		} else if !errors.Is(err, mirrors.ErrChanged) && !errors.Is(err, kerr.TopicAlreadyExists) {
			failed = append(failed, err)
		}
	}
	if !maps.Equal(created, stored) {
		failed = append(failed, v.Store.SaveMirrorState(ctx, v.Link.ID, mirrors.Created, created))
	}
	return append(problems, failed...)
}
