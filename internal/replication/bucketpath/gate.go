// Package bucketpath has the rules and messages of replication through the bucket: a leader ships records before they
// are committed, and its followers read them from the tail objects. See
// docs/internals/design/0020-bucket-replication.md.
package bucketpath

import (
	"math"
	"slices"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

// Interval is the time between two tail objects of this path, unless they are full.
const Interval = 250 * time.Millisecond

// Timeout is how long records wait for the bucket before their partition falls back, or refuses writes.
const Timeout = 2 * time.Second

const (
	recovery        = 30 * time.Second // without a timeout, before a fallback ends
	maxPointers     = 64               // of a partition; a follower that is further behind gets bytes
	maxPointerBytes = 8 << 20          // of a partition in one response
)

// A Path is how a partition replicates now.
type Path string

// Direct is that of a topic that has not chosen the bucket.
const Direct Path = "direct"

// Bucket commits only what the bucket has.
const Bucket Path = "bucket"

// Fallback replicates directly until the bucket works again.
const Fallback Path = "fallback"

// Refusing is Bucket, and takes no new records.
const Refusing Path = "refusing"

// An Update is what the shipper knows of a partition that is led in LeaderEpoch.
type Update struct {
	LeaderEpoch int32
	Opened      bool    // the bucket has the epoch's opening slice
	Stored      int64   // the bucket has all below
	Pointer     Pointer // to a slice that was just stored; zero: none
	Stalled     bool    // an object of this broker has waited for Timeout
	Evicted     bool    // the bucket is another cluster's
}

// A Gate keeps a high watermark below what the bucket has, for one leader epoch. It is pure.
type Gate struct {
	stored          int64
	opened, evicted bool
	pointers        []Pointer

	awaited      int64 // the durable end at awaitedSince
	awaitedSince time.Time
	late         bool      // records have waited for Timeout, and still do
	lateAt       time.Time // when that was last so; zero: not within recovery
}

// Update takes in u. durable is where the leader's disk ends, and copied where all followers have come.
func (g *Gate) Update(u Update, durable, copied int64, now time.Time) {
	if g.opened, g.evicted = g.opened || u.Opened, u.Evicted; g.opened {
		g.stored = max(g.stored, u.Stored)
	}
	if u.Pointer.Bytes > 0 {
		g.pointers = append(g.pointers, u.Pointer)
	}
	for len(g.pointers) > maxPointers || len(g.pointers) > 0 && g.pointers[0].End <= copied {
		g.pointers = slices.Delete(g.pointers, 0, 1)
	}

	if g.awaitedSince.IsZero() || g.opened && g.stored >= g.awaited {
		g.awaited, g.awaitedSince = durable, now
	}
	if g.late = u.Stalled || now.Sub(g.awaitedSince) >= Timeout; g.late {
		g.lateAt = now
	} else if now.Sub(g.lateAt) >= recovery {
		g.lateAt = time.Time{}
	}
}

// Path returns the path in use.
func (g *Gate) Path(c config.Replication) Path {
	switch {
	case !c.ViaBucket:
		return Direct
	case g.evicted, c.NoFallback && (g.late || c.NoTail):
		return Refusing
	case !c.NoFallback && (!g.lateAt.IsZero() || c.NoTail):
		return Fallback
	}
	return Bucket
}

// Limit returns the offset that the high watermark must not pass. inSync says that Postgres has the bucket in the ISR,
// or may have.
func (g *Gate) Limit(c config.Replication, inSync bool) int64 {
	if g.bypasses(c) && !inSync {
		return math.MaxInt64
	}
	return g.stored
}

func (g *Gate) bypasses(c config.Replication) bool {
	path := g.Path(c)
	return path == Direct || path == Fallback
}

// BelongsInISR reports whether the bucket is to be in the ISR. inSync says that it is. No leader has committed an
// offset from committed on.
func (g *Gate) BelongsInISR(c config.Replication, inSync bool, committed int64) bool {
	if g.bypasses(c) {
		return false
	}
	return inSync || g.opened && g.stored >= committed
}

// Stored returns the offset below which the bucket has all.
func (g *Gate) Stored() int64 { return g.stored }

// Pointers returns slices that continue a log which ends at offset, or none.
func (g *Gate) Pointers(offset int64) (chain []Pointer) {
	var bytes int64
	for _, p := range g.pointers {
		if p.Base <= offset && offset < p.End && (chain == nil || bytes+p.Bytes <= maxPointerBytes) {
			chain, offset, bytes = append(chain, p), p.End, bytes+p.Bytes
		}
	}
	return chain
}

// Inheritable returns the offset from which a later leader must ship. An election may cut off what is not committed,
// and the sweeper then deletes its slices, although a third leader may still have those records.
func Inheritable(stored, highWatermark int64) int64 { return min(stored, highWatermark) }

// Uses reports whether a partition's topic has chosen the bucket.
func Uses(im *metadata.Image, tp metadata.TopicPartition) bool {
	t := im.Topics[tp.TopicID]
	return t != nil && t.Configs[config.ReplicationPath] == string(Bucket)
}

// DelaysResponse reports whether EndTxn must wait for the markers that are left of d. Without Postgres, only they tell
// a restore of the commit.
func DelaysResponse(d metadata.Decision, uses func(metadata.TopicPartition) bool) bool {
	return d.Commit && slices.ContainsFunc(d.Left, uses)
}

// Counts reports whether what the leader of leaderEpoch has stored of a partition may be committed. p is that partition
// in an image that is at least as new as the fences were after the PUT. A takeover that p does not show has yet to
// list the bucket, and will find the records.
func Counts(p *metadata.Partition, leaderEpoch int32) bool {
	return p != nil && p.LeaderEpoch == leaderEpoch
}
