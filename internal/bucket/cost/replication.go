package cost

import (
	"cmp"
	"math"
	"slices"
)

// ZoneTransfer is the price of a GiB between two zones, of sender and receiver together.
const ZoneTransfer = "ZONE.transfer"

const (
	monthSeconds = monthDays * 24 * 3600
	// A leader of busy partitions writes an object four times a second, or for each objectBytes.
	objectsPerSecond, objectBytes = 4, 8 << 20
	getsPerObject                 = 4   // besides those of followers: the owner check, the next fence, and two sweeps
	pointerBytes                  = 150 // for a slice and a follower, with the acknowledgement and the high watermark
	minBatchBytes                 = 100 // assumed, to bound how often a quiet topic is written
)

// A Flow is the replication of a partition.
type Flow struct {
	BytesPerSecond float64
	Leader         int32
	Followers      []int32 // in other zones
	Alone          bool    // the partition has one replica
}

// A ReplicationRow compares the monthly price of the two paths for a topic, with all others as they are.
type ReplicationRow struct {
	Topic  string   `json:"topic"` // empty: the direct ones, switched together
	Path   string   `json:"path"`
	Bytes  *int64   `json:"bytes_between_zones"` // a month, on the direct path
	Direct *float64 `json:"direct"`
	Bucket *float64 `json:"bucket"`
}

// Name returns the topic, or words that name none.
func (r ReplicationRow) Name() string { return cmp.Or(r.Topic, "(all direct ones)") }

// Verdict says whether switching pays.
func (r ReplicationRow) Verdict() string {
	if r.Direct == nil || r.Bucket == nil {
		return unknown
	}
	saving := *r.Direct - *r.Bucket
	if r.Path == "bucket" {
		saving = -saving
	}
	if saving > 0 {
		return "saves " + FormatAmount(&saving)
	}
	return "costs " + FormatAmount(new(math.Abs(saving))) + " more"
}

// Streams has the flows through the bucket, by leader and follower. The follower -1 is the bucket.
type Streams map[[2]int32]*stream

// Add adds flows, or with the sign -1 takes them out.
func (s Streams) Add(flows []Flow, sign float64) {
	for _, f := range flows {
		for _, to := range append([]int32{-1}, f.Followers...) {
			pair := [2]int32{f.Leader, to}
			if s[pair] == nil {
				s[pair] = &stream{}
			}
			s[pair].add(f, sign)
		}
	}
}

func objectRate(bytesPerSecond float64) float64 {
	return max(min(objectsPerSecond, bytesPerSecond/minBatchBytes), bytesPerSecond/objectBytes)
}

// AddReplication adds a row. others are the flows with which these would share objects.
func (r *Report) AddReplication(topic, path string, flows []Flow, others Streams) {
	perByte, prices := r.Prices.first(ZoneTransfer)/(1<<30), r.Prices.of(Standard)
	var bytes, bucket float64
	for _, f := range flows {
		bytes += f.BytesPerSecond * float64(len(f.Followers))
		bucket += objectRate(f.BytesPerSecond) * float64(len(f.Followers)) * pointerBytes * perByte
	}

	own := Streams{}
	own.Add(flows, 1)
	ofFollower := func(s *stream) float64 { return objectRate(s.bytesPerSecond) * prices.get }
	ofLeader := func(s *stream) float64 {
		return objectRate(s.bytesPerSecond)*(prices.put+getsPerObject*prices.get) +
			r.tailLimits.earlySegments(s)*(putsPerSegment*prices.put+getsPerSegment*prices.get)
	}
	for pair, added := range own {
		price, before := ofFollower, cmp.Or(others[pair], &stream{})
		if pair[1] < 0 {
			price = ofLeader
		}
		bucket += price(before.plus(added)) - price(before)
	}
	r.Replication = append(r.Replication, ReplicationRow{topic, path, known[int64](bytes * monthSeconds),
		known[float64](bytes * monthSeconds * perByte), known[float64](bucket * monthSeconds)})
}

// BytesPerSecond returns the rate at which segments have come lately, before compression; 0: unknown.
func (a Account) BytesPerSecond() (rate float64) {
	if !slices.ContainsFunc(a.Cohorts, func(c Cohort) bool { return c.State == Live && c.MaxDays >= 1 }) {
		return 0
	}
	for _, c := range a.daily() {
		rate += c.LogBytes * monthDays / monthSeconds
	}
	return rate
}
