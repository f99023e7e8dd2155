// Package mirrorops has the operations of varve mirror, such as create, promote and failover. They change the state
// in Postgres that package mirror follows. admin.Service authorizes and audits them.
package mirrorops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/mirrors"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// A Request names a link and some of its topics, by their names here.
type Request struct {
	Name          string   `json:"name"`
	Topics        []string `json:"topics,omitempty"`
	All           bool     `json:"all,omitempty"`            // promote and failover need it in place of Topics
	QuietMs       int64    `json:"quiet_ms"`                 // promote: for how long the source must stand still
	RunningGroups bool     `json:"running_groups,omitempty"` // promote: although groups are in use there
	KeepAs        string   `json:"keep_as,omitempty"`        // resync: the new name of the old copy
	DryRun        bool     `json:"dry_run"`

	AllowLoss bool `json:"allow_loss,omitempty"` // accept the side effects of the plan
	// DiscardHistory lets promote and failover begin compaction without a fork of what the archive has.
	DiscardHistory bool `json:"discard_history,omitempty"`
	// These say which offsets a promotion takes for groups that have moved in both clusters. * names all groups.
	SourceOffsets []string `json:"source_offsets,omitempty"`
	LocalOffsets  []string `json:"local_offsets,omitempty"`
}

// A Change is what an operation has done, or would do.
type Change struct {
	Topics       []TopicChange `json:"topics"`
	CappedGroups []string      `json:"capped_groups,omitempty"`
	LocalGroups  []string      `json:"local_groups,omitempty"`
	CopiedGroups []string      `json:"copied_groups,omitempty"` // that a promotion has given the source's offsets
	DryRun       bool          `json:"dry_run"`
	Plan         plan.Plan     `json:"plan,omitzero"`
}

// A TopicChange has the new state of a topic.
type TopicChange struct {
	Topic   string            `json:"topic"`
	State   mirrorstate.State `json:"state"`
	LastLag *int64            `json:"last_lag,omitempty"` // of a failover: when the source was last seen
	Aborted int               `json:"aborted_transactions,omitempty"`
	History string            `json:"history,omitempty"` // the fork that keeps what compaction removes
}

// An Operation is one Request at work.
type Operation struct {
	mirror.Cluster
	Request
	Image *metadata.Image // from Postgres
	Say   func(string)
	// Fork makes a topic that shares all records of another.
	Fork   func(ctx context.Context, topic, as string) error
	Result Change

	histories []string // the forks that the plan has named
}

// approve shows the plan in o.Result, and returns an error if it has side effects that the request does not allow.
// Every operation calls it before its first change.
func (o *Operation) approve() error {
	for _, line := range o.Result.Plan.Lines() {
		o.Say(line)
	}
	return o.Result.Plan.Check(o.AllowLoss)
}

// ErrUnknown returns the error for a link that does not exist.
func ErrUnknown(name string) error {
	return fmt.Errorf("there is no mirror %q: see varve mirror status", kafkaerr.Shorten(name))
}

// choose returns the named topics, or else all, that can go from one of some states to another.
func (o *Operation) choose(to mirrorstate.State, from ...mirrorstate.State) (chosen []*mirrorstate.Topic, _ error) {
	all, exists := mirrorstate.Topics(o.Image)[o.Name]
	if !exists {
		return nil, ErrUnknown(o.Name)
	}
	named := map[string]bool{}
	for _, name := range o.Topics {
		if t := mirrorstate.TopicOf(o.Image.ByName[name]); t == nil || t.Link != o.Name || !t.IsVisible() {
			return nil, fmt.Errorf("mirror %s has no topic %q", o.Name, kafkaerr.Shorten(name))
		}
		named[name] = true
	}
	for _, t := range all {
		switch {
		case !named[t.Name] && (len(named) > 0 || t.State == mirrorstate.Detached):
		case slices.Contains(from, t.State):
			chosen = append(chosen, t)
		case t.State != to && (named[t.Name] || o.All):
			return nil, fmt.Errorf("topic %s is %s: see varve mirror status %s", t.Name, t.State, o.Name)
		}
	}
	return chosen, nil
}

func (o *Operation) note(topic string, state mirrorstate.State) *TopicChange {
	if o.DryRun {
		o.Say(fmt.Sprintf("topic %s would be %s", topic, state))
	} else {
		o.Say(fmt.Sprintf("topic %s is %s", topic, state))
	}
	o.Result.Topics = append(o.Result.Topics, TopicChange{Topic: topic, State: state})
	return &o.Result.Topics[len(o.Result.Topics)-1]
}

