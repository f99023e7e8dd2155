package replay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/reserve"
	"varve/internal/bucket/objstore"
	"varve/internal/config/feature"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// smallTail is up to what mean size in bytes publishing mostly waits for responses, and needs little memory.
const smallTail = 1 << 20

// A Target is a partition whose segments are to be continued.
type Target struct {
	metadata.TopicPartition
	Topic     string
	Compacted bool // on the disks, so that its segments are the copy of a log
	LogStart  int64
	Live      []metadata.RemoteSegment // by offset; at least the last ones
	// Rank is that of the incarnation which LogStart is from.
	Rank int
	// MinEnd is where segments end that are missing, and may return. The tail replaces all of them or none.
	MinEnd int64
	// Missing are those segments. The tail is used only if it has the same bytes at their offsets.
	Missing []metadata.RemoteSegment
	// Headless says that the first records may be in no object of this topic, as in a fork. Without
	// segments, the log then begins with the first shipped record.
	Headless bool
	// MayRaiseStart lets the log go on at the shipped log start, if the tail has a gap before that.
	MayRaiseStart bool
	Local         *LocalLog // nil: no disk has records

	Result

	// FinalOffset says that the bucket got all acknowledged records, and how far they reach at least; nil: unknown.
	// If the tail reaches that offset, it lacks no marker, and its open transactions go on.
	FinalOffset *int64
	// Base is the state behind Live with all open transactions, if the caller has read that.
	Base *manifest.EndState
	// LoadLive is set if Live has only the last segment. It returns as many as Live has otherwise.
	LoadLive func(context.Context) ([]metadata.RemoteSegment, error)
	// Resume has the log begin at a state above the segments, as a partial one.
	Resume *rebuilt.State
	// Below is where a partial log begins. Only the records before it are wanted. 0: there is none.
	Below int64
	// Filled is set by Replay if the records have gone into the local log, and not into segments.
	Filled bool
	// StateErr is set by Replay if the tail is left out because objects of the last segments are lost.
	StateErr error

	hole *hole // see SetHole
}

// NewTarget returns the Target of partition p of im, or nil if p has no tail. rank is that of the incarnation
// whose metadata these are. last returns Target.Live.
func (x *Index) NewTarget(ctx context.Context, im *metadata.Image, p *metadata.Partition, rank int,
	last func(context.Context, metadata.TopicPartition) ([]metadata.RemoteSegment, error)) (*Target, error) {
	if x.LastLeader(p.TopicPartition) == nil {
		return nil, nil
	}

	live, err := last(ctx, p.TopicPartition)
	if err != nil {
		return nil, err
	}
	topic := im.Topics[p.TopicID]
	if x.starts != nil || x.states != nil { // objects that were not read may have later settings
		x.topics[topic.ID].Configs = topic.Configs
	}
	isCopied := im.FeatureLevel() < feature.BucketCompaction &&
		strings.Contains(topic.Configs["cleanup.policy"], "compact")
	return &Target{TopicPartition: p.TopicPartition, Topic: topic.Name, LogStart: p.LogStartOffset, Live: live,
		Rank: rank, Compacted: isCopied}, nil
}

// ScratchBytes returns how much of the scratch file each target takes at most, unless objects are damaged.
func ScratchBytes(x *Index, targets []*Target) (map[*Target]int64, error) {
	bytes := map[*Target]int64{}
	return bytes, x.withSlices(x.partitionsOf(targets), func(p *partition) error {
		from := p.firstWanted()
		pieces, end, _ := p.log.choose(from)
		if _, longer := p.withRemoved(from, end); longer != nil {
			pieces = longer
		}
		for _, piece := range pieces {
			bytes[p.Target] += piece.bytes
		}
		return nil
	})
}

func (x *Index) partitionsOf(targets []*Target) (all []*partition) {
	for _, t := range targets {
		p := &partition{Target: t, log: x.logs[t.TopicPartition], removedFrom: t.LogStart}
		if start, ok := x.starts[t.TopicPartition]; ok {
			p.removedFrom = start
		}
		all = append(all, p)
	}
	return all
}

