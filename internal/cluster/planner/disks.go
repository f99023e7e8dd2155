package planner

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"varve/metadata"
)

// Shares of a broker's disk space. The gap between the first two keeps replicas from moving back.
const (
	targetFill   = 0.75 // optional moves fill a disk up to here
	highFill     = 0.80 // above it, replicas move away
	criticalFill = 0.95 // repairs and drains fill a disk up to here
	// equalFill is how much fuller than the emptiest disk another may always get. Disks that are all
	// above targetFill can still be balanced.
	equalFill = 0.02
	// minRelief is what a replica must free to be worth moving.
	minRelief = 1e-5
)

// maxLoadAge is the age at which a load report counts as unknown.
const maxLoadAge = 3 * time.Minute

// addLoads gives partitions their size and traffic, and brokers the space that they will use. Every
// replica counts as large as the largest: a new one starts small, and grows to that size. So a report
// from before a move gives the same result as one from after it.
func (c *cluster) addLoads() {
	topics := make(map[metadata.TopicID]*topic, len(c.topics))
	for _, t := range c.topics {
		topics[t.ID] = t
	}
	for _, b := range c.brokers {
		load, ok := c.Loads[b.ID]
		if !ok || !b.live || load.Age > maxLoadAge {
			continue
		}
		b.reported, b.diskBytes, b.usedBytes = true, load.DiskBytes, load.DiskBytes-load.FreeBytes
		for tp, l := range load.Partitions {
			if t := topics[tp.TopicID]; t != nil && uint(tp.Partition) < uint(len(t.partitions)) {
				p := t.partitions[tp.Partition]
				p.bytes = max(p.bytes, l.LocalBytes)
				p.bytesIn += l.BytesInPerSec
				p.bytesOut += l.BytesOutPerSec
				b.usedBytes -= l.LocalBytes
			}
		}
	}
	for _, p := range c.partitions {
		for _, b := range p.replicas {
			b.usedBytes += p.bytes
		}
	}

	c.maxFill = criticalFill
	for _, b := range c.brokers {
		if b.receives() && b.diskBytes > 0 {
			c.maxFill = min(c.maxFill, max(targetFill, b.share(b.usedBytes)+equalFill))
		}
	}
}

// share returns bytes as a share of the disk space of b, and 0 if that is unknown.
func (b *broker) share(bytes int64) float64 {
	if b.diskBytes == 0 {
		return 0
	}
	return float64(bytes) / float64(b.diskBytes)
}

// fits reports whether a replica of p would fill b up to limit at most.
func (b *broker) fits(p *partition, limit float64) bool { return b.share(b.usedBytes+p.bytes) <= limit }

// relieveDisks moves replicas off the brokers above highFill, the largest first.
func (c *cluster) relieveDisks() {
	for _, from := range c.brokers {
		if from.stays() && from.share(from.usedBytes) > highFill && !c.relieve(from) {
			c.block(Blocked{Broker: from.ID, Reason: FullDisk, Why: fmt.Sprintf("the disks of broker %d are over "+
				"%.0f%% full, and no move would help: add a broker or disk space, or look for lagging uploads, "+
				"open transactions, topics without uploads and other files",
				from.ID, 100*highFill)})
		}
	}
}

// relieve returns false if from will stay above highFill.
func (c *cluster) relieve(from *broker) bool {
	if c.maxFill > targetFill+equalFill { // no broker has room
		return false
	}
	candidates := c.movableOn(from)
	slices.SortStableFunc(candidates, func(p, q *partition) int { return cmp.Compare(q.bytes, p.bytes) })
	for _, p := range candidates {
		if from.share(from.usedBytes) <= targetFill || from.share(p.bytes) < minRelief {
			break
		}
		to := c.bestTarget(p, from, func(b *broker) bool {
			return b.diskBytes > 0 && b.fits(p, targetFill) && p.rackCost(from, b) <= 0
		})
		if to != nil && !c.start(p, from, to, FullDisk) {
			return true
		}
	}
	return from.share(from.usedBytes) <= highFill
}
