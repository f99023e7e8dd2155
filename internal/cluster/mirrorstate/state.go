// Package mirrorstate has the values of mirror topics. Links and topics are settings, so images, reconciliation,
// backups and tails carry them. See docs/internals/design/0019-mirrors.md.
package mirrorstate

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// StoreID is the broker id whose settings are the links, by name.
const StoreID metadata.BrokerID = -6

// Options are what a user says of a link. The patterns are regular expressions for whole names.
type Options struct {
	Include       string            `json:"include,omitempty"` // empty: all topics but those that begin with __
	Exclude       string            `json:"exclude,omitempty"`
	Groups        string            `json:"groups,omitempty"` // empty: all
	Prefix        string            `json:"prefix,omitempty"`
	Settings      map[string]string `json:"settings,omitempty"` // of the topics, in place of the source's
	ACLs          bool              `json:"acls,omitempty"`
	Schemas       bool              `json:"schemas,omitempty"`
	FollowDeletes bool              `json:"follow_deletes,omitempty"`
	Rate          int64             `json:"rate,omitempty"` // bytes a second for each broker; 0: no limit
}

// Equal reports whether both say the same.
func (o Options) Equal(other Options) bool {
	return Encode(Link{Options: o}) == Encode(Link{Options: other})
}

// A Link follows a source, whose client file has its Name.
type Link struct {
	Options
	LinkSchemas
	Name    string    `json:"name"`
	ID      uuid.UUID `json:"id"`
	Cluster string    `json:"cluster"`
	Paused  bool      `json:"paused"`
}

// LinkOf returns a link, or nil.
func LinkOf(im *metadata.Image, name string) (l *Link) {
	_ = json.Unmarshal([]byte(im.BrokerConfigs[StoreID][name]), &l) // fails if there is none
	return l
}

// A State is that of a topic. It is empty unless the topic is or was a mirror.
type State string

// The states. All but Promoted are read-only.
const (
	Following   State = "following"
	Paused      State = "paused"
	Orphaned    State = "source-deleted"
	Diverged    State = "diverged"
	Stopping    State = "stopping"     // leaders compare their ends with the source, and report them
	FailingOver State = "failing-over" // leaders abort open transactions, and report their ends
	Detached    State = "detached"     // a resync has kept it
	Promoted    State = config.MirrorPromoted
)

// StateOf returns the state of t, which may be nil.
func StateOf(t *metadata.Topic) State {
	if t == nil {
		return ""
	}
	return State(t.Configs[config.MirrorState])
}

// IsReadOnly reports whether only the link may write.
func (s State) IsReadOnly() bool { return s != "" && s != Promoted }

// LastEpoch returns a leader epoch that ends where the mirrored records of a partition do, or -1.
func LastEpoch(t *metadata.Topic, partition int32) int32 {
	switch state := StateOf(t); {
	case state == Promoted && uint(partition) < uint(len(t.FirstEpochs)):
		return t.FirstEpochs[partition]
	case state.IsReadOnly() && uint(partition) < uint(len(t.Partitions)):
		return t.Partitions[partition].LeaderEpoch
	}
	return -1
}

// ErrReadOnly refuses a write.
var ErrReadOnly = kafkaerr.New(kerr.PolicyViolation,
	"The topic is a read-only mirror: write to its source, or run varve mirror promote.")

