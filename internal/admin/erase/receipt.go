package erase

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/inventory"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/metadata"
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
	// KeptUntil is when soft delete lets the last object go that may have such records. Complete is false before.
	KeptUntil *time.Time `json:"kept_until,omitempty"`
	// DecodedKeys is false if keys were compared byte for byte.
	DecodedKeys bool `json:"decoded_keys,omitempty"`
	// UnmatchedKeys is how many of Keys no record had; nil: unknown.
	UnmatchedKeys *int `json:"unmatched_keys"`
	// SkippedSegments were not read, because their key filters exclude the keys.
	SkippedSegments int64 `json:"skipped_segments,omitempty"`
	// Complete is true if no file of Brokers, no object and no version of the topic has such records any more.
	Complete   bool                `json:"complete"`
	Partitions []receiptPartition  `json:"partitions"`
	Brokers    []metadata.BrokerID `json:"brokers"` // that have finished
	Places     []receiptPlace      `json:"places"`
	Left       []string            `json:"left"`         // why it is not complete
	Related    []string            `json:"other_topics"` // that may have the same records
	// Namesakes are the ids of the other deleted topics of this name, for Request.TopicID.
	Namesakes []uuid.UUID `json:"deleted_namesakes,omitempty"`
	// DeadLetterTopics may have copies of the records, and are not erased with this topic.
	DeadLetterTopics []DeadLetterTopic `json:"dead_letter_topics,omitempty"`
	Mirror           string            `json:"mirror,omitempty"` // what is left at the topic's source
	// Table is the topic's table, if the erasure has been through files of it.
	Table string `json:"table,omitempty"`
	// NotChecked is what no erasure searches in the bucket, and the disks of former brokers. Complete says nothing
	// about it.
	NotChecked []inventory.Unchecked `json:"not_checked,omitempty"`
}

// notSearched is in each Receipt.NotChecked. S3 lets nobody read the parts of an upload, and Postgres forgets whose
// objects a fork has shared.
var notSearched = []inventory.Unchecked{
	{Kind: inventory.Segments, Reason: "incomplete multipart uploads, also of tables: abort them by a lifecycle rule"},
	{Kind: inventory.Segments, Reason: "noncurrent versions of other topics, such as a fork's original: erase there " +
		"too, or expire them by a lifecycle rule"},
}

// otherCatalogs is in Receipt.NotChecked for a topic with a table. Inferred columns are named by records.
var otherCatalogs = inventory.Unchecked{Kind: inventory.Tables,
	Reason: "other catalogs, such as AWS Glue: they have the table's column names until their next update"}

type receiptPartition struct {
	Partition int32 `json:"partition"`
	Below     int64 `json:"below_offset"` // -1: its leader has yet to say
}

// A receiptPlace is an object in the bucket, one version of it, or a file of a broker, that had such
// records.
type receiptPlace struct {
	Partition   int32              `json:"partition"`
	Object      string             `json:"object,omitempty"`
	Version     string             `json:"version,omitempty"`
	Broker      *metadata.BrokerID `json:"broker,omitempty"`
	File        string             `json:"file,omitempty"`
	Records     int64              `json:"records"`
	FirstOffset int64              `json:"first_offset"`
	LastOffset  int64              `json:"last_offset"`
	State       string             `json:"state"` // found, rewritten, deleted, kept or unknown
	KeptBecause string             `json:"kept_because,omitempty"`
	KeptUntil   *time.Time         `json:"kept_until,omitempty"` // by soft delete
	NeededBy    []string           `json:"needed_by,omitempty"`
	Table       bool               `json:"table,omitempty"` // the object belongs to a table
}

