package main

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

// checkNames returns an error if a new topic cannot get the name as, or if one of others cannot be
// the name of a topic.
func checkNames(as string, others ...string) error {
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

// A restoreTask undoes the deletion of a topic.
type restoreTask struct {
	Topic string `json:"topic"`
	As    string `json:"as"` // its new name; empty: the one that it had
}

func (*restoreTask) path() string { return "topics/restore" }

func (t *restoreTask) do(ctx context.Context, at site) (any, error) {
	as := cmp.Or(t.As, t.Topic)
	if err := checkNames(as, t.Topic); err != nil {
		return nil, err
	}
	if err := requireToUndo(at.rights, t.Topic); err != nil {
		return nil, err
	}
	if err := requireToFill(at.rights, as); err != nil {
		return nil, err
	}
	deletions, err := at.store.TopicDeletions(ctx)
	if err != nil {
		return nil, err
	}

	// The store asks while it holds the topic, so no other one of that name can take its place.
	var refusal error
	err = at.store.RestoreTopicIf(ctx, t.Topic, as, func(id metadata.TopicID, groups []string) error {
		refusal = requireDeleter(at.rights, id, deletions)
		if refusal == nil {
			refusal = requireToCommit(at.rights, as, groups)
		}
		return refusal
	})
	if refusal != nil {
		return nil, refusal
	}

	at.rights.Made(as, "the deleted topic "+t.Topic, err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, whyNotRestorable(ctx, at.store, t.Topic, as)
	}
	if err != nil {
		return nil, whyNotMade(as, err)
	}
	_, err = fmt.Fprintf(at.out, "topic %s is back\n", as)
	return []shownRange{}, err
}

// A recordsTask makes a topic of what was removed from another one.
type recordsTask struct {
	Topic  string `json:"topic"`
	As     string `json:"as"`             // a dry run needs none
	Part   int    `json:"part,omitempty"` // of a compacted topic; 0: the first one
	DryRun bool   `json:"dry_run"`
}

func (*recordsTask) path() string { return "topics/restore-records" }

func (t *recordsTask) do(ctx context.Context, at site) (any, error) {
	if err := requireToUndo(at.rights, t.Topic); err != nil {
		return nil, err
	}
	if t.Part < 0 {
		return nil, fmt.Errorf("there is no part %d: the first one is 1", t.Part)
	}
	if !t.DryRun {
		if err := checkNames(t.As); err != nil {
			return nil, err
		}

		if err := requireOnTopic(at.rights, t.Topic, kmsg.ACLOperationDescribeConfigs); err != nil {
			return nil, fmt.Errorf("%w, whose settings the new topic gets. An administrator can give it with "+
				"varve security acl create", err)
		}
		if err := requireToFill(at.rights, t.As); err != nil {
			return nil, err
		}
	}

	r := recovery{topic: t.Topic, as: t.As, part: max(t.Part, 1), dryRun: t.DryRun, out: at.out,
		remote: at.remote, cfg: at.cfg, store: at.store, ask: at.ask}
	err := r.run(ctx)
	if !t.DryRun {
		at.rights.Made(t.As, "the removed records of "+t.Topic, err)
	}
	return append([]shownRange{}, r.shown...), err
}
