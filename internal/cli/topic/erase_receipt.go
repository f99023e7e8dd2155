package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/admin"
	"varve/internal/cli/output"
	"varve/internal/textfmt"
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
	// Namesakes are the ids of the other deleted topics of this name, for --deleted.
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
	deleted, err := admin.DeletedTopics(ctx, store, s.Topic)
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
		Related: append([]string{}, related...)}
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

// failure returns why the command's exit code is not 0.
func (r *Receipt) failure() error {
	switch {
	case r.DoneAt == nil && r.DryRun:
		return errors.New("the dry run has not been through all partitions: " + strings.Join(r.Left, "; "))
	case r.DoneAt == nil:
		return fmt.Errorf("erasure %s has not ended, and the brokers go on: %s", r.ID, strings.Join(r.Left, "; "))
	case len(r.Left) > 0:
		return errors.New(strings.Join(r.Left, "; "))
	}
	return nil
}

// print writes the receipt in the format of o.
func (r *Receipt) print(out io.Writer, o output.Format) error {
	if o.IsForPrograms() {
		return o.Print(out, r)
	}

	ends := &textfmt.Table{Header: []string{"PARTITION", "BELOW OFFSET"}}
	for _, p := range r.Partitions {
		if p.Below >= 0 {
			ends.Add(p.Partition, p.Below)
		}
	}
	tables := []*textfmt.Table{ends}
	if len(r.Places) > 0 {
		tables = append(tables, r.placesTable())
	}

	kind := "erasure " + r.ID.String()
	if r.DryRun {
		kind = "dry run"
	}
	fmt.Fprintf(out, "%s: %s in topic %s, asked for by %s at %s\n\n", kind, textfmt.Count(r.Keys, "key"), r.Topic,
		textfmt.Printable(r.AskedBy), r.AskedAt.Format(time.RFC3339))
	if err := o.Print(out, r, tables...); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s\n", strings.Join(r.conclusion(), "\n"))
	return err
}

func (r *Receipt) placesTable() *textfmt.Table {
	t := &textfmt.Table{Header: []string{"PARTITION", "WHERE", "RECORDS", "OFFSETS", "STATE", "OBJECT OR FILE"}}
	for _, p := range r.Places {
		where := "bucket"
		if p.Broker != nil {
			where = fmt.Sprintf("broker %d", *p.Broker)
		}
		between := textfmt.OffsetRange(p.FirstOffset, p.LastOffset+1)
		if p.Records == 0 {
			between = "damaged"
		}
		t.Add(p.Partition, where, p.Records, between, p.State, p.Object+p.File)
	}
	return t
}

// conclusion returns the last lines of the receipt for people.
func (r *Receipt) conclusion() (lines []string) {
	if len(r.Places) == 0 && r.DoneAt != nil {
		lines = append(lines, "no record has these keys: a key has to match byte for byte (see --key-encoding)")
	}
	if len(r.Related) > 0 {
		lines = append(lines, "these topics may have the same records, and are not erased with this one: "+
			strings.Join(r.Related, ", "))
	}
	for _, id := range r.Namesakes {
		lines = append(lines, fmt.Sprintf("to erase in a deleted topic %s, repeat the command with --deleted %s",
			r.Topic, id))
	}

	switch {
	case r.DryRun:
		return append(lines, "nothing was changed")
	case !r.Complete:
		return append(lines, "NOT COMPLETE")
	}
	return append(lines, fmt.Sprintf("done at %s: the topic has no such record below these offsets, in the bucket or "+
		"on the brokers %v", r.DoneAt.Format(time.RFC3339), r.Brokers))
}