// A LocalLog is what a replica that is out of sync still has.
type LocalLog struct {
	Epochs []commitlog.EpochEntry
	End    int64
}

// A Result is what the tail has of a Target.
type Result struct {
	From, End int64 // the offsets that come back
	// RaisedStart is From if the log has to begin there (Target.MayRaiseStart), and else 0.
	RaisedStart int64
	// Shipped is above End if the log went on behind a gap, damage, or a segment that cannot be continued.
	Shipped  int64
	Segments []metadata.RemoteSegment // that were published
	Err      error                    // why not all of them were

	// IsLost says that later objects prove the records up to Shipped lost. It is only set if all objects were read.
	IsLost bool
	// MissingKeys has some of the objects that may have had the first of them.
	MissingKeys []string
}

// Options say what becomes of the records.
type Options struct {
	// Dir is where the scratch file is, which grows to the size of the records.
	Dir string
	// Publish makes a segment live. It is called concurrently, and for each target in the order of offsets.
	// nil: the records are only read and checked.
	Publish func(context.Context, *Target, *segment.Built) error
	// ProducersGoOn says that transactional producers are not fenced afterwards.
	ProducersGoOn bool
	// Check gets the targets with their offsets, before anything is published. Its error ends Replay. It may be nil.
	Check func([]*Target) error

	replace func(_ context.Context, b *segment.Built, old uuid.UUID, logStart int64) error // of a restore

	bucket objstore.Bucket // of a restore: has the live segments, and gets the new ones

	publishers int // at a time; 0: by the size of the tails

	// These are a leader's.
	done  func(*Target)
	fill  func(*Target, rebuilt.Tail) error
	space *reserve.Reservation // for the scratch file
}

// Leading returns the Options of a leader that rebuilds partitions. Replay begins the targets in their order, and calls
// done for each as soon as it has its Result, concurrently. If Replay fails, it leaves some out.
func Leading(dir string, space *reserve.Reservation, publish func(context.Context, *Target, *segment.Built) error,
	done func(*Target)) Options {
	return Options{Dir: dir, Publish: publish, done: done, space: space}
}

// Filling returns o for a leader whose local logs can take tails. fill is a rebuilt.FillFunc for each target, and is
// called concurrently.
func Filling(o Options, fill func(*Target, rebuilt.Tail) error) Options {
	o.fill = fill
	return o
}

// A partition is a Target at work.
type partition struct {
	*Target
	log      *shippedLog
	base     manifest.EndState // behind Live
	baseLost bool
	differs  bool    // the tail has other records than the segments had, or may have
	pieces   []piece // only during withSlices
	extents  []extent
	outcome  func(producer, first int64) (commit, known bool) // by commit records; nil: there are none
	ends     []commitlog.TxnEnd                               // of transactions whose markers were not shipped

	removedFrom int64 // the records from here to LogStart are wanted, if the tail has them

	transactional         bool // the extents may have such batches
	hasEarlierIncarnation bool // some extents are from its objects
}

// firstWanted returns the first offset that p needs of the tail, unless it gets removed records.
func (p *partition) firstWanted() int64 {
	if p.Resume != nil {
		return p.Resume.Offset
	}
	return max(p.tieredEnd(), p.LogStart)
}

// isCopy reports whether the segments of p are the copy of a compacted log.
func (p *partition) isCopy() bool {
	return p.Compacted || len(p.Live) > 0 && p.Live[len(p.Live)-1].IsOfCopy()
}

func (p *partition) tieredEnd() int64 { return manifest.TieredEnd(p.Live) }

