package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/metadata/postgres"
)

// A Receipt says what an erasure has found and done. It has neither keys nor their hashes.
type Receipt struct {
	ID      uuid.UUID  `json:"id"`
	Topic   string     `json:"topic"`
	Keys    int        `json:"keys"`
	DryRun  bool       `json:"dry_run"`
	AskedBy string     `json:"asked_by"`
	AskedAt time.Time  `json:"asked_at"`
	DoneAt  *time.Time `json:"done_at"` // nil: it is under way
	// Complete is true if no file and no object of the topic has such records any more.
	Complete   bool                `json:"complete"`
	Partitions []receiptPartition  `json:"partitions"`
	Brokers    []metadata.BrokerID `json:"brokers"` // that have finished
	Places     []receiptPlace      `json:"places"`
	Left       []string            `json:"left"`         // why it is not complete
	Related    []string            `json:"other_topics"` // that may have the same records
	// Namesakes are the ids of the other deleted topics of this name, for EraseRequest.TopicID.
	Namesakes []uuid.UUID `json:"deleted_namesakes,omitempty"`
}

type receiptPartition struct {
	Partition int32 `json:"partition"`
	Below     int64 `json:"below_offset"` // -1: its leader has yet to say
}

// A receiptPlace is an object in the bucket, or a file of a broker, that had such records.
type receiptPlace struct {
	Partition   int32              `json:"partition"`
	Object      string             `json:"object,omitempty"`
	Broker      *metadata.BrokerID `json:"broker,omitempty"`
	File        string             `json:"file,omitempty"`
	Records     int64              `json:"records"`
	FirstOffset int64              `json:"first_offset"`
	LastOffset  int64              `json:"last_offset"`
	State       string             `json:"state"` // found, rewritten, deleted or kept
	NeededBy    []string           `json:"needed_by,omitempty"`
}

// readReceipt makes the receipt of an erasure, as far as it has come.
func readReceipt(ctx context.Context, store *postgres.Store, s postgres.ErasureState) (*Receipt, error) {
	places, err := store.ErasedPlaces(ctx, s.ID)
	if err != nil {
		return nil, err
	}
	related, err := store.RelatedTopics(ctx, s.TopicID)
	if err != nil {
		return nil, err
	}
	deleted, err := deletedTopics(ctx, store, s.Topic)
	if err != nil {
		return nil, err
	}

	r := newReceipt(s, places, related)
	for _, t := range deleted {
		if t.ID != s.TopicID {
			r.Namesakes = append(r.Namesakes, t.ID)
		}
	}
	if name := s.Topic + " (deleted)"; r.Namesakes != nil && !slices.Contains(r.Related, name) {
		r.Related = append(r.Related, name)
	}
	return r, nil
}

func newReceipt(s postgres.ErasureState, places []postgres.ErasedPlace, related []string) *Receipt {
	r := &Receipt{ID: s.ID, Topic: s.Topic, Keys: s.Keys, DryRun: s.DryRun, AskedBy: s.AskedBy,
		AskedAt: s.AskedAt.UTC(), Brokers: []metadata.BrokerID{}, Places: []receiptPlace{}, Left: []string{},
		Partitions: []receiptPartition{}, Related: append([]string{}, related...)}
	if s.DoneAt != nil {
		r.DoneAt = new(s.DoneAt.UTC())
	} else {
		r.Left = awaited(s)
	}
	erased := s.DoneAt != nil && !s.DryRun

	for _, p := range s.Partitions {
		r.Partitions = append(r.Partitions, receiptPartition{p.Partition, p.End})
	}
	for _, b := range s.Brokers {
		if erased {
			r.Brokers = append(r.Brokers, b.ID)
		}
	}

	for _, place := range places {
		r.Places = append(r.Places, describePlace(place, erased))
		if why := whyKept(place); erased && place.Exists && !slices.Contains(r.Left, why) {
			r.Left = append(r.Left, why)
		}
	}
	r.Complete = erased && len(r.Left) == 0
	return r
}

// describePlace says what has become of a place. erased is true if the erasure has ended.
func describePlace(p postgres.ErasedPlace, erased bool) receiptPlace {
	out := receiptPlace{Partition: p.Partition, Object: p.Name, Records: p.Records, FirstOffset: p.FirstOffset,
		LastOffset: p.LastOffset, State: "deleted", NeededBy: p.NeededBy}
	if p.Broker != metadata.NoBroker {
		out.Object = ""
		out.Broker = &p.Broker
		out.File = p.Name
		out.State = "rewritten"
	}

	switch {
	case !erased:
		out.State = "found"
	case p.Exists:
		out.State = "kept"
	}
	return out
}

// whyKept says why the bucket may still have an object when the erasure has ended.
func whyKept(p postgres.ErasedPlace) string {
	if len(p.NeededBy) == 0 {
		return "objects with such records were shared with another topic, and are still there: repeat the command"
	}
	return fmt.Sprintf("objects with such records stay for topic %s: erase the keys there, too",
		strings.Join(p.NeededBy, " and "))
}
