package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/newtopic"
	"varve/metadata"
	"varve/server"
)

// CheckNames returns an error if a new topic cannot get the name as, or if one of others cannot be
// the name of a topic.
func CheckNames(as string, others ...string) error {
	if metadata.IsHidden(as) {
		return fmt.Errorf("topic name %q is reserved for deleted topics: choose another name", as)
	}
	for _, name := range append([]string{as}, others...) {
		if err := server.CheckTopicName(name); err != nil {
			return fmt.Errorf("topic name %q: %w", name, err)
		}
	}
	return nil
}

// A RestoreRequest names a deleted topic.
type RestoreRequest struct {
	Topic string `json:"topic"`
	As    string `json:"as"` // its new name; empty: the one that it had
}

// Restore undoes the deletion of a topic. Its list of ranges is always empty. If partitions stay offline although
// their brokers are live, the topic is restored and the error says so.
func (s *Service) Restore(ctx context.Context, who Caller, req RestoreRequest,
	progress Progress) ([]newtopic.Range, error) {
	as := cmp.Or(req.As, req.Topic)
	if err := CheckNames(as, req.Topic); err != nil {
		return nil, err
	}
	if err := requireToUndo(who, req.Topic); err != nil {
		return nil, err
	}
	if err := requireToFill(who, as); err != nil {
		return nil, err
	}
	deletions, err := s.Store.TopicDeletions(ctx)
	if err != nil {
		return nil, err
	}

	mayLackMarkers, err := s.Store.MayLackMarkers(ctx, req.Topic)
	if err != nil {
		return nil, err
	}
	before, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	// The store asks while it holds the topic, so no other one of that name can take its place.
	var refusal error
	var restored metadata.TopicID
	err = s.Store.RestoreTopicIf(ctx, req.Topic, as, func(id metadata.TopicID, groups []string) error {
		restored = id
		refusal = requireDeleter(who, id, deletions)
		if refusal == nil {
			refusal = requireToCommit(who, as, groups)
		}
		return refusal
	})
	if refusal != nil {
		return nil, refusal
	}

	who.Audit(kmsg.ACLOperationCreate, TopicResource(as), "the deleted topic "+req.Topic, err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, whyNotRestorable(ctx, s.Store, req.Topic, as)
	}
	if err != nil {
		return nil, newtopic.WhyNotMade(as, err)
	}
	err = s.awaitOnline(ctx, restored, as, before.Topics[restored] == nil, progress)
	if mayLackMarkers {
		progress.send(Event{Text: "it had no replicas meanwhile: a transaction that ended in that time counts as " +
			"aborted in it, unless Postgres still proves its commit. Its leader logs each"})
	}
	return []newtopic.Range{}, err
}

// A RecordsRequest names a topic whose removed records are to come back as the topic As.
type RecordsRequest struct {
	Topic  string `json:"topic"`
	As     string `json:"as"`             // a dry run needs none
	Part   int    `json:"part,omitempty"` // of a compacted topic; 0: the first one
	DryRun bool   `json:"dry_run"`
}

// RestoreRecords makes a topic of what was removed from another one. It waits for the uploads of
// these records, and copies them in the bucket.
func (s *Service) RestoreRecords(ctx context.Context, who Caller, req RecordsRequest,
	progress Progress) ([]newtopic.Range, error) {
	if err := requireToUndo(who, req.Topic); err != nil {
		return nil, err
	}
	if req.Part < 0 {
		return nil, fmt.Errorf("there is no part %d: the first one is 1", req.Part)
	}
	if !req.DryRun {
		if err := CheckNames(req.As); err != nil {
			return nil, err
		}

		if err := requireOnTopic(who, req.Topic, kmsg.ACLOperationDescribeConfigs); err != nil {
			return nil, fmt.Errorf("%w, whose settings the new topic gets. An administrator can give it with "+
				"varve security acl create", err)
		}
		if err := requireToFill(who, req.As); err != nil {
			return nil, err
		}
	}

	r := recordsRestore{topic: req.Topic, as: req.As, part: max(req.Part, 1), dryRun: req.DryRun,
		progress: progress, out: progress.Lines(), service: s, store: s.Store, ask: s.Ask}
	err := r.run(ctx)
	if !req.DryRun {
		who.Audit(kmsg.ACLOperationCreate, TopicResource(req.As), "the removed records of "+req.Topic, err)
	}
	return append([]newtopic.Range{}, r.shown...), err
}
