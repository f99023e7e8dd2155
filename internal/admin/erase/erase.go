// Package erase starts the erasure of keys from a topic, and makes its receipt. The brokers do the work, and
// admin.Service authorizes and audits it. See docs/internals/design/0009-erase.md.
package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/textfmt"
	"varve/internal/bucket"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/registry/recordkey"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// maxErasedKeys bounds the keys of one erasure: every broker holds their hashes in memory.
const maxErasedKeys = 100_000

// A Request asks to erase all records with some keys from a topic.
type Request struct {
	Topic string `json:"topic"`
	// TopicID chooses among the topics that have or had the name. Empty: the one that exists, or
	// else the one that was deleted last.
	TopicID      string   `json:"topic_id,omitempty"`
	Keys         [][]byte `json:"keys"`
	DryRun       bool     `json:"dry_run"`                 // the brokers only search
	ValidateOnly bool     `json:"validate_only,omitempty"` // nothing starts
	FullScan     bool     `json:"full_scan,omitempty"`     // no segment is skipped for its key filter
	// DecodeKeys has each key also match the records whose keys decode to it, by their schemas or as JSON.
	DecodeKeys bool `json:"decode_keys,omitempty"`
}

// NormalizedKeys returns Keys as the erasure compares them. Two spellings of one key are then equal.
func (r Request) NormalizedKeys() [][]byte {
	if !r.DecodeKeys {
		return r.Keys
	}
	keys := make([][]byte, len(r.Keys))
	for i, key := range r.Keys {
		keys[i] = recordkey.Normalize(key)
	}
	return keys
}

