// Package sharestats has the figures of share partitions that only their leaders know, and the tagged
// field of ListOffsets that carries them to clients. Kafka and earlier releases ignore the field.
package sharestats

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
	"varve/internal/share/sharestate"
)

// Stats counts records of a share partition.
type Stats struct {
	InFlight           int64 `json:"in_flight"`
	AwaitingRedelivery int64 `json:"awaiting_redelivery"`
	// Redeliveries restarts at 0 when a leader loads the share partition.
	Redeliveries       int64 `json:"redeliveries"`
	AwaitingDeadLetter int64 `json:"awaiting_dead_letter"`
	// DeadLetterError says why the last attempt to write dead letters has failed.
	DeadLetterError string `json:"dead_letter_error,omitempty"`
	// WindowFull says that share.partition.max.record.locks records are unfinished, so no new one is delivered.
	WindowFull bool `json:"window_full,omitempty"`
	// Lost is nil if the leader is too old to report it.
	Lost *sharestate.Losses `json:"lost,omitempty"`
}

// A Partition is a share partition as its leader sees it.
type Partition struct {
	sharestate.Key
	Stats
	// Oldest is the first unfinished offset that the log still has, and Backlog counts the unfinished
	// offsets from there on. Both are -1 until the group has a start offset.
	Oldest, Backlog int64
}

// A Source returns a group's share partitions that this broker leads, or with AllGroups those of
// every group. It reads Postgres, and is safe for concurrent use.
type Source func(ctx context.Context, group string) ([]Partition, error)

// AllGroups is no valid id of a share group.
const AllGroups = ""

// FromState counts a stored state in a log from logStart to end. No record of it is in flight. Expired records
// that the state does not count yet, because the group has not fetched since, are lost as of now.
func FromState(s sharestate.State, logStart, end int64, now time.Time) Partition {
	if s.StartOffset == sharestate.Uninitialized {
		return Partition{Key: s.Key, Stats: Stats{Lost: &s.Lost}, Oldest: -1, Backlog: -1}
	}
	p := Partition{Key: s.Key, Stats: Stats{Lost: &s.Lost}, Oldest: max(s.StartOffset, logStart)}
	p.Backlog = max(end-p.Oldest, 0)

	below := s.Truncate(logStart)
	p.Lost.Add(sharestate.Losses{Latest: now,
		Expired: p.Oldest - s.StartOffset - below.Finished() - below.Count(sharestate.Archiving)})

	for _, r := range s.Ranges {
		inLog := max(min(r.Last+1, end)-max(r.First, logStart), 0)
		switch {
		case r.State == sharestate.Archiving:
			p.AwaitingDeadLetter += r.Last - r.First + 1
		case r.State == sharestate.Acknowledged || r.State == sharestate.Archived:
			p.Backlog -= inLog
			if r.First <= p.Oldest {
				p.Oldest += inLog
			}
		case r.DeliveryCount > 0:
			p.AwaitingRedelivery += inLog
		}
	}
	return p
}

// Request adds the field to the tags of a request.
func Request(tags *kmsg.Tags, group string) { protocol.ShareStats.Set(tags, []byte(group)) }

// RequestedGroup returns the group that the tags of a request name; empty: none.
func RequestedGroup(tags *kmsg.Tags) string { return string(protocol.ShareStats.Get(tags)) }

// Set adds s to the tags of a partition in a response.
func Set(tags *kmsg.Tags, s Stats) {
	_ = protocol.ShareStats.SetJSON(tags, s) // without the field, the statistics are unknown
}

// Get returns what Set has added, or nil.
func Get(tags *kmsg.Tags) (s *Stats) {
	if protocol.ShareStats.GetJSON(tags, &s) != nil {
		return nil
	}
	return s
}
