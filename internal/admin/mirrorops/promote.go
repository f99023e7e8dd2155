package mirrorops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/mirror"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// DefaultQuiet is that of Request.QuietMs.
const DefaultQuiet = 10 * time.Second

const (
	stopTimeout    = time.Minute
	catchUpTimeout = 10 * time.Second
	finishTimeout  = 5 * time.Second // of the steps that follow a promotion, or its failure

	pollInterval       = 200 * time.Millisecond
	leaderPollInterval = 20 * time.Millisecond
)

var readOnly = slices.Concat(running,
	[]mirrorstate.State{mirrorstate.Paused, mirrorstate.Diverged, mirrorstate.FailingOver, mirrorstate.Detached})

var errWhich = errors.New("name the topics, or give `all`")

// reload reads the image again, and returns topics as it has them.
func (o *Operation) reload(ctx context.Context, topics []*mirrorstate.Topic) (now []*mirrorstate.Topic, _ error) {
	im, err := o.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	o.Image = im
	for _, t := range topics {
		if !im.Topics[t.ID].IsVisible() {
			return nil, fmt.Errorf("topic %s was deleted", t.Name)
		}
		now = append(now, mirrorstate.TopicOf(im.Topics[t.ID]))
	}
	return now, nil
}

// stop gives topics a state in which their leaders report their ends, and then calls finish with those. It calls it
// again after an election.
func (o *Operation) stop(ctx context.Context, topics []*mirrorstate.Topic, state mirrorstate.State,
	finish func([]*mirrorstate.Topic, mirrorstate.Checkpoints) error) error {
	var edit mirrors.Edit
	for i, t := range topics {
		edit.Topics = append(edit.Topics, mirrors.SetState(t, state))
		edit.Topics[i].Stop = true
	}
	if err := o.Store.EditMirror(ctx, edit); err != nil {
		return err
	}
	var pending error
	for began := time.Now(); time.Since(began) < stopTimeout && wait.Sleep(ctx, pollInterval); {
		topics, err := o.reload(ctx, topics)
		ends, endsErr := o.Store.Checkpoints(ctx, mirror.IDsOf(topics))
		if pending = nil; err != nil || endsErr != nil {
			return cmp.Or(err, endsErr)
		}
		for _, t := range topics {
			if t.State != state {
				return fmt.Errorf("topic %s is %s: %s", t.Name, t.State, cmp.Or(t.Reason, "another command has run"))
			}
			for i, p := range t.Partitions {
				if c := ends[p.TopicPartition]; !c.Stopped || c.LeaderEpoch != p.LeaderEpoch {
					pending = fmt.Errorf("%s-%d does not stop: %s", t.Name, i,
						cmp.Or(c.Problem, "see varve cluster health, and repeat the command"))
				}
			}
		}
		if pending == nil {
			if pending = finish(topics, ends); !errors.Is(pending, mirrors.ErrChanged) && !kerr.IsRetriable(pending) {
				o.awaitLeaders(ctx, topics)
				return pending
			}
		}
	}
	return cmp.Or(ctx.Err(), pending)
}

// awaitLeaders waits a while until brokers know the topics' new epochs: producers do not retry a POLICY_VIOLATION.
func (o *Operation) awaitLeaders(ctx context.Context, topics []*mirrorstate.Topic) {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	if topics, _ = o.reload(ctx, topics); topics == nil { // the change is made in any case
		return
	}
	t := topics[0] // one transaction has changed all
	for id := range o.Image.Brokers {
		for o.Image.Live(id) {
			resp, _ := o.Ask(ctx, id,
				&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &t.Name}}})
			m, ok := resp.(*kmsg.MetadataResponse)
			if ok && len(m.Topics) > 0 && len(m.Topics[0].Partitions) > 0 &&
				m.Topics[0].Partitions[0].LeaderEpoch >= t.Partitions[0].LeaderEpoch ||
				!wait.Sleep(ctx, leaderPollInterval) {
				break
			}
		}
	}
}

func finalEdits(topics []*mirrorstate.Topic, to mirrorstate.State,
	ends mirrorstate.Checkpoints) (edits []mirrors.TopicEdit) {
	for i, t := range topics {
		t.Watched, t.Followed, t.Skipped, t.Reason = t.State == mirrorstate.Stopping, nil, nil, ""
		edits = append(edits, mirrors.SetState(t, to))
		edits[i].Final = ends
	}
	return edits
}

