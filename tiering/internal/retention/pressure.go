package retention

import (
	"cmp"
	"math"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"varve/internal/base/diskspace"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// A localCopy is a sealed local segment that is live in the bucket.
type localCopy struct {
	partition metadata.TopicPartition
	end       int64 // offset
	bytes     int64
	written   int64 // ms
}

// relief picks the copies that leave the disk so that need bytes become free, the oldest ones
// first. It returns for each partition the offset below which its local segments go, and how many
// bytes they hold all together. These are fewer than need if there are not enough copies.
func relief(copies []localCopy, need int64) (trim map[metadata.TopicPartition]int64, bytes int64) {
	slices.SortStableFunc(copies, func(a, b localCopy) int { return cmp.Compare(a.written, b.written) })

	trim = map[metadata.TopicPartition]int64{}
	for _, c := range copies {
		if bytes >= need {
			break
		}
		trim[c.partition] = max(trim[c.partition], c.end)
		bytes += c.bytes
	}
	return trim, bytes
}

// copies lists the local segments that the bucket has, from the oldest one on up to a gap. Those
// that were compacted count as one, for they go together (see TrimTo).
func (h holdings) copies(tp metadata.TopicPartition, has tier.Coverage) []localCopy {
	var out []localCopy
	bytes := int64(0)
	for _, s := range h.local {
		if !h.isCovered(s, has) {
			break
		}
		bytes += s.Bytes
		if s.EndOffset >= max(h.thinned, has.Seam.From) {
			out = append(out, localCopy{tp, s.EndOffset, bytes, s.Modified.UnixMilli()})
			bytes = 0
		}
	}
	return out
}

// retryInterval is how often a directory that lacks space repeats steps that are costly, or have failed.
const retryInterval = 5 * time.Second

// dirState is what a Trimmer remembers of a log directory.
type dirState struct {
	thorough                                 time.Time // of the last thorough pass
	trimLog, throttleLog, shortLog, errorLog rate.Sometimes
}

// stateOf REQUIRES: relieving.
func (t *Trimmer) stateOf(dir string) *dirState {
	if t.dirs[dir] == nil {
		d := &dirState{}
		d.trimLog.Interval, d.errorLog.Interval = 24*time.Hour, time.Minute
		d.throttleLog.Interval, d.shortLog.Interval = 10*time.Minute, time.Hour
		t.dirs[dir] = d
	}
	return t.dirs[dir]
}

// Relieve keeps each log directory within its space budget (budget.go). It trims local copies where too
// little space is left, also those that local retention would keep, seals segments early, and sets the
// throttle. Withheld segments go before all copies (withheld.go).
func (t *Trimmer) Relieve() { t.relieve(0) }

// RelieveQuickly is Relieve for calls that come many times a second. It looks at removed records and
// deleted topics only if space is short, and once in retryInterval.
func (t *Trimmer) RelieveQuickly() { t.relieve(retryInterval) }

func (t *Trimmer) relieve(thoroughEvery time.Duration) {
	t.relieving.Lock()
	defer t.relieving.Unlock()

	shortfall := int64(0)
	for dir, partitions := range t.byDir() {
		if len(partitions) == 0 || !partitions[0].Log().Dir().Stuck() { // it would hold up the others
			shortfall += t.relieveDir(dir, partitions, thoroughEvery)
		}
	}
	t.Metrics.Shortfall.Set(float64(shortfall))

	// While this is set, followers ask for more of what the bucket has (UpdateFollower).
	t.LowOnSpace.Store(shortfall > 0)
}

func (t *Trimmer) byDir() map[string][]*replica.Partition {
	byDir := map[string][]*replica.Partition{}
	for _, dir := range t.Config.Dirs {
		byDir[dir] = nil
	}
	t.Config.Partitions.All(func(p *replica.Partition) {
		dir := p.Log().DirPath()
		byDir[dir] = append(byDir[dir], p)
	})
	return byDir
}

func logBytes(partitions []*replica.Partition) (bytes int64) {
	for _, p := range partitions {
		bytes += p.Log().Size()
	}
	return bytes
}

// measure returns the size of dir and its free bytes. REQUIRES: relieving.
func (t *Trimmer) measure(dir string, partitions []*replica.Partition) (total, usable int64) {
	diskspace.Of(dir).Measure(len(partitions), func() int64 { return logBytes(partitions) }, time.Now())
	return t.Config.Space(dir)
}

// relieveDir returns how many bytes dir still lacks to its minimum of free space.
func (t *Trimmer) relieveDir(dir string, partitions []*replica.Partition, thoroughEvery time.Duration) int64 {
	d := t.stateOf(dir)
	total, usable := t.measure(dir, partitions)
	minFree := tier.MinFree(t.Config.MinFree, total)
	need := minFree - usable

	thorough := thoroughEvery == 0 || need > 0 && time.Since(d.thorough) >= thoroughEvery
	if thorough {
		d.thorough = time.Now()
		need -= t.dropWithheld(dir, partitions, excess(total, usable, t.Config.WithheldPercent(), minFree))
	}
	if total < 0 {
		return 0
	}

	// Only copies make way for reservations, which are upper bounds: nobody is throttled for one, and nothing is lost.
	if wanted := need + t.Disk.Pending(dir); wanted > 0 {
		need -= t.dropCopies(dir, partitions, wanted)
		_, usable = t.measure(dir, partitions)
	}

	// What cannot come back goes only if uploads will not free enough, or not in time.
	backlog := t.applyBudget(dir, partitions, total, usable)
	if thorough && need > min(backlog, minFree/2) {
		need -= t.dropRestorable(dir, partitions, need)
	}
	return max(need, 0)
}

// localCopies returns those of all partitions.
func (t *Trimmer) localCopies(partitions []*replica.Partition) (copies []localCopy) {
	for _, p := range partitions {
		if p.Log().Sealed() > 0 && p.Config().RemoteStorage {
			copies = append(copies, t.LocalHoldings(p).copies(p.Key(), t.Covered(p))...)
		}
	}
	return copies
}

// dropCopies trims need bytes of local copies, as far as there are any, and returns what it has freed.
func (t *Trimmer) dropCopies(dir string, partitions []*replica.Partition, need int64) (freed int64) {
	t.Trimming.Lock()
	defer t.Trimming.Unlock()

	// TrimPass waits until a standby of Postgres knows of the segments. This does not,
	// because a full disk refuses records.
	copies := t.localCopies(partitions)
	byKey := map[metadata.TopicPartition]*replica.Partition{}
	for _, p := range partitions {
		byKey[p.Key()] = p
	}

	// A partition that fails must not keep the copies of the others.
	for freed < need && len(copies) > 0 {
		trim, _ := relief(copies, need-freed)
		for tp, offset := range trim {
			segments, bytes, err := byKey[tp].Trim(offset)
			t.Metrics.Trimmed(segments, bytes)
			t.reportRelief(dir, tp, err)
			freed += bytes
		}
		copies = slices.DeleteFunc(copies, func(c localCopy) bool { return c.end <= trim[c.partition] })
	}

	if freed > 0 {
		t.Metrics.Relieved.Add(float64(freed))
		t.stateOf(dir).trimLog.Do(func() {
			t.Log.Info("log directory nearly full: local copies dropped early", "dir", dir, "bytes", freed,
				"hint", "nothing to do: their records are read from the bucket")
		})
	}
	return freed
}

func (t *Trimmer) reportRelief(dir string, tp metadata.TopicPartition, err error) {
	if err == nil {
		return
	}
	t.Metrics.Errors.WithLabelValues("trim").Inc()
	t.stateOf(dir).errorLog.Do(func() {
		t.Log.Warn("nearly full disk not relieved, will be tried again", "topic", t.TopicName(tp),
			"partition", tp.Partition, "error", err)
	})
}

// dropRestorable gives up removed records, and then deleted topics: a full disk refuses the records of
// all topics. It returns how many bytes of removed records it has freed.
func (t *Trimmer) dropRestorable(dir string, partitions []*replica.Partition, need int64) (freed int64) {
	t.Trimming.Lock()
	defer t.Trimming.Unlock()
	if freed = t.dropRemoved(partitions, need); freed >= need {
		return freed
	}
	if t.Config.DropKept != nil {
		if n := t.Config.DropKept(dir); n > 0 {
			t.Log.Warn("log directory nearly full: logs of deleted topics removed", "dir", dir, "partitions", n,
				"hint", "if one is restored, it has what was in the bucket, once a leader is elected uncleanly")
			return freed
		}
	}
	t.stateOf(dir).shortLog.Do(func() {
		t.Log.Warn("log directory nearly full, and nothing is left to drop", "dir", dir,
			"missing_bytes", need-freed, "hint", "make space, or look why uploads lag")
	})
	return freed
}

// applyBudget seals and throttles as planSpace says, and returns the directory's backlog in bytes.
func (t *Trimmer) applyBudget(dir string, partitions []*replica.Partition, total, usable int64) int64 {
	if t.Config.Bucket == nil || hasPlenty(logBytes(partitions), usable) {
		diskspace.Of(dir).SetStatus(diskspace.Status{})
		return 0
	}
	logs := t.usages(partitions)
	cached := map[string]int64{}
	if usable < total/4 { // from there on, the planner would keep replicas away because of the copies
		for i, p := range partitions {
			cached[p.Log().Name()] = logs[i].copies
		}
	}

	plan := planSpace(logs, usable)
	diskspace.Of(dir).SetStatus(diskspace.Status{Rate: plan.rate, Cached: cached})
	if plan.rate > 0 {
		t.stateOf(dir).throttleLog.Do(func() {
			t.Log.Warn("log directory fills faster than it uploads: writes are throttled", "dir", dir,
				"backlog_bytes", plan.backlog, "hint", "look why uploads lag, or add brokers")
		})
	}
	for _, tp := range plan.seal {
		if p, err := t.Config.Partitions.Partition(tp); err == nil {
			t.reportRelief(dir, tp, p.RollIfDue(time.Now(), 0))
		}
	}
	return plan.backlog
}

// usages returns the usage of each partition, in their order.
func (t *Trimmer) usages(partitions []*replica.Partition) []logUsage {
	logs := make([]logUsage, len(partitions))
	for i, p := range partitions {
		logs[i] = t.usageOf(p)
	}
	return logs
}

func (t *Trimmer) usageOf(p *replica.Partition) (u logUsage) {
	if p.Config().RemoteStorage {
		firstOpen, ok := p.Log().FirstUnstable()
		if !ok {
			firstOpen = math.MaxInt64
		}
		tiered := int64(0)
		if c := t.Coverages.Get(p.Key()); c.Since == p.LeaderEpoch() {
			tiered = c.To
		}
		u = t.LocalHoldings(p).usage(t.Covered(p), tiered, firstOpen, t.MayUploadOpen(p))
	}
	u.partition, u.leading = p.Key(), p.Leading()
	return u
}
