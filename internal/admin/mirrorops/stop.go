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

	"varve/internal/base/wait"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/store/mirrors"
)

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
		t.Unattended = false // the controller must not finish what this command begins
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
			pending = cmp.Or(pending, mirror.CheckStopped(t, ends))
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
