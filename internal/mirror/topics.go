package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/store/losses"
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

// Brokers returns the settings that topics inherit in an image.
func (c Cluster) Brokers(im *metadata.Image) *config.Broker {
	return clusterconfig.Of(c.Config, im)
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

	Patterns *Patterns // of Link

	conn *connection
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

// look reads the topics of the source.
func (c Cluster) look(ctx context.Context, conn *connection, im *metadata.Image, l *mirrorstate.Link) (*View, error) {
	patterns, err := CompilePatterns(l.Options)
	if err != nil {
		return nil, err
	}

	v := &View{Cluster: c, Link: l, Image: im, Local: mirrorstate.Topics(im)[l.Name], Patterns: patterns, conn: conn}
	v.SourceID, v.Remote, err = conn.topics(ctx, nil)
	if err != nil {
		return nil, err
	}
	v.Source = kafkasource.Source{Client: conn.client, HasGroup: patterns.groups}

	var missing []string // by name, the source says whether they are deleted or hidden
	for _, t := range v.In(mirrorstate.Following, mirrorstate.Orphaned, mirrorstate.Diverged) {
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
		if id, had := created[source.Name]; has[source.Name] || had && id == source.ID {
			continue
		}
		if source.Internal || !v.Patterns.Selects(source.Name) {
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
	brokers := v.Brokers(v.Image)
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
			// An archive's leader finds that the source starts later, and stores the loss.
			start := int64(0)
			if int(p.Number) < t.Initial || v.Link.FollowDeletes {
				start = p.Start
			}
			edit.Starts = append(edit.Starts, start)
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
	for _, t := range v.In(mirrorstate.Following, mirrorstate.Orphaned, mirrorstate.Diverged) {
		edit, changes, err := v.followState(ctx, t)
		problems = append(problems, err)
		if changes {
			edits = append(edits, edit)
			continue
		}

		hasGrown := len(v.SourceOf(t).Partitions) > len(t.Partitions)
		if err == nil && t.State == mirrorstate.Following && (settings || hasGrown) {
			planned = append(planned, t)
		}
	}
	problems = append(problems, v.finishResyncs(ctx)...)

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

// followState returns the edit for a topic whose source was deleted, recreated or replaced, or is back. It then also
// sets t.State. The error is a problem for the status.
func (v *View) followState(ctx context.Context, t *mirrorstate.Topic) (_ mirrors.TopicEdit, changes bool, _ error) {
	was := t.State
	err := CheckOrigin(t, v.SourceID, v.SourceOf(t))
	reason, hasDiverged := errors.AsType[divergence](err)

	switch {
	case errors.Is(err, errRecreated):
		t.State = mirrorstate.FailingOver
		t.Recreated = true
		t.Unattended = true
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		t.State = mirrorstate.Orphaned
	case was == mirrorstate.Diverged: // until a user resumes or resyncs it
	case hasDiverged:
		t.State = mirrorstate.Diverged
		t.Reason = string(reason)
	case err != nil:
		return mirrors.TopicEdit{}, false, err
	case was == mirrorstate.Orphaned: // the source has restored the topic, or its metadata was stale
		// Without ids, it may as well be a new topic.
		if t.TopicID != uuid.Nil && v.SourceOf(t).ID == t.TopicID {
			err = v.Store.WithdrawLosses(ctx, t.ID, losses.SourceDeleted)
		}
		if err != nil {
			return mirrors.TopicEdit{}, false, err
		}
		t.State = mirrorstate.Following
		t.Reason = ""
	}

	if t.State == was {
		return mirrors.TopicEdit{}, false, nil
	}
	edit := mirrors.SetState(t, t.State)
	edit.Stop = t.State == mirrorstate.FailingOver
	return edit, true, nil
}