// Promote makes topics writable that have all of their source, and whose source is no longer in use. If it refuses,
// they go on following.
func (o *Operation) Promote(ctx context.Context) error {
	if o.All == (len(o.Topics) > 0) {
		return errWhich
	}
	topics, err := o.choose(mirrorstate.Promoted, mirrorstate.Following, mirrorstate.Stopping)
	if err != nil || topics == nil {
		return err
	}
	v, err := o.connect(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	groups, err := o.awaitQuiet(ctx, v, topics)
	if err == nil && !o.DryRun {
		err = o.promote(ctx, v, topics, groups)
	}
	if err != nil {
		return errors.Join(err, o.followAgain(ctx, topics))
	}
	for _, t := range topics {
		o.note(t.Name, mirrorstate.Promoted)
	}
	o.sayGroups()
	return nil
}

// awaitQuiet returns the groups of topics, unless that is nil with RunningGroups.
func (o *Operation) awaitQuiet(ctx context.Context, v *mirror.View,
	topics []*mirrorstate.Topic) (*kafkasource.Groups, error) {
	sources := v.SourcesOf(topics)
	for i, t := range topics {
		if err := mirror.CheckOrigin(t, v.SourceID, sources[i]); err != nil {
			return nil, fmt.Errorf("topic %s: %w", t.Name, err)
		} else if len(sources[i].Partitions) > len(t.Partitions) {
			return nil, fmt.Errorf("topic %s has just got partitions at the source: repeat the command", t.Name)
		}
	}
	var groups *kafkasource.Groups
	err := kafkasource.UpdateBounds(ctx, v.Source, kafkasource.PartitionsOf(sources))
	if err == nil && !o.RunningGroups {
		groups, err = v.Source.Groups(ctx, sources)
	}
	if err == nil {
		_, err = v.Source.AwaitQuiet(ctx, sources, config.Milliseconds(o.QuietMs), groups, o.Say)
	}
	if err != nil {
		return nil, err
	}
	for began := time.Now(); ; {
		err := checkCopied(v, topics, o.highWatermarks(ctx, topics))
		if err == nil || time.Since(began) > catchUpTimeout || !wait.Sleep(ctx, pollInterval) {
			return groups, err
		}
	}
}

// highWatermarks asks the leaders, whose checkpoints are seconds old.
func (o *Operation) highWatermarks(ctx context.Context, topics []*mirrorstate.Topic) mirrorstate.Checkpoints {
	var all []kafkaops.PartitionInfo
	for _, t := range topics {
		for i, p := range t.Partitions {
			all = append(all, kafkaops.PartitionInfo{TopicID: t.ID, Leader: int32(p.Leader),
				PartitionName: kafkaops.PartitionName{Topic: t.Name, Partition: int32(i)}})
		}
	}
	listed := kafkaops.ListOffsets(ctx, kafkaops.PeerLeaders(o.Ask), all, kafkaops.Latest, false)
	ends := mirrorstate.Checkpoints{}
	for _, p := range all {
		ends[metadata.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}] = mirrorstate.Checkpoint{
			End: listed[p.PartitionName].Offset, Problem: mirror.ProblemOf(listed[p.PartitionName].Err)}
	}
	return ends
}

func checkCopied(v *mirror.View, topics []*mirrorstate.Topic, ends mirrorstate.Checkpoints) error {
	for _, t := range topics {
		for i, p := range v.SourceOf(t).Partitions {
			if c := ends[t.Partitions[i].TopicPartition]; c.Problem != "" {
				return fmt.Errorf("%s-%d: %s", t.Name, i, c.Problem)
			} else if c.End != p.End {
				return fmt.Errorf("%s-%d is at offset %d, and its source at %d: see varve mirror status %s", t.Name, i,
					c.End, p.End, t.Link)
			}
		}
	}
	return nil
}

