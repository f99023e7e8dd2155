package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/server"
)

// CheckNames returns an error if a new topic cannot get the name as, or if one of others cannot be
// the name of a topic.
func CheckNames(as string, others ...string) error {
	if metadata.IsHidden(as) {
		return fmt.Errorf("topic name %q is reserved for varve topic erase: choose another name", as)
	}
	for _, name := range append([]string{as}, others...) {
		if err := server.CheckTopicName(name); err != nil {
			return fmt.Errorf("topic name %q: %w", name, err)
		}
	}
	return nil
}

// A RestoreTask undoes the deletion of a topic.
type RestoreTask struct {
	Topic string `json:"topic"`
	As    string `json:"as"` // its new name; empty: the one that it had
}

func (*RestoreTask) Path() string { return "topics/restore" }

func (t *RestoreTask) Do(ctx context.Context, at Environment) (any, error) {
	as := cmp.Or(t.As, t.Topic)
	if err := CheckNames(as, t.Topic); err != nil {
		return nil, err
	}
	if err := requireToUndo(at.Caller, t.Topic); err != nil {
		return nil, err
	}
	if err := requireToFill(at.Caller, as); err != nil {
		return nil, err
	}
	deletions, err := at.Store.TopicDeletions(ctx)
	if err != nil {
		return nil, err
	}

	// The store asks while it holds the topic, so no other one of that name can take its place.
	var refusal error
	err = at.Store.RestoreTopicIf(ctx, t.Topic, as, func(id metadata.TopicID, groups []string) error {
		refusal = requireDeleter(at.Caller, id, deletions)
		if refusal == nil {
			refusal = requireToCommit(at.Caller, as, groups)
		}
		return refusal
	})
	if refusal != nil {
		return nil, refusal
	}

	at.Caller.Made(as, "the deleted topic "+t.Topic, err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, whyNotRestorable(ctx, at.Store, t.Topic, as)
	}
	if err != nil {
		return nil, whyNotMade(as, err)
	}
	_, err = fmt.Fprintf(at.Out, "topic %s is back\n", as)
	return []ShownRange{}, err
}

// A RecordsTask makes a topic of what was removed from another one.
type RecordsTask struct {
	Topic  string `json:"topic"`
	As     string `json:"as"`             // a dry run needs none
	Part   int    `json:"part,omitempty"` // of a compacted topic; 0: the first one
	DryRun bool   `json:"dry_run"`
}

func (*RecordsTask) Path() string { return "topics/restore-records" }

func (t *RecordsTask) Do(ctx context.Context, at Environment) (any, error) {
	if err := requireToUndo(at.Caller, t.Topic); err != nil {
		return nil, err
	}
	if t.Part < 0 {
		return nil, fmt.Errorf("there is no part %d: the first one is 1", t.Part)
	}
	if !t.DryRun {
		if err := CheckNames(t.As); err != nil {
			return nil, err
		}

		if err := requireOnTopic(at.Caller, t.Topic, kmsg.ACLOperationDescribeConfigs); err != nil {
			return nil, fmt.Errorf("%w, whose settings the new topic gets. An administrator can give it with "+
				"varve security acl create", err)
		}
		if err := requireToFill(at.Caller, t.As); err != nil {
			return nil, err
		}
	}

	r := recordsRestore{topic: t.Topic, as: t.As, part: max(t.Part, 1), dryRun: t.DryRun, out: at.Out,
		remote: at.Remote, cfg: at.Cfg, store: at.Store, ask: at.Ask}
	err := r.run(ctx)
	if !t.DryRun {
		at.Caller.Made(t.As, "the removed records of "+t.Topic, err)
	}
	return append([]ShownRange{}, r.shown...), err
}