// readReceipt makes the receipt of an erasure, as far as it has come.
func (e *Eraser) readReceipt(ctx context.Context, state postgres.ErasureState) (*Receipt, error) {
	places, err := e.cfg.Store.ErasedPlaces(ctx, state.ID)
	if err != nil {
		return nil, err
	}
	related, err := e.cfg.Store.RelatedTopics(ctx, state.TopicID)
	if err != nil {
		return nil, err
	}
	deleted, err := DeletedTopics(ctx, e.cfg.Store, state.Topic)
	if err != nil {
		return nil, err
	}
	skipped, filtered, err := e.cfg.Store.ErasureFilters(ctx, state.ID)
	if err != nil {
		return nil, err
	}
	if state.DoneAt != nil && !state.DryRun {
		places = withFilters(places, filtered)
	}

	r := newReceipt(state, withPrefixDates(byVersion(places)), related, unknownVersions(state))
	r.SkippedSegments = skipped
	for _, t := range deleted {
		if t.ID != state.TopicID {
			r.Namesakes = append(r.Namesakes, t.ID)
		}
	}
	if name := state.Topic + " (deleted)"; r.Namesakes != nil && !slices.Contains(r.Related, name) {
		r.Related = append(r.Related, name)
	}
	r.DeadLetterTopics, err = e.deadLetterTopics(ctx, state.TopicID)
	if err == nil {
		r.Mirror, err = e.cfg.MirrorAdvice(ctx, state.TopicID)
	}
	return r, err
}

// withFilters adds a place for the key filter of each of these segments.
func withFilters(places []postgres.ErasedPlace, segments []uuid.UUID) []postgres.ErasedPlace {
	filtered := map[uuid.UUID]bool{}
	for _, id := range segments {
		filtered[id] = true
	}
	for _, p := range places {
		if filtered[p.Segment] {
			p.Name, p.Records, p.FirstOffset, p.LastOffset = strings.TrimSuffix(p.Name, ".log")+".idx", 0, 0, 0
			places = append(places, p)
		}
	}
	return places
}

// unknownVersions returns, by partition, why an erasure that has ended cannot tell which old
// versions the bucket has. Only what its leaders have recorded counts.
func unknownVersions(state postgres.ErasureState) map[int32]string {
	unknown := map[int32]string{}
	for _, p := range state.Partitions {
		switch {
		case state.DoneAt == nil:
		case p.VersionsUnknown != "":
			unknown[p.Partition] = p.VersionsUnknown
		case p.Versions != metadata.VersionsChecked:
			unknown[p.Partition] = "brokers of an earlier release have not recorded a check for them: upgrade all " +
				"brokers that still run one"
		}
	}
	return unknown
}

// byVersion replaces each object whose versions were found by these versions.
func byVersion(places []postgres.ErasedPlace) (out []postgres.ErasedPlace) {
	objects := map[string]postgres.ErasedPlace{}
	versioned := map[string]bool{}
	for _, p := range places {
		if p.Version == "" {
			objects[p.Name] = p
		} else {
			versioned[p.Name] = true
		}
	}

	for _, p := range places {
		if object := objects[p.Name]; p.Kept != "" && p.KeptUntil == nil && object.Exists {
			p.Exists, p.NeededBy = true, object.NeededBy
		}
		if p.Version != "" || !versioned[p.Name] {
			out = append(out, p)
		}
	}
	return out
}

func newReceipt(s postgres.ErasureState, places []postgres.ErasedPlace, related []string,
	unknown map[int32]string) *Receipt {
	r := &Receipt{ID: s.ID, Topic: s.Topic, Keys: s.Keys, DryRun: s.DryRun, AskedBy: s.AskedBy,
		AskedAt: s.AskedAt.UTC(), Brokers: []metadata.BrokerID{}, Places: []receiptPlace{}, Left: []string{},
		Partitions: []receiptPartition{}, Related: append([]string{}, related...), DecodedKeys: s.DecodeKeys}
	if s.DoneAt != nil {
		r.DoneAt = new(s.DoneAt.UTC())
	} else {
		r.Left = awaited(s)
	}
	ofTable := func(p postgres.ErasedPlace) bool { return strings.HasPrefix(p.Name, table.Prefix) }
	if s.Table || slices.ContainsFunc(places, ofTable) {
		r.Table = table.Namespace + "." + s.Topic
	}
	erased := s.DoneAt != nil && !s.DryRun

	leave := func(why string) {
		if why != "" && !slices.Contains(r.Left, why) {
			r.Left = append(r.Left, why)
		}
	}
	for _, p := range s.Partitions {
		r.Partitions = append(r.Partitions, receiptPartition{p.Partition, p.End})
	}
	for _, b := range s.Brokers {
		if erased {
			r.Brokers = append(r.Brokers, b.ID)
		}
	}
	if s.DoneAt != nil {
		for _, u := range erasureReports(s, unknown).Unchecked(inventory.Erase) {
			leave(u.Reason)
		}
	}
	if s.UndecodedKeys {
		leave(undecodedKeys)
	}

	for _, p := range places {
		place := describePlace(p, erased, unknown[p.Partition] != "")
		place.Table = ofTable(p)
		r.Places = append(r.Places, place)
		leave(place.KeptBecause)
	}
	if until, expired := lastKept(places); erased && until != nil {
		r.KeptUntil = until
		if !expired {
			leave(awaitSoftDelete(r))
		}
	}
	r.Complete = erased && len(r.Left) == 0
	r.NotChecked = slices.Concat(notSearched, formerDisks(s))
	if r.Table != "" {
		r.NotChecked = append(r.NotChecked, otherCatalogs)
	}
	return r
}

