package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	slowGroupPartitions, slowGroupMembers = 100, 10
	// memberRate is how many bytes a member handles in a second, as one that writes to a database might.
	memberRate = 500 << 10
	// slowGroupCacheBytes is the share of history in a budget of 512 MiB: a quarter of the partitions' chunks fit.
	slowGroupCacheBytes = 128 << 20

	downloadedShare = "bytes downloaded per byte replayed"
)

func slowGroupMeasure() measure {
	return operation{name: "replay-slow-group", run: measureSlowGroup, shown: []string{downloadedShare, mbPerSecond},
		about: "ten slow consumers replay 100 partitions"}.measure()
}

func measureSlowGroup(o options, dir string, report func(figures)) (err error) {
	const topic = "history"
	b, store, err := startVarveOnSlowStore(o.varve, dir,
		fmt.Sprint("varve.tier.cache.memory.bytes=", slowGroupCacheBytes))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	r := &run{broker: b, size: min(o.sizeMB*1e6, 2*slowGroupPartitions*4<<20)}
	end, err := r.fillReplay(topic, slowGroupPartitions)
	if err != nil {
		return err
	}

	for range o.pairs {
		store.slow.Store(false)
		if err := b.restart(); err != nil { // it empties the caches
			return err
		}
		if err := r.awaitOffset(topic, slowGroupPartitions, -1, end); err != nil {
			return err
		}
		store.slow.Store(true)

		began := time.Now()
		replayed, err := replaySlowly(b.addr, topic, end)
		if err != nil {
			return err
		}
		metrics, err := metricsOf(b.http)
		if err != nil {
			return err
		}
		report(figures{downloadedShare: metrics["varve_tier_fetch_bytes_total"] / float64(replayed),
			mbPerSecond: float64(replayed) / 1e6 / time.Since(began).Seconds()})
	}
	return nil
}

// replaySlowly has the members read their partitions up to the offset end, and returns the bytes that they have got.
func replaySlowly(addr, topic string, end int64) (bytes int64, err error) {
	const each = slowGroupPartitions / slowGroupMembers
	var members []*fetcher
	for i := range int32(slowGroupMembers) {
		member, err := newFetcher(addr, topic, make([]int64, each))
		if err != nil {
			return 0, err
		}
		defer member.c.Close()
		member.first = i * each
		member.maxBytes, member.partitionMaxBytes = 50<<20, 1<<20 // the defaults of Java's consumer
		member.rate = memberRate
		members = append(members, member)
	}

	var group errgroup.Group
	for _, member := range members {
		group.Go(func() error { return member.readTo(slices.Repeat([]int64{end}, each)) })
	}
	err = group.Wait()
	for _, member := range members {
		bytes += member.bytes
	}
	return bytes, err
}