// An Origin is what a mirror topic knows of its source.
type Origin struct {
	TopicSchemas
	Link    string    `json:"link"`
	Cluster string    `json:"cluster"`
	Source  string    `json:"topic"`
	TopicID uuid.UUID `json:"topic_id"`
	Reason  string    `json:"reason,omitempty"` // for Diverged
	// Followed has the settings as the link has last set them. Other values are the user's.
	Followed map[string]string `json:"followed"`
	Skipped  []string          `json:"skipped,omitempty"`
	// These are the source's settings; negative: it does not delete, or compact, in this way.
	RetentionMs    int64 `json:"retention_ms"`
	RetentionBytes int64 `json:"retention_bytes"`
	TombstonesMs   int64 `json:"tombstones_ms"`
	// Watched says that the checkpoints have the ends at a promotion or failover, beyond which the source must not go.
	Watched bool `json:"watched,omitempty"`

	// Deferred has the source's settings that an archive gets only with its promotion; an empty value unsets one.
	// It is nil if release 0.4.0 has written the Origin.
	Deferred map[string]string `json:"deferred"`
	// SettingsUnknown is set if the source does not describe the settings of its topics.
	SettingsUnknown bool `json:"settings_unknown,omitempty"`
	// KeepsPolicy is set for an archive that compacts because release 0.4.0 has given it its source's policy.
	KeepsPolicy bool `json:"keeps_policy,omitempty"`
	// Compacted stays set once the copy has had a cleanup.policy with compact.
	Compacted bool `json:"compacted,omitempty"`
	// Initial is how many partitions the source had when a user asked for the topic. What these lacked by then is no
	// loss. All other partitions are owed from offset 0.
	Initial int `json:"initial,omitempty"`
	// OldEnds are those of the copy that a resync has replaced. What neither copy has beyond them is a loss.
	OldEnds []int64 `json:"old_ends,omitempty"`

	// Recreated is set while a resync stops the copy of a topic that its source has replaced.
	Recreated bool `json:"recreated,omitempty"`
	// Unattended is set if the controller has begun that resync, and so is to finish it.
	Unattended bool `json:"unattended,omitempty"`
	// History names the fork that must exist before a promoted topic gets its Deferred settings.
	History string `json:"history,omitempty"`
}

// A Topic is one that is or was a mirror.
type Topic struct {
	*metadata.Topic
	Origin
	State State
}

// OriginOf returns false unless t, which may be nil, is or was a mirror, or is a fork of one.
func OriginOf(t *metadata.Topic) (origin Origin, ok bool) {
	if t == nil || t.Configs[config.MirrorOrigin] == "" {
		return origin, false
	}
	err := json.Unmarshal([]byte(t.Configs[config.MirrorOrigin]), &origin)
	return origin, err == nil
}

// AwaitsSettings reports whether t is promoted, and has yet to get the Deferred settings.
func (t *Topic) AwaitsSettings() bool { return t.State == Promoted && len(t.Deferred) > 0 }

// TopicOf returns nil if t, which may be nil, has no State.
func TopicOf(t *metadata.Topic) *Topic {
	if StateOf(t) == "" {
		return nil
	}
	origin, _ := OriginOf(t) // Encode wrote it
	return &Topic{Topic: t, Origin: origin, State: StateOf(t)}
}

// Encode returns a Link or an Origin as the value of a setting.
func Encode[T Link | Origin](v T) string {
	text, _ := json.Marshal(v) // its types cannot fail
	return string(text)
}