func (o *Operation) promote(ctx context.Context, v *mirror.View, topics []*mirrorstate.Topic,
	before *kafkasource.Groups) error {
	edits, problems := v.Plan(ctx, topics)
	err := cmp.Or(append(problems, v.SyncACLs(ctx))...)
	if err == nil && v.Link.ImportsSchemas() {
		o.Say("waiting for the next import of schemas")
		err = mirror.AwaitSchemas(ctx, o.Store, v.Link)
	}
	if err == nil && edits != nil {
		if err = o.Store.EditMirror(ctx, mirrors.Edit{Topics: edits}); errors.Is(err, mirrors.ErrChanged) {
			err = nil // the controller was faster
		}
	}
	topics, reloadErr := o.reload(ctx, topics)
	if err := cmp.Or(err, reloadErr); err != nil {
		return err
	} else if slices.ContainsFunc(topics,
		func(t *mirrorstate.Topic) bool { return !slices.Contains(running, t.State) }) {
		return mirrors.ErrChanged
	}

	o.Say("stopping the copy")
	return o.stop(ctx, topics, mirrorstate.Stopping, func(topics []*mirrorstate.Topic,
		ends mirrorstate.Checkpoints) error {
		o.Say("copying the offsets of groups")
		groups, err := v.Source.AwaitQuiet(ctx, v.SourcesOf(topics), 0, before, o.Say)
		v.Image = o.Image
		if err = cmp.Or(err, checkCopied(v, topics, ends)); err == nil {
			o.Result.CappedGroups, o.Result.LocalGroups, err = v.CopyOffsets(ctx, topics, groups,
				mirrorstate.FinalEpoch)
		}
		if err != nil {
			return err
		}
		o.Say("opening the topics for producers")
		return o.Store.EditMirror(ctx, mirrors.Edit{Topics: finalEdits(topics, mirrorstate.Promoted, ends)})
	})
}

// followAgain ends an unfinished promotion, also after the caller has gone.
func (o *Operation) followAgain(ctx context.Context, topics []*mirrorstate.Topic) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	topics, err := o.reload(ctx, topics)
	edit := mirrors.Edit{DryRun: o.DryRun}
	for _, t := range topics {
		if t.State == mirrorstate.Stopping {
			edit.Topics = append(edit.Topics, mirrors.SetState(t, mirrorstate.Following))
		}
	}
	if edit.Topics == nil {
		return err
	}
	return o.Store.EditMirror(ctx, edit)
}

// Failover makes topics writable as they are. It does not ask the source.
func (o *Operation) Failover(ctx context.Context) error {
	if o.All == (len(o.Topics) > 0) {
		return errWhich
	}
	topics, err := o.choose(mirrorstate.Promoted, readOnly...)
	if err != nil {
		return err
	}
	status, err := o.Status(ctx, o.Image, o.Name)
	ends, endsErr := o.Store.Checkpoints(ctx, mirror.IDsOf(topics))
	if err = cmp.Or(err, endsErr); err == nil && !o.DryRun {
		err = o.stop(ctx, topics, mirrorstate.FailingOver, func(now []*mirrorstate.Topic,
			at mirrorstate.Checkpoints) error {
			edit := mirrors.Edit{Topics: finalEdits(now, mirrorstate.Promoted, at)}
			if link := mirrorstate.LinkOf(o.Image, o.Name); link != nil && o.All {
				edit.From, edit.To = link, setPaused(true)(*link)
			}
			ends = at
			return o.Store.EditMirror(ctx, edit)
		})
	}
	if err != nil {
		return err
	}
	for _, t := range topics {
		change, lag, seen := o.note(t.Name, mirrorstate.Promoted), int64(0), time.Now()
		for _, p := range t.Partitions {
			c := ends[p.TopicPartition]
			lag, change.Aborted = lag+max(c.SourceEnd-c.End+int64(c.Aborted), 0), change.Aborted+c.Aborted
			if c.Seen.Before(seen) {
				seen = c.Seen
			}
		}
		if seen.IsZero() {
			o.Say("  how much it lacks is unknown")
		} else {
			change.LastLag = &lag
			o.Say(fmt.Sprintf("  it lacks %d offsets, and all that its source got after %s", lag, textfmt.UTC(seen)))
		}
		if change.Aborted > 0 {
			o.Say(fmt.Sprintf("  aborted %s, which other partitions may have as committed",
				textfmt.Count(change.Aborted, "open transaction")))
		}
	}
	o.Result.CappedGroups, o.Result.LocalGroups = status.CappedGroups, status.LocalGroups
	o.sayGroups()
	return nil
}

func (o *Operation) sayGroups() {
	if groups := o.Result.CappedGroups; len(groups) > 0 {
		o.Say("these groups were further at the source than here: " + kafkasource.SomeOf(groups))
	}
	if groups := o.Result.LocalGroups; len(groups) > 0 {
		o.Say("warning: these groups are in use here, and keep their own offsets: " + kafkasource.SomeOf(groups))
	}
	if !o.DryRun {
		o.Say("start producers and consumers with this cluster's address")
	}
}
