package kafkaops

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share/sharestats"
	"varve/metadata"
)

// Lag returns the end offset minus the committed one, or Unknown if one of them is. It includes
// records that have expired. It is 0 beyond the end, since a client may commit any offset.
func Lag(committed, end int64) int64 {
	if committed < 0 || end < 0 {
		return Unknown
	}
	return max(end-committed, 0)
}

// A Progress is how far a group has read a partition.
type Progress struct {
	PartitionInfo
	LogRange
	Committed int64             // Unknown: the group has no offset
	Member    *Member           // nil: the partition is not assigned
	Share     *sharestats.Stats // nil: unknown, or no share group

	backlog *int64 // nil unless a share group has state in the partition
}

// isConsumed reports whether the partition counts in the group's totals.
func (p Progress) isConsumed() bool {
	return p.Committed != Unknown || p.Member != nil || p.backlog != nil
}

// Progress returns how far the group has read each of some partitions. logs is of LogRanges.
func (g *Group) Progress(partitions []PartitionInfo, logs map[PartitionName]LogRange) (all []Progress) {
	for _, p := range partitions {
		name := p.PartitionName
		one := Progress{PartitionInfo: p, LogRange: logs[name], Committed: g.Committed.At(name),
			Member: g.Assigned[name]}
		if backlog, found := g.backlog[name]; found {
			one.backlog = &backlog
		}
		all = append(all, one)
	}
	return all
}

// ReadProgress returns the progress in each of g.Partitions. It does so also with an error, which
// is that of listing their topics.
func (g *Group) ReadProgress(ctx context.Context, client *kgo.Client) ([]Progress, error) {
	names := g.Partitions()
	if len(names) == 0 { // the client would list all topics
		return nil, nil
	}
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, g.Topics()...)
	var partitions []PartitionInfo
	for _, name := range names {
		p := PartitionInfo{PartitionName: name, TopicID: metadata.TopicID(topics[name.Topic].ID), Leader: -1}
		if detail, found := topics[name.Topic].Partitions[name.Partition]; found {
			p.Leader = detail.Leader
		}
		partitions = append(partitions, p)
	}

	all := g.Progress(partitions, LogRanges(ctx, Retrying(client), partitions, false))
	for i, p := range all {
		all[i].Err = cmp.Or(topics[p.Topic].Err, err, p.Err)
	}
	g.ReadShareStats(ctx, Direct(client), all)
	return all, err
}

// Lag returns the group's Lag in the partition, or Unknown. That of a share group leaves out the
// records that are finished.
func (p Progress) Lag() int64 {
	if p.backlog != nil && p.End != Unknown {
		return *p.backlog
	}
	return Lag(p.Committed, p.End)
}

// Expired returns how many offsets of the lag are below the log start, or Unknown. The group will
// never read them.
func (p Progress) Expired() int64 {
	expired := Lag(p.Committed, p.Start)
	if p.backlog != nil && expired > 0 {
		// The share group may have finished some of them. What the log cannot hold has surely expired.
		return min(expired, Lag(p.Records(), p.Lag()))
	}
	return expired
}

// Next returns the first offset that the group can still read.
func (p Progress) Next() int64 { return max(p.Committed, p.Start) }

// TotalLag sums Lag and Expired over the partitions in which a group has an offset or an assignment.
// Both are Unknown if one lag is, as for a consumer that has never committed.
func TotalLag(all []Progress) (lag, expired int64) {
	for _, p := range all {
		if !p.isConsumed() {
			continue
		}
		if p.Lag() == Unknown {
			return Unknown, Unknown
		}
		lag += p.Lag()
		expired += p.Expired()
	}
	return lag, expired
}

// maxSkipped is over how many batches without a record the search for the next one goes.
const maxSkipped = 3

// Age returns how old the record at Next is, 0 if there is none, or Unknown. It reads the record
// from the partition's leader, within limits unless they are nil.
func (p Progress) Age(ctx context.Context, leader kmsg.Requestor, limits *Limits) time.Duration {
	offset := p.Next()
	for skipped := 0; offset < p.End; skipped++ {
		if skipped == maxSkipped {
			return Unknown
		}
		got, err := Fetch(ctx, leader, p.PartitionInfo, FetchOptions{Offset: offset, MaxBytes: 1, Limits: limits})
		if err != nil {
			return Unknown
		}
		if len(got.Records) > 0 {
			return max(time.Since(got.Records[0].Timestamp), 0)
		}
		offset = got.Next
	}
	return 0
}
