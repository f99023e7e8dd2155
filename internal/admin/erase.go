package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// maxErasedKeys bounds the keys of one erasure: every broker holds their hashes in memory.
const maxErasedKeys = 100_000

// An EraseRequest asks to erase all records with some keys from a topic.
type EraseRequest struct {
	Topic string `json:"topic"`
	// TopicID chooses among the topics that have or had the name. Empty: the one that exists, or
	// else the one that was deleted last.
	TopicID      string   `json:"topic_id,omitempty"`
	Keys         [][]byte `json:"keys"`
	DryRun       bool     `json:"dry_run"`                 // the brokers only search
	ValidateOnly bool     `json:"validate_only,omitempty"` // nothing starts
	FullScan     bool     `json:"full_scan,omitempty"`     // no segment is skipped for its key filter
}

// Validate returns an error if no cluster could do what r asks. It never quotes a key.
func (r EraseRequest) Validate() error {
	if i := slices.IndexFunc(r.Keys, func(key []byte) bool { return len(key) == 0 }); i >= 0 {
		return fmt.Errorf("key number %d is empty: leave it out", i+1)
	}
	switch {
	case len(r.Keys) == 0:
		return errors.New("no key is given: name at least one")
	case len(r.Keys) > maxErasedKeys:
		return fmt.Errorf("%d keys are too many: erase at most %d at a time", len(r.Keys), maxErasedKeys)
	}
	return nil
}

// An EraseResult names the erasure that has started, and its topic.
type EraseResult struct {
	ID        uuid.UUID  `json:"id,omitzero"` // zero with ValidateOnly
	Joined    bool       `json:"joined"`      // an erasure of the same keys was under way, and ID is that one
	TopicID   uuid.UUID  `json:"topic_id"`
	DeletedAt *time.Time `json:"deleted_at"` // nil: the topic exists
	// KeyIndexes has for each key of the request the number by which ErasureStatus refers to it. It
	// is stored nowhere.
	KeyIndexes []int `json:"key_indexes,omitempty"`
	// ColdBytes is how much the brokers read of objects in colder storage classes, also in a dry run.
	ColdBytes int64 `json:"cold_bytes,omitempty"`
	// Estimate is nil if the bucket has no segment of the topic.
	Estimate *EraseEstimate `json:"estimate,omitempty"`
	// DeadLetterTopics may have copies of the records, and are not erased with this topic.
	DeadLetterTopics []DeadLetterTopic `json:"dead_letter_topics,omitempty"`
	Mirror           string            `json:"mirror,omitempty"` // what is left at the topic's source
}

// requireToErase returns an error unless the caller may start and see erasures of a topic. DELETE
// is not enough: all else that it allows can be undone.
func requireToErase(who Caller, topic string) error {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return err
	}
	return requireOnTopic(who, topic, kmsg.ACLOperationDelete)
}

// Erase starts an erasure, which the brokers carry out, and does not wait for it. No error and no
// audit event has a key.
func (s *Service) Erase(ctx context.Context, who Caller, req EraseRequest, _ Progress) (EraseResult, error) {
	if err := requireToErase(who, req.Topic); err != nil {
		return EraseResult{}, err
	}
	if err := req.Validate(); err != nil {
		return EraseResult{}, err
	}
	result, err := s.findErasable(ctx, req)
	if err == nil {
		result.ColdBytes, err = s.Store.ColdBytes(ctx, result.TopicID)
	}
	if err == nil {
		result.DeadLetterTopics, err = s.deadLetterTopics(ctx, result.TopicID)
	}
	if err == nil {
		result.Mirror, err = s.mirrorAdvice(ctx, result.TopicID)
	}
	if err == nil {
		result.Estimate, err = s.estimateErasure(ctx, result.TopicID)
	}
	if err != nil || req.ValidateOnly {
		return result, err
	}

	var keys metadata.KeySet
	result.ID, keys, result.Joined, err = s.Store.StartErasureScan(ctx,
		postgres.ErasureRequest{Topic: result.TopicID, Keys: req.Keys, DryRun: req.DryRun, By: who.String()},
		req.FullScan)
	index := keys.Indexer()
	for _, key := range req.Keys {
		result.KeyIndexes = append(result.KeyIndexes, index(key))
	}

	// A request that fails may have committed, so the event has the id whenever there is one.
	detail := "erasure"
	if req.DryRun {
		detail = "dry run"
	}
	if result.ID != uuid.Nil {
		detail += " " + result.ID.String()
	}
	detail += " of " + textfmt.Count(metadata.NewKeySet(nil, req.Keys).Len(), "key")
	who.Audit(kmsg.ACLOperationDelete, TopicResource(req.Topic), detail, err)
	return result, err
}

