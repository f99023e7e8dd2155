package tier

import (
	"context"
	"errors"
	"io"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
)

// A Partition is what uploads need of a replica.Partition, which says what each method does. The
// simulation of compacted logs has one without Postgres, network and goroutines.
type Partition interface {
	Key() metadata.TopicPartition
	Topic() string
	Config() *config.Topic
	localLog
	leadership
}

// A Repairable is a partition that can also find records on the disks of its replicas.
type Repairable interface {
	Partition
	Holders(ctx context.Context, offset int64) ([]metadata.BrokerID, error)
	CopyRecords(ctx context.Context, id metadata.BrokerID, from, to int64, w io.Writer) error
}

// A LedPartition is what a LeaderJob needs of a replica.Partition.
type LedPartition interface {
	Repairable
	SetLogStart(offset int64) error
}

// localLog is the part of a partition that is on this broker's disk.
type localLog interface {
	Log() *commitlog.Log
	Offsets() replica.Offsets
	RollIfDue(now time.Time, maxAge time.Duration) error
}

// leadership is the part of a partition that concerns its other replicas.
type leadership interface {
	Leading() bool
	LeaderEpoch() int32
	FirstElsewhere(ctx context.Context) (int64, error)
	LacksFrom(offset int64)
}

// Overtaken reports whether err is because p has another leader, or another leader epoch, or is
// gone: nothing is wrong then.
func Overtaken(p Partition, epoch int32, err error) bool {
	return !p.Leading() || p.LeaderEpoch() != epoch || errors.Is(err, kerr.FencedLeaderEpoch) ||
		errors.Is(err, kerr.UnknownTopicOrPartition)
}

// IsReplaceable reports whether a log has every offset of row that consumers can still read.
func IsReplaceable(row *metadata.RemoteSegment, o replica.Offsets) bool {
	return max(row.BaseOffset, o.LogStart) >= o.LocalStart
}

// MayHaveGaps reports whether uploads may leave gaps in p, and fill them. The segments of a log
// that was compacted on the disk count only together.
func MayHaveGaps(p Partition) bool {
	return p.Config().RemoteStorage && p.Log().Thinned() <= p.Log().FirstValid()
}

// LeaveToOthers has another replica lead if it has some of the records that p's log lacks. An error
// says that a replica that is in sync or eligible has not answered.
func (s *State) LeaveToOthers(ctx context.Context, p Partition, lacks manifest.Gap) (left bool, err error) {
	first, err := p.FirstElsewhere(ctx)
	if err != nil || first >= lacks.To {
		return false, err
	}

	s.Log.Warn("another replica has records that the leader's log lacks", "topic", p.Topic(), "partition",
		p.Key().Partition, "first_offset", lacks.From, "end_offset", lacks.To, "hint", "that one is to lead")
	p.LacksFrom(lacks.From)
	return true, nil
}

// BoundsOf returns the bounds of the log of tp. Without a log here, no gap lies within the result.
func (s *State) BoundsOf(tp metadata.TopicPartition) manifest.LocalBounds {
	if s.Config.Partitions != nil {
		if p, err := s.Config.Partitions.Partition(tp); err == nil {
			return manifest.LocalBounds{First: p.Log().FirstValid(), LogStart: p.Log().LogStart()}
		}
	}
	return manifest.LocalBounds{First: math.MaxInt64}
}