// Topics returns the visible topics of each link, also of deleted ones, sorted by name.
func Topics(im *metadata.Image) map[string][]*Topic {
	byLink := map[string][]*Topic{}
	for name := range im.BrokerConfigs[StoreID] {
		byLink[name] = nil
	}
	for _, t := range im.Topics {
		if m := TopicOf(t); m != nil && t.IsVisible() {
			byLink[m.Link] = append(byLink[m.Link], m)
		}
	}
	for _, topics := range byLink {
		slices.SortFunc(topics, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	}
	return byLink
}

// InUse reports whether a link is to copy ACLs and schemas: until its last topic is promoted.
func (l *Link) InUse(topics []*Topic) bool {
	return !l.Paused && (len(topics) == 0 ||
		slices.ContainsFunc(topics, func(t *Topic) bool { return t.State == Following || t.State == Stopping }))
}

// These leader epochs tell copied offsets from those that a group has committed here. Clients get -1.
const (
	CopiedEpoch int32 = math.MinInt32 + 1 + iota
	FinalEpoch        // by a promotion
)

// IsCopied reports whether an offset with that epoch is the source's.
func IsCopied(epoch int32) bool { return epoch == CopiedEpoch || epoch == FinalEpoch }

// ClientEpoch returns what clients see of an offset's epoch.
func ClientEpoch(epoch int32) int32 {
	if IsCopied(epoch) {
		return -1
	}
	return epoch
}

// IsLate reports whether a copied offset is for another state of t. It must not replace a newer one.
func IsLate(t *metadata.Topic, epoch int32) bool {
	return epoch == CopiedEpoch && StateOf(t) != Following || epoch == FinalEpoch && StateOf(t) != Stopping
}

// A Checkpoint is what a leader reports of a partition.
type Checkpoint struct {
	End         int64     `json:"end"`   // below it, the copy is committed
	Epoch       int32     `json:"epoch"` // the source's, of the offset before End; -1: unknown
	SourceStart int64     `json:"source_start"`
	SourceEnd   int64     `json:"source_end"`
	SourceEpoch int32     `json:"source_epoch"`        // of its leader
	Seen        time.Time `json:"seen,omitzero"`       // when the source said so
	Began       time.Time `json:"began,omitzero"`      // when the copy was last empty
	CaughtUp    time.Time `json:"caught_up,omitzero"`  // it has all that the source had then
	Timestamp   int64     `json:"timestamp,omitempty"` // ms, of the last batch
	Problem     string    `json:"problem,omitempty"`
	Stopped     bool      `json:"stopped,omitempty"` // End is final in LeaderEpoch
	Aborted     int       `json:"aborted,omitempty"` // transactions, by a failover
	LeaderEpoch int32     `json:"leader_epoch"`

	// Leaders of release 0.4.0 drop the following fields.

	FirstEnd    int64     `json:"first_end,omitempty"` // the source's end when it was first seen
	HasFirstEnd bool      `json:"has_first_end,omitempty"`
	GoneAt      time.Time `json:"gone_at,omitzero"` // when the leader learned that the source's topic is deleted
	// AbortedFrom is the first offset of the transactions that Aborted counts.
	AbortedFrom int64 `json:"aborted_from,omitempty"`
	// Fetching says that this leader was fetching at Seen. Otherwise the source may have got records unnoticed.
	Fetching bool `json:"fetching,omitempty"`
	// MayLackTombstones is set once the source may have removed a tombstone for a value that the copy has.
	MayLackTombstones bool `json:"may_lack_tombstones,omitempty"`
	// TombstonesChecked says that MayLackTombstones covers the whole copy.
	TombstonesChecked bool `json:"tombstones_checked,omitempty"`
}

// CopiedEnd returns where the source's records end in a stopped copy: before the markers of a failover.
func (c Checkpoint) CopiedEnd() int64 { return c.End - int64(c.Aborted) }

// Checkpoints are those of some partitions.
type Checkpoints map[metadata.TopicPartition]Checkpoint

// Ends returns, for each partition of t, the offset from which its source may have committed records that it lacks.
// That is its End, unless a failover has aborted transactions.
func (c Checkpoints) Ends(t *metadata.Topic) map[int32]int64 {
	ends := map[int32]int64{}
	for i, p := range t.Partitions {
		last := c[p.TopicPartition]
		ends[int32(i)] = last.End
		if last.Aborted > 0 {
			ends[int32(i)] = last.AbortedFrom
		}
	}
	return ends
}

// A Report is what the controller has last found of a link.
type Report struct {
	At       time.Time `json:"at"`
	Problems []string  `json:"problems"`
	Capped   []string  `json:"capped"` // groups that are further at the source than the copy is
	Local    []string  `json:"local"`  // groups that are in use here
}

// A Sample is the lag of a link at a time.
type Sample struct {
	At  time.Time `json:"at"`
	Lag *int64    `json:"lag"` // offsets; nil: unknown
}