// findErasable returns the topic that req means, or why nothing can be erased in it.
func (s *Service) findErasable(ctx context.Context, req EraseRequest) (found EraseResult, err error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return found, err
	}
	if err := im.CheckLevel(feature.Transactions); err != nil {
		return found, fmt.Errorf("nothing can be erased yet: %w", err)
	}
	isMeant := func(id metadata.TopicID) bool { return req.TopicID == "" || req.TopicID == id.String() }

	// The hidden name of a deleted topic would escape the ACLs of its real one.
	if t := im.ByName[req.Topic]; t.IsVisible() && isMeant(t.ID) {
		if t.IsInternal() {
			return found, fmt.Errorf("topic %s is internal, and brokers would write the keys again: delete the "+
				"groups, then delete the topic", t.Name)
		}
		return EraseResult{TopicID: t.ID}, nil
	}
	deleted, err := deletedTopics(ctx, s.Store, req.Topic)
	if err != nil {
		return found, err
	}
	for _, t := range deleted {
		if isMeant(t.ID) {
			return EraseResult{TopicID: t.ID, DeletedAt: new(t.DeletedAt.UTC())}, nil
		}
	}
	if req.TopicID != "" {
		return found, fmt.Errorf("`topic_id` %s is no deleted topic %s that can be restored", req.TopicID, req.Topic)
	}
	return found, fmt.Errorf("there is no topic %s", req.Topic)
}

// An ErasureRef names an erasure.
type ErasureRef struct {
	Topic string `json:"topic"` // its name when the erasure started
	ID    string `json:"id"`
}

// An ErasureStatusRequest asks how far an erasure has come.
type ErasureStatusRequest struct {
	ErasureRef
	// Brief leaves out the receipt until the erasure has ended: it may list a million objects.
	Brief bool `json:"brief,omitempty"`
}

// An ErasureStatus says how far an erasure has come.
type ErasureStatus struct {
	Round      int      `json:"round"`
	Found      int64    `json:"found"`       // files and objects that have such records
	WaitingFor []string `json:"waiting_for"` // empty: it has ended
	Receipt    *Receipt `json:"receipt,omitempty"`
	// UnmatchedIndexes are the EraseResult.KeyIndexes that Receipt.UnmatchedKeys counts, ascending.
	UnmatchedIndexes []int `json:"unmatched_indexes,omitempty"`
}

// ErasureStatus returns the state of an erasure at once.
func (s *Service) ErasureStatus(ctx context.Context, who Caller, req ErasureStatusRequest,
	_ Progress) (ErasureStatus, error) {
	state, err := s.findErasure(ctx, who, req.ErasureRef)
	if err != nil {
		return ErasureStatus{}, err
	}
	status := ErasureStatus{Round: state.Round, Found: state.Found, WaitingFor: []string{}}
	if state.DoneAt == nil {
		status.WaitingFor = awaited(state)
	}
	if state.DoneAt != nil || !req.Brief {
		status.Receipt, err = s.readReceipt(ctx, state)
	}
	if err == nil && status.Receipt != nil {
		err = s.addSource(ctx, status.Receipt)
	}
	if err == nil && state.DoneAt != nil {
		var known bool
		if status.UnmatchedIndexes, known, err = s.Store.UnmatchedKeys(ctx, state.ID); known {
			status.Receipt.UnmatchedKeys = new(len(status.UnmatchedIndexes))
		}
	}
	return status, err
}

