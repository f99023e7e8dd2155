package group

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/kafkaops"
)

const (
	// maxAges is for how many partitions of a group the age of the next record is found out. Each
	// costs a request.
	maxAges = 500
	// maxColdAges is for how many of them the bucket is read. Each costs a chunk of 4 MiB there.
	maxColdAges = 32
	// ageConcurrency is how many of these requests are under way at the same time.
	ageConcurrency = 8
)

// measure finds out how far the group has read each partition that it has committed or owns.
func (r *GroupReport) measure(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
	committed, err := admin.FetchOffsets(ctx, r.Name)
	if err != nil {
		return err
	}
	all := committed.Partitions()
	for _, o := range r.owners {
		all.Merge(o.partitions)
	}
	topics := all.Topics()
	if len(topics) == 0 {
		r.TotalLag = totalLag(nil)
		return nil
	}

	// Errors of partitions are among the offsets. The other partitions are shown without them.
	starts, startErr := admin.ListStartOffsets(ctx, topics...)
	ends, endErr := admin.ListEndOffsets(ctx, topics...)
	for _, t := range all.Sorted() {
		for _, partition := range t.Partitions {
			p := groupLag{Topic: t.Topic, Partition: partition, owner: r.ownerOf(t.Topic, partition)}
			if c, found := committed.Lookup(t.Topic, partition); found && c.At >= 0 {
				p.Current = &c.At
			}
			p.Start, _ = kafkaops.KnownOffset(starts, startErr, t.Topic, partition)
			p.End, err = kafkaops.KnownOffset(ends, endErr, t.Topic, partition)
			if err != nil {
				p.Error = kafkaops.Reason(err)
			}
			if p.Current != nil && p.End != nil {
				lag := kafkaops.Lag(*p.Current, *p.End)
				p.Lag = &lag
			}
			r.Partitions = append(r.Partitions, p)
		}
	}
	r.TotalLag = totalLag(r.Partitions)
	return r.findAges(ctx, client, admin, topics)
}

// totalLag returns the sum of all lags, or nil if one of them is not known.
func totalLag(partitions []groupLag) *int64 {
	var total int64
	for _, p := range partitions {
		if p.Lag == nil {
			return nil
		}
		total += *p.Lag
	}
	return &total
}

// ownerOf returns the member that reads a partition; zero: there is none.
func (r *GroupReport) ownerOf(topic string, partition int32) owner {
	for _, o := range r.owners {
		if o.partitions.Lookup(topic, partition) {
			return o
		}
	}
	return owner{}
}

// findAges sets how old the next record of each partition is, where that is cheap to find out.
func (r *GroupReport) findAges(ctx context.Context, client *kgo.Client, admin *kadm.Client, topics []string) error {
	places, err := admin.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return err
	}

	// Without an answer, no record is known to be on a disk.
	local, _ := admin.ListLocalLogStartOffsets(ctx, topics...)

	var asking errgroup.Group
	asking.SetLimit(ageConcurrency)
	var asked, cold int
	for i := range r.Partitions {
		p := &r.Partitions[i]
		if p.Lag == nil {
			continue
		}
		if *p.Lag == 0 {
			p.Seconds = new(int64)
			continue
		}

		first, found := local.Lookup(p.Topic, p.Partition)
		isLocal := found && first.Err == nil && first.Offset >= 0 && first.Offset <= *p.Current
		if asked == maxAges || !isLocal && cold == maxColdAges {
			continue
		}
		asked++
		if !isLocal {
			cold++
		}

		place := places[p.Topic]
		at := kafkaops.FetchPlace{Topic: p.Topic, ID: place.ID, Partition: p.Partition,
			Leader: place.Partitions[p.Partition].Leader, Offset: *p.Current, MaxBytes: 1}
		asking.Go(func() error {
			p.Seconds = kafkaops.AgeAt(ctx, client, at, *p.End)
			return nil
		})
	}
	return asking.Wait()
}