// Replay continues the segments of targets with their shipped records, and fills in each Result. Each
// target must have a LastLeader. Replay may be called once. After an error, another Index goes on behind
// the segments that were published.
func (x *Index) Replay(ctx context.Context, targets []*Target, o Options) error {
	defer x.slices.Close()
	all, err := x.readBases(ctx, x.partitionsOf(targets), o)
	if err != nil {
		return err
	}

	scratch := &spool{dir: o.Dir, space: o.space, discard: o.Publish == nil}
	defer scratch.close()
	if err := x.download(ctx, all, scratch); err != nil || o.Publish == nil {
		return err
	}
	if o.Check != nil {
		err = o.Check(targets)
	}
	if err != nil {
		return err
	}
	if err := x.cutTransactions(ctx, all, scratch, o); err != nil {
		return err
	}
	if err := x.decideTransactions(ctx, all, scratch, o.ProducersGoOn); err != nil {
		return err
	}
	publishers := maxRequests
	if scratch.size <= int64(len(all))*smallTail {
		publishers *= 3
	}
	failures := o.newFailures()
	return each(ctx, x.cfg, "making segments of tails", cmp.Or(o.publishers, publishers), all,
		func(ctx context.Context, p *partition) error {
			if o.fill != nil && p.mayFill() {
				p.fill(scratch, o.fill)
			}
			if !p.Filled {
				p.Err = p.publish(ctx, scratch, o)
			}
			if o.done != nil {
				o.done(p.Target)
			}
			return failures.note(p.Err)
		})
}

// failures tells the failures of single partitions from an outage. It is safe for concurrent use.
type failures struct{ tolerated atomic.Int64 }

// newFailures tolerates none in a restore, which is of no use without all partitions.
func (o Options) newFailures() *failures {
	f := &failures{}
	if o.done != nil {
		f.tolerated.Store(maxRequests)
	}
	return f
}

// note returns the error of a partition if the others would fail, too.
func (f *failures) note(err error) error {
	_, evicted := errors.AsType[*objstore.OwnerError](err)
	if evicted || errors.Is(err, objstore.ErrUnavailable) && f.tolerated.Add(-1) < 0 {
		return err
	}
	return nil
}

// readBases returns the partitions that can go on. A leader goes on without one that fails, unless it may have the
// markers that another lacks.
func (x *Index) readBases(ctx context.Context, all []*partition, o Options) ([]*partition, error) {
	together := o.done == nil || slices.ContainsFunc(all, func(p *partition) bool { return p.FinalOffset == nil })
	failures := o.newFailures()
	err := each(ctx, x.cfg, "reading the ends of segments", maxRequests, all,
		func(ctx context.Context, p *partition) error {
			err := x.readBase(ctx, p)
			if err == nil || together {
				return err
			}
			p.Err = err
			o.done(p.Target)
			return failures.note(err)
		})
	return slices.DeleteFunc(all, func(p *partition) bool { return p.Err != nil }), err
}

func (x *Index) ends() manifest.EndReader {
	return manifest.EndReader{Bucket: x.segments, Segments: x.cfg.Segments, Restores: x.cfg.Restores,
		Suspect: x.cfg.Suspect}
}

// stateBehind returns the state behind the last one of rows, with all open transactions.
func (x *Index) stateBehind(ctx context.Context, rows []metadata.RemoteSegment) (manifest.EndState, error) {
	ends := x.ends()
	ends.AllOpen = true
	return ends.Read(ctx, rows)
}

// readBase reads the producers and leader epochs behind the segments of p.
func (x *Index) readBase(ctx context.Context, p *partition) error {
	err := retry(ctx, func() (err error) {
		if p.Base != nil {
			p.base = *p.Base
			return nil
		}
		p.base, err = x.stateBehind(ctx, p.Live)
		return err
	})
	if errors.Is(err, manifest.ErrNoState) {
		// The tail may be of another history, and its aborts could not be indexed.
		p.baseLost, p.StateErr = true, err
		return nil
	}

	// A tail from before the restore that has reset the state was given up by that restore.
	p.baseLost = p.base.Reset && p.log.leaders[0].Rank < p.Rank
	p.base.Producers = p.base.OwnProducers()
	return err
}