// CloseErasure cleans up when a caller has stopped waiting. It forgets a dry run, ended or not.
// A real erasure goes on, and keeps its receipt.
func (s *Service) CloseErasure(ctx context.Context, who Caller, req ErasureRef, _ Progress) (struct{}, error) {
	state, err := s.findErasure(ctx, who, req)
	if err != nil {
		return struct{}{}, err
	}
	if state.DryRun {
		err = s.Store.DropDryRun(ctx, state.ID)
	}
	return struct{}{}, err
}

// findErasure returns an erasure that the caller may see. Its topic may be gone, or have another name.
func (s *Service) findErasure(ctx context.Context, who Caller,
	ref ErasureRef) (state postgres.ErasureState, err error) {
	if err := requireToErase(who, ref.Topic); err != nil {
		return state, err
	}
	err = postgres.ErrNoErasure
	if id, malformed := uuid.Parse(ref.ID); malformed == nil && id != uuid.Nil {
		state, err = s.Store.ErasureState(ctx, id)
	}
	switch {
	case errors.Is(err, postgres.ErrNoErasure):
		return state, fmt.Errorf("%s is no erasure: varve tier explain %s lists them. If a failover of Postgres has "+
			"lost it, erase the keys again", ref.ID, ref.Topic)
	case err == nil && state.Topic != ref.Topic:
		return state, fmt.Errorf("erasure %s was asked for in topic %s: give that name", state.ID, state.Topic)
	}
	return state, err
}

// awaited says what an erasure that is under way waits for.
func awaited(s postgres.ErasureState) (what []string) {
	if !s.TopicExists {
		return []string{"the topic was deleted: if it can be restored, repeat the command with the keys"}
	}

	for _, b := range s.Brokers {
		switch {
		case b.Away && b.Round < s.Round && !s.DryRun:
			what = append(what, fmt.Sprintf("broker %d is away: start it, or destroy its disks and unregister it",
				b.ID))
		case b.Away:
		case b.Doing != "":
			what = append(what, fmt.Sprintf("broker %d, %s", b.ID, b.Doing))
		case b.Round < s.Round:
			what = append(what, fmt.Sprintf("broker %d has yet to answer", b.ID))
		}
	}

	behind := func(p metadata.ErasurePartition) bool { return p.BucketRound < s.Round }
	if i := slices.IndexFunc(s.Partitions, behind); i >= 0 && len(what) == 0 {
		what = append(what, fmt.Sprintf("partition %d has no leader that has answered", s.Partitions[i].Partition))
	}
	if s.TableDue && len(what) == 0 {
		what = append(what, "the leader of partition 0 has yet to go through the table")
	}
	due := func(p metadata.ErasurePartition) bool { return p.Versions == metadata.VersionsDue }
	if i := slices.IndexFunc(s.Partitions, due); i >= 0 && len(what) == 0 {
		what = append(what, fmt.Sprintf("the leader of partition %d has yet to look for old versions in the bucket",
			s.Partitions[i].Partition))
	}
	if s.Undeleted > 0 && !s.DryRun {
		what = append(what, fmt.Sprintf("the bucket still has the old objects of %s, which go 2 minutes after they "+
			"were replaced (or varve.metadata.standby.lag.ms)", textfmt.Count(int(s.Undeleted), "segment")))
	}
	if s.TableUndeleted > 0 {
		what = append(what, fmt.Sprintf("the table still has %s to delete: old files, or uploads that the store may "+
			"yet complete", textfmt.Count(int(s.TableUndeleted), "object")))
	}
	if len(what) == 0 {
		what = append(what, "all brokers have finished this round")
	}
	return what
}