// move changes the states of topics. Without named ones, it also replaces the link by the result of change.
func (o *Operation) move(ctx context.Context, change func(mirrorstate.Link) *mirrorstate.Link, to mirrorstate.State,
	from ...mirrorstate.State) error {
	link := mirrorstate.LinkOf(o.Image, o.Name)
	topics, err := o.choose(to, from...)
	if err != nil || link == nil {
		return cmp.Or(err, ErrUnknown(o.Name))
	}

	edit := mirrors.Edit{From: link, To: link, DryRun: o.DryRun}
	if len(o.Topics) == 0 || to == mirrorstate.Following { // a topic needs its metadata
		edit.To = change(*link)
	}
	if len(o.Topics) == 0 && to == mirrorstate.Following {
		topics, err = o.selected(link, topics)
	}
	if edit.To == nil {
		o.Result.Plan.Remove("mirror %s: its %s stay read-only, and get no more records", o.Name,
			textfmt.Count(len(topics), "following topic"))
	}
	if err := cmp.Or(err, o.approve()); err != nil {
		return err
	}

	for _, t := range topics {
		t.Reason = ""
		edit.Topics = append(edit.Topics, mirrors.SetState(t, to))
	}
	if err := o.Store.EditMirror(ctx, edit); err != nil {
		return err
	}
	for _, t := range topics {
		o.note(t.Name, to)
	}
	return nil
}

// selected returns those of topics that the link's patterns ask for.
func (o *Operation) selected(link *mirrorstate.Link, topics []*mirrorstate.Topic) (chosen []*mirrorstate.Topic,
	_ error) {
	patterns, err := mirror.CompilePatterns(link.Options)
	if err != nil {
		return nil, err
	}

	for _, t := range topics {
		if patterns.Selects(t.Source) {
			chosen = append(chosen, t)
		} else {
			o.Result.Plan.Change("topic %s stays %s, because the mirror's patterns leave it out", t.Name, t.State)
		}
	}
	return chosen, nil
}

func setPaused(paused bool) func(mirrorstate.Link) *mirrorstate.Link {
	return func(l mirrorstate.Link) *mirrorstate.Link {
		l.Paused = paused
		return &l
	}
}

var running = []mirrorstate.State{mirrorstate.Following, mirrorstate.Orphaned, mirrorstate.Stopping}

// Pause stops the copying.
func (o *Operation) Pause(ctx context.Context) error {
	return o.move(ctx, setPaused(true), mirrorstate.Paused, running...)
}

// Resume has leaders compare their logs with the source, and go on.
func (o *Operation) Resume(ctx context.Context) error {
	return o.move(ctx, setPaused(false), mirrorstate.Following, mirrorstate.Paused, mirrorstate.Stopping,
		mirrorstate.Diverged)
}

// Delete removes the link, and pauses its topics.
func (o *Operation) Delete(ctx context.Context) error {
	if len(o.Topics) > 0 {
		return errors.New("a mirror is deleted as a whole: delete a topic with varve topic delete")
	}
	return o.move(ctx, func(mirrorstate.Link) *mirrorstate.Link { return nil }, mirrorstate.Paused, running...)
}

// PauseAll pauses every link and topic of a restored database. It returns the names of the links.
func PauseAll(ctx context.Context, store *postgres.Store) (names []string, _ error) {
	im, err := store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	for name, topics := range mirrorstate.Topics(im) {
		edit := mirrors.Edit{From: mirrorstate.LinkOf(im, name)}
		if edit.From != nil {
			edit.To = setPaused(true)(*edit.From)
		}
		for _, t := range topics {
			if slices.Contains(running, t.State) {
				edit.Topics = append(edit.Topics, mirrors.SetState(t, mirrorstate.Paused))
			}
		}
		if edit.From != nil || edit.Topics != nil {
			names, err = append(names, name), cmp.Or(err, store.EditMirror(ctx, edit))
		}
	}
	slices.Sort(names)
	return names, err
}

// connect returns a view of the link, which the caller closes.
func (o *Operation) connect(ctx context.Context) (*mirror.View, error) {
	link := mirrorstate.LinkOf(o.Image, o.Name)
	if link == nil {
		return nil, ErrUnknown(o.Name)
	}

	v, err := o.Connect(ctx, o.Image, link)
	if err != nil {
		return nil, err
	}
	if v.SourceID != link.Cluster {
		v.Close()
		return nil, fmt.Errorf("the source is cluster %q now, and was %q", v.SourceID, link.Cluster)
	}
	return v, nil
}