// formerDisks names the disks that have left the cluster with logs of the topic. They keep no erasure from being
// complete, however their broker has ended: where disks are ephemeral, each replaced machine leaves one.
func formerDisks(s postgres.ErasureState) (disks []inventory.Unchecked) {
	for _, id := range s.Unreached {
		var dirs []string
		for _, dir := range s.UnreachedDirs[id] {
			dirs = append(dirs, base64.RawURLEncoding.EncodeToString(dir[:])) // as in meta.properties
		}
		disks = append(disks, inventory.Unchecked{Kind: inventory.Logs, Reason: fmt.Sprintf(
			"the disks of former broker %d (directory.id %s): destroy them if they still exist", id,
			cmp.Or(strings.Join(dirs, ", "), "unknown"))})
	}
	return disks
}

// erasureReports says, from what brokers have recorded, which state an erasure that has ended has covered.
func erasureReports(s postgres.ErasureState, unknown map[int32]string) inventory.Reports {
	var inBucket []string
	for _, p := range s.Partitions {
		if why := unknown[p.Partition]; why != "" {
			inBucket = append(inBucket, "the bucket may have old versions with such records, and "+why+repeatLater)
		}
		if p.BucketRound < s.Round {
			inBucket = append(inBucket, "not all leaders have reported on the bucket: repeat the command")
		}
	}

	// The report on partition 0 covers tail objects. No erasure ends before tables and all registered brokers have
	// reported. TableDue proves nothing afterwards: a table that is enabled later sets it again.
	objects := inventory.Checked(inBucket...)
	return inventory.Reports{inventory.Segments: objects, inventory.Tails: objects, inventory.Tables: objects,
		inventory.Logs: inventory.Checked()}
}

const undecodedKeys = "some records may have the keys, but their schema ids are unknown or do not fit: register or " +
	"import the schemas, and repeat the command. Or they may be keys of another type with the same fields: register " +
	"the type that you mean under the subject TOPIC-key. For several types, and for keys without a schema, give the " +
	"stored bytes with --key-encoding raw, hex or base64"

const repeatLater = ". Then repeat the command"

// describePlace says what has become of a place. erased is true if the erasure has ended, and
// unknown if the versions in its partition are not known.
func describePlace(p postgres.ErasedPlace, erased, unknown bool) receiptPlace {
	out := receiptPlace{Partition: p.Partition, Object: p.Name, Version: p.Version, Records: p.Records,
		FirstOffset: p.FirstOffset, LastOffset: p.LastOffset, State: "deleted", NeededBy: p.NeededBy}
	if p.Broker != metadata.NoBroker {
		out.Object = ""
		out.Broker = &p.Broker
		out.File = p.Name
		out.State = "rewritten"
	}
	if IsUnreadPrefix(p.Name) {
		out.Version = ""
	}

	switch {
	case !erased:
		out.State = "found"
	case p.Exists:
		out.State, out.KeptBecause = "kept", whyKept(p)
	case unknown && out.Object != "":
		out.State = "unknown"
	case p.KeptUntil != nil:
		out.KeptUntil = new(p.KeptUntil.UTC())
		if !p.Expired {
			out.State = "kept"
		}
	case p.Kept != "" && p.Version == "":
		out.KeptBecause = "tail objects may still have such records, because " + p.Kept + ": repeat the command"
	case p.Kept != "":
		out.State, out.KeptBecause = "kept", "versions with such records stay because "+p.Kept+repeatLater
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