// Validate returns an error if no cluster could do what r asks. It never quotes a key.
func (r Request) Validate() error {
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

// A Result names the erasure that has started, and its topic.
type Result struct {
	ID        uuid.UUID  `json:"id,omitzero"` // zero with ValidateOnly
	Joined    bool       `json:"joined"`      // an erasure of the same keys was under way, and ID is that one
	TopicID   uuid.UUID  `json:"topic_id"`
	DeletedAt *time.Time `json:"deleted_at"` // nil: the topic exists
	// CanDecodeKeys says that the cluster takes Request.DecodeKeys.
	CanDecodeKeys bool `json:"can_decode_keys,omitempty"`
	// KeyIndexes has for each key of the request the number by which Status refers to it. It
	// is stored nowhere.
	KeyIndexes []int `json:"key_indexes,omitempty"`
	// ColdBytes is how much the brokers read of objects in colder storage classes, also in a dry run.
	ColdBytes int64 `json:"cold_bytes,omitempty"`
	// Estimate is nil if the bucket has no segment of the topic.
	Estimate *Estimate `json:"estimate,omitempty"`
	// DeadLetterTopics may have copies of the records, and are not erased with this topic.
	DeadLetterTopics []DeadLetterTopic `json:"dead_letter_topics,omitempty"`
	Mirror           string            `json:"mirror,omitempty"` // what is left at the topic's source
}

// Config has what an Eraser needs. All fields are required.
type Config struct {
	Store  *postgres.Store
	Broker *config.Broker // for the prices and rates of estimates

	// OpenBucket returns the cluster's bucket. Only the receipts of a clone need it.
	OpenBucket func(context.Context) (*bucket.Handle, error)
	// MirrorAdvice says what an erasure leaves at the source of a mirror topic, and nothing for other topics.
	MirrorAdvice func(context.Context, metadata.TopicID) (string, error)
}

// An Eraser starts erasures and reports on them. It is safe for concurrent use. None of its errors has a key.
type Eraser struct{ cfg Config }

// New returns an Eraser, which has nothing to close.
func New(cfg Config) *Eraser { return &Eraser{cfg} }

// Plan validates req, finds its topic and estimates the work. It changes nothing.
func (e *Eraser) Plan(ctx context.Context, req Request) (Result, error) {
	if err := req.Validate(); err != nil {
		return Result{}, err
	}

	result, err := e.findErasable(ctx, req)
	if err == nil {
		result.ColdBytes, err = e.cfg.Store.ColdBytes(ctx, result.TopicID)
	}
	if err == nil {
		result.DeadLetterTopics, err = e.deadLetterTopics(ctx, result.TopicID)
	}
	if err == nil {
		result.Mirror, err = e.cfg.MirrorAdvice(ctx, result.TopicID)
	}
	if err == nil {
		result.Estimate, err = e.estimateErasure(ctx, result.TopicID)
	}
	return result, err
}

// Start starts the erasure for which Plan has returned result, and completes that. by names the caller in the
// receipt. If Start returns an ID with an error, the erasure may have started.
func (e *Eraser) Start(ctx context.Context, req Request, result Result, by string) (Result, error) {
	wanted := req.NormalizedKeys()
	id, keys, joined, err := e.cfg.Store.StartErasureScan(ctx, postgres.ErasureRequest{Topic: result.TopicID,
		Keys: wanted, DryRun: req.DryRun, By: by, DecodeKeys: req.DecodeKeys}, req.FullScan)
	result.ID = id
	result.Joined = joined

	index := keys.Indexer()
	for _, key := range wanted {
		result.KeyIndexes = append(result.KeyIndexes, index(key))
	}
	return result, err
}

// findErasable returns the topic that req means, or why nothing can be erased in it.
func (e *Eraser) findErasable(ctx context.Context, req Request) (found Result, err error) {
	im, err := e.cfg.Store.Snapshot(ctx)
	if err != nil {
		return found, err
	}
	if err := im.CheckLevel(feature.Transactions); err != nil {
		return found, fmt.Errorf("nothing can be erased yet: %w", err)
	}
	tooLow := im.CheckLevel(feature.DecodedKeys)
	if req.DecodeKeys && tooLow != nil {
		return found, fmt.Errorf("keys can only be compared byte for byte: %w", tooLow)
	}
	isMeant := func(id metadata.TopicID) bool { return req.TopicID == "" || req.TopicID == id.String() }

	// The hidden name of a deleted topic would escape the ACLs of its real one.
	if t := im.ByName[req.Topic]; t.IsVisible() && isMeant(t.ID) {
		if t.IsInternal() {
			return found, fmt.Errorf("topic %s is internal, and brokers would write the keys again: delete the "+
				"groups, then delete the topic", t.Name)
		}
		return Result{TopicID: t.ID, CanDecodeKeys: tooLow == nil}, nil
	}
	deleted, err := DeletedTopics(ctx, e.cfg.Store, req.Topic)
	if err != nil {
		return found, err
	}
	for _, t := range deleted {
		if isMeant(t.ID) {
			return Result{TopicID: t.ID, DeletedAt: new(t.DeletedAt.UTC()), CanDecodeKeys: tooLow == nil}, nil
		}
	}
	if req.TopicID != "" {
		return found, fmt.Errorf("`topic_id` %s is no deleted topic %s that can be restored", req.TopicID, req.Topic)
	}
	return found, fmt.Errorf("there is no topic %s", req.Topic)
}

// A Ref names an erasure.
type Ref struct {
	Topic string `json:"topic"` // its name when the erasure started
	ID    string `json:"id"`
}

// A StatusRequest asks how far an erasure has come.
type StatusRequest struct {
	Ref
	// Brief leaves out the receipt until the erasure has ended: it may list a million objects.
	Brief bool `json:"brief,omitempty"`
}

// A Status says how far an erasure has come.
type Status struct {
	Round      int      `json:"round"`
	Found      int64    `json:"found"`       // files and objects that have such records
	WaitingFor []string `json:"waiting_for"` // empty: it has ended
	Receipt    *Receipt `json:"receipt,omitempty"`
	// UnmatchedIndexes are the Result.KeyIndexes that Receipt.UnmatchedKeys counts, ascending.
	UnmatchedIndexes []int `json:"unmatched_indexes,omitempty"`
}

// Status returns the state of an erasure at once.
func (e *Eraser) Status(ctx context.Context, req StatusRequest) (Status, error) {
	state, err := e.findErasure(ctx, req.Ref)
	if err != nil {
		return Status{}, err
	}
	status := Status{Round: state.Round, Found: state.Found, WaitingFor: []string{}}
	if state.DoneAt == nil {
		status.WaitingFor = awaited(state)
	}
	if state.DoneAt != nil || !req.Brief {
		status.Receipt, err = e.readReceipt(ctx, state)
	}
	if err == nil && status.Receipt != nil {
		err = e.addSource(ctx, status.Receipt)
	}
	if err == nil && state.DoneAt != nil {
		var known bool
		if status.UnmatchedIndexes, known, err = e.cfg.Store.UnmatchedKeys(ctx, state.ID); known {
			status.Receipt.UnmatchedKeys = new(len(status.UnmatchedIndexes))
		}
	}
	return status, err
}

// DropDryRun forgets a dry run, ended or not. A real erasure goes on, and keeps its receipt.
func (e *Eraser) DropDryRun(ctx context.Context, ref Ref) error {
	state, err := e.findErasure(ctx, ref)
	if err != nil || !state.DryRun {
		return err
	}
	return e.cfg.Store.DropDryRun(ctx, state.ID)
}

// findErasure returns an erasure only if it was asked for in ref.Topic, for which the caller is authorized. That
// topic may be gone, or have another name.
func (e *Eraser) findErasure(ctx context.Context, ref Ref) (state postgres.ErasureState, err error) {
	err = postgres.ErrNoErasure
	if id, malformed := uuid.Parse(ref.ID); malformed == nil && id != uuid.Nil {
		state, err = e.cfg.Store.ErasureState(ctx, id)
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

// DeletedTopics lists the deleted topics of a name that can be restored, the newest deletion first.
func DeletedTopics(ctx context.Context, store *postgres.Store, name string) ([]postgres.KeptTopic, error) {
	kept, err := store.KeptTopics(ctx)
	return slices.DeleteFunc(kept, func(t postgres.KeptTopic) bool { return t.Name != name }), err
}
