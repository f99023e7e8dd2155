// Package fork makes a topic that shares the segments of another one, up to a time or to offsets.
// admin.Service authorizes and audits that.
package fork

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"varve/backup"
	"varve/internal/admin/newtopic"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

const (
	// forkConcurrency is how many partitions are worked on at a time. Each takes some MB of memory,
	// and waits for the bucket most of the time.
	forkConcurrency = 16
	// announceBatch is how many segments one transaction announces: retention of the original
	// waits for it.
	announceBatch = 2_000
	// branchTries is how often a partition is tried whose segments are merged or removed meanwhile.
	branchTries = 5
)

// A forkRun is one call of Run.
type forkRun struct {
	Config

	topic  string
	as     string          // name of the fork
	until  int64           // ms: the fork has no record from the first one on that is of then or later
	ends   map[int32]int64 // first offsets that partitions do not have; these go before until
	dryRun bool
	shown  []newtopic.Range // what print has printed
	order  kafkaops.TimeOrder

	allowGaps        bool // see refuseGap and refuseInexact
	compacts         bool // by its cleanup.policy
	compactsInBucket bool // the cluster does
	ofCopy           bool // it does not, and the bucket has a copy of the log; known when the uploads are done
	printsLate       bool // what the fork has is certain only when it holds the segments

	bucket tiering.Bucket
	forker *tiering.Forker
	erased func() (func(*metadata.RemoteSegment) bool, error) // backup.Erased, which it calls once
}

// A forkedPartition is what the fork has of one partition: the records in [start, end).
type forkedPartition struct {
	*metadata.Partition
	rows  []metadata.RemoteSegment // of the original, by offset
	start int64                    // of the original's log, which retention may raise meanwhile
	end   int64                    // of what is in the bucket if more is wanted
	more  bool                     // the bucket lacks records that are wanted, perhaps
	stays int64                    // end of the log when its leader first promised an upload; -1: it has not

	moment *tiering.Moment // finds the end for until
	// cut is true if later uploads cannot move end. With a moment that depends on the partition's traffic, so it must
	// not decide what the fork has below end, or who may have that.
	cut bool

	isListed bool               // listSegments has run
	removed  map[uuid.UUID]bool // the segments that were held then
	versions versions           // empty unless it was compacted in the bucket
	inexact  bool               // rows lack records in favour of some behind end
}

func (f *forkRun) say(format string, args ...any) { _, _ = fmt.Fprintf(f.Out, format+"\n", args...) }

func (f *forkRun) run(ctx context.Context) error {
	im, err := f.Store.Snapshot(ctx)
	if err != nil {
		return err
	}
	topic := im.ByName[f.topic]
	if !topic.IsVisible() {
		return fmt.Errorf("there is no topic %s", f.topic)
	}

	// The topic's settings are worked out as a broker does it, with the defaults that kafka-configs
	// has set for the cluster.
	brokers := clusterconfig.Of(f.Broker, im)
	settings := brokers.Topic(topic.Configs)
	if err := f.checkOriginal(topic, settings); err != nil {
		return err
	}
	if err := checkBrokersForCopy(im, settings); err != nil {
		return err
	}
	if err := newtopic.Check(ctx, f.Store, im, f.as); err != nil {
		return err
	}

	if f.bucket, err = f.OpenBucket(ctx); err != nil {
		return err
	}
	f.forker = tiering.NewForker(f.bucket, f.Store, config.Milliseconds(brokers.ProducerIDExpirationMs))
	defer f.forker.Close()
	f.erased = sync.OnceValues(func() (func(*metadata.RemoteSegment) bool, error) {
		return backup.Erased(ctx, f.bucket)
	})
	f.compacts = settings.CleanupCompact
	f.compactsInBucket = im.FeatureLevel() >= feature.BucketCompaction

	partitions := make([]*forkedPartition, len(topic.Partitions))
	for i, p := range topic.Partitions {
		partitions[i] = &forkedPartition{Partition: p, start: p.LogStartOffset, stays: -1,
			moment: f.forker.Moment(f.until)}
	}
	if err := f.findEnds(ctx, partitions); err != nil {
		return err
	}
	f.ofCopy = f.compacts && !f.compactsInBucket

	// A fork shares only what is in the bucket. A dry run changes nothing, and so asks for no
	// uploads.
	if !f.dryRun {
		if err := f.awaitUploads(ctx, topic, settings, partitions); err != nil {
			return err
		}
	}

	f.ofCopy = f.ofCopy || !f.compactsInBucket && slices.ContainsFunc(partitions, (*forkedPartition).hasCopy)
	if err := f.each(ctx, partitions, f.refuseGap); err != nil {
		return err
	}
	f.order = f.checkTimeOrder(ctx, im, partitions)
	if err := f.alignEnds(ctx, im, partitions); err != nil {
		return err
	}
	if err := f.each(ctx, partitions, f.chooseSegments); err != nil {
		return err
	}
	if err := f.refuseInexact(ctx, partitions); err != nil {
		return err
	}

	// Compaction may move the ends meanwhile, and the segments that it has replaced may go.
	f.printsLate = f.compacts || f.ofCopy || slices.ContainsFunc(partitions, (*forkedPartition).hasVersions)
	if f.dryRun || !f.printsLate {
		if err := f.print(partitions); err != nil {
			return err
		}
	}
	if f.dryRun {
		f.say("nothing was changed")
		return nil
	}
	return f.fork(ctx, partitions)
}

// checkOriginal returns why a topic cannot be forked.
func (f *forkRun) checkOriginal(topic *metadata.Topic, settings *config.Topic) error {
	if topic.IsInternal() {
		return fmt.Errorf("topic %s is internal, and has no records in the bucket, which a fork would share", f.topic)
	}
	if settings.CleanupCompact && !settings.InBucket() {
		return fmt.Errorf("topic %s is compacted, and the bucket gets no copy of it, which a fork would share: see "+
			"remote.storage.enable of the topic, and varve.tier.compacted", f.topic)
	}
	if !settings.InBucket() {
		return fmt.Errorf("topic %s has no records in the bucket (remote.storage.enable), which a fork would share",
			f.topic)
	}
	for partition := range f.ends {
		if int(partition) >= len(topic.Partitions) {
			return fmt.Errorf("topic %s has no partition %d", f.topic, partition)
		}
	}
	return nil
}

// each calls do for several partitions at a time.
func (f *forkRun) each(ctx context.Context, partitions []*forkedPartition,
	do func(ctx context.Context, p *forkedPartition) error) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(forkConcurrency)
	for _, p := range partitions {
		work.Go(func() error {
			if err := do(ctx, p); err != nil {
				return fmt.Errorf("partition %d: %w", p.TopicPartition.Partition, buckets.Explain(err))
			}
			return nil
		})
	}
	return work.Wait()
}

// findEnds finds out where the fork's partitions end, as far as that is in the bucket.
func (f *forkRun) findEnds(ctx context.Context, partitions []*forkedPartition) error {
	return f.each(ctx, partitions, func(ctx context.Context, p *forkedPartition) error {
		if err := f.listSegments(ctx, p); err != nil {
			return err
		}
		uploaded := p.start
		if n := len(p.rows); n > 0 {
			uploaded = max(uploaded, p.rows[n-1].EndOffset)
		}

		// An offset goes before the moment.
		if end, named := f.ends[p.TopicPartition.Partition]; named {
			p.end = min(end, uploaded)
			p.more = end > uploaded
			p.cut = true
			return nil
		}

		offset, final, err := p.moment.End(ctx, p.rows, p.start)
		if err != nil {
			return err
		}

		// If all records in the bucket are older than the moment, the leader may have more of them.
		p.end = uploaded
		p.more = !final
		if p.stays >= 0 { // what came later is not wanted
			p.end = min(uploaded, p.stays)
			p.more = !final && uploaded < p.stays
		}
		p.cut = offset >= 0
		if p.cut {
			p.end = offset
		}
		return nil
	})
}

// print shows what the fork has of each partition.
func (f *forkRun) print(partitions []*forkedPartition) error {
	table := tabwriter.NewWriter(f.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PARTITION\tOFFSETS\tMB")
	f.shown = nil
	for _, p := range partitions {
		bytes := int64(0)
		for i := range p.rows {
			if p.rows[i].EndOffset > p.start && p.rows[i].BaseOffset < p.end {
				bytes += p.rows[i].LogBytes
			}
		}
		has := "none"
		if p.end > p.start {
			has = textfmt.OffsetRange(p.start, p.end)
		}
		if p.more {
			has += ", and later ones that are not in the bucket yet"
		}
		fmt.Fprintf(table, "%d\t%s\t%.1f\n", p.TopicPartition.Partition, has, float64(bytes)/1e6)
		f.shown = append(f.shown, newtopic.Range{Partition: p.TopicPartition.Partition, First: p.start, End: p.end,
			Bytes: bytes, More: p.more, MayLackKeys: f.mayLackKeys(p)})
	}

	if err := table.Flush(); err != nil {
		return err
	}
	f.warnOfKeys(partitions)
	for _, line := range f.order.Warnings("the fork lacks them") {
		f.say("%s", line)
	}
	return nil
}

// fork makes the topic.
func (f *forkRun) fork(ctx context.Context, partitions []*forkedPartition) error {
	owner, err := buckets.OwnerOf(ctx, f.Store)
	if err != nil {
		return err
	}

	// All partitions are prepared in the bucket first, and the topic is made last. So a failure
	// leaves no half of a topic.
	id := uuid.New()
	branches := make([][]metadata.SegmentCopy, len(partitions))
	starts := make([]int64, len(partitions))
	err = f.each(ctx, partitions, func(ctx context.Context, p *forkedPartition) error {
		branch, err := f.announcedBranch(ctx, p, id)
		if err != nil {
			return err
		}
		starts[p.TopicPartition.Partition] = p.start
		if err := tiering.NewPublisher(f.bucket, owner).StoreBranch(ctx, branch); err != nil {
			return err
		}
		branches[p.TopicPartition.Partition] = decisive(branch.Copies)
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w. No topic was made; you may repeat the command", err)
	}

	if f.printsLate {
		if err := f.print(partitions); err != nil {
			return err
		}
	}
	copies := slices.Concat(branches...)
	if len(copies) == 0 && len(f.order.OutOfOrder) > 0 {
		return fmt.Errorf("the fork would be empty, because the timestamps of topic %s are out of order and it "+
			"begins with newer records: fork at an offset, or export the time range", f.topic)
	}
	if len(copies) == 0 {
		return fmt.Errorf("topic %s has no records before that", f.topic)
	}
	if err := f.makeTopic(ctx, starts, copies); err != nil {
		return newtopic.WhyNotMade(f.as, err)
	}
	if f.compacts {
		f.say("topic %s has these records, and keeps the last value of each key until you delete it", f.as)
	} else {
		f.say("topic %s has these records, and keeps them until you delete it", f.as)
	}
	return nil
}

// announcedBranch returns what the fork, whose id is fork, has of a partition. From then on nobody
// deletes these objects. It begins again if some of the segments were merged, replaced or removed
// since it listed them.
func (f *forkRun) announcedBranch(ctx context.Context, p *forkedPartition,
	fork metadata.TopicID) (*tiering.Branch, error) {
	for try := 1; ; try++ {
		// The log may begin later than p.start by now. makeTopic sees to that.
		if err := f.listSegments(ctx, p); err != nil {
			return nil, err
		}
		if err := f.followCopy(ctx, p); err != nil {
			return nil, err
		}
		if err := f.chooseSegments(ctx, p); err != nil {
			return nil, err
		}
		if p.inexact && !f.allowGaps {
			return nil, errors.New("compaction has removed records meanwhile that the fork should have")
		}
		if err := f.refuseGap(ctx, p); err != nil {
			return nil, err
		}
		if err := f.requireToShare(p); err != nil {
			return nil, err
		}
		branch, err := f.forker.Branch(ctx, p.rows, p.start, p.end, fork, f.as)
		if err != nil {
			return nil, err
		}

		err = f.announce(ctx, branch.Copies)
		if err == nil || try == branchTries || !errors.Is(err, kerr.KafkaStorageError) {
			return branch, err
		}
	}
}

// announce has the objects of copies kept. If some are gone, it gives up the others.
func (f *forkRun) announce(ctx context.Context, copies []metadata.SegmentCopy) error {
	for i := 0; i < len(copies); i += announceBatch {
		some := copies[i:min(i+announceBatch, len(copies))]
		err := f.Store.KeepCopying(ctx, some, tiering.IntentGrace)
		if errors.Is(err, kerr.KafkaStorageError) {
			return cmp.Or(f.Store.GiveUpCopies(ctx, copies[:i]), err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// decisive returns those of a partition's copies that Store.Fork needs. There may be a million.
func decisive(copies []metadata.SegmentCopy) (some []metadata.SegmentCopy) {
	var compacted int64
	for i := range copies {
		if to := &copies[i].To; i == 0 || to.Shares == nil || to.CompactedTo > compacted {
			some = append(some, copies[i])
			compacted = max(compacted, to.CompactedTo)
		}
	}
	return some
}

// Waiting for uploads.
const (
	uploadsPollInterval     = 200 * time.Millisecond // how often
	uploadsProgressInterval = 10 * time.Second       // how often it is said what the command waits for
	// uploadsWantedAgain is how often leaders are asked again: a new one has not sealed its log.
	uploadsWantedAgain = time.Minute
)

// awaitUploads has leaders upload what the fork is to have, and waits for it. The ends of the
// partitions are known then.
func (f *forkRun) awaitUploads(ctx context.Context, topic *metadata.Topic, settings *config.Topic,
	partitions []*forkedPartition) error {
	lacking := partitionsThatLack(partitions)
	if len(lacking) == 0 {
		return nil
	}
	if settings.RemoteCopyDisabled {
		return fmt.Errorf("topic %s uploads nothing now, and %d partitions have records that the bucket lacks: set "+
			"remote.log.copy.disable to false, or choose an earlier moment", f.topic, len(lacking))
	}

	f.say("waiting until the newest records of %s are in the bucket", textfmt.Count(len(lacking), "partition"))
	var wanted time.Time
	told := time.Now()
	every := time.NewTicker(uploadsPollInterval)
	defer every.Stop()
	for {
		// wanted is zero at first, so the first round asks at once. Later ones ask again, because a
		// partition may have another leader by then.
		if time.Since(wanted) >= uploadsWantedAgain {
			if err := f.Store.WantUploads(ctx, topic.ID, numbersOf(lacking)); err != nil {
				return err
			}
			wanted = time.Now()
		}
		select {
		case <-every.C:
		case <-ctx.Done():
			return ctx.Err()
		}

		promised, err := f.Store.PromisedUploads(ctx, topic.ID)
		if err != nil {
			return err
		}
		why, err := f.takeAcknowledgements(ctx, lacking, promised)
		if err != nil {
			return err
		}
		lacking = partitionsThatLack(lacking)
		if len(lacking) == 0 {
			return f.refresh(ctx, topic.ID, partitions)
		}
		if time.Since(told) >= uploadsProgressInterval {
			f.say("still waiting for %s: %s", textfmt.Count(len(lacking), "partition"), why)
			told = time.Now()
		}
	}
}

// refresh looks up again where partitions begin, and their segments: retention goes on while the
// command waits.
func (f *forkRun) refresh(ctx context.Context, topic metadata.TopicID, partitions []*forkedPartition) error {
	im, err := f.Store.Snapshot(ctx)
	if err != nil {
		return err
	}
	return f.each(ctx, partitions, func(ctx context.Context, p *forkedPartition) error {
		is := im.Partition(metadata.TopicPartition{TopicID: topic, Partition: p.TopicPartition.Partition})
		if is == nil {
			return fmt.Errorf("topic %s was deleted meanwhile", f.topic)
		}
		p.start = is.LogStartOffset

		// p.end was found in the old rows. If these had a gap, the moment may lie in it.
		if err := f.refuseGap(ctx, p); err != nil {
			return err
		}
		return f.listSegments(ctx, p)
	})
}

func numbersOf(partitions []*forkedPartition) (numbers []int32) {
	for _, p := range partitions {
		numbers = append(numbers, p.TopicPartition.Partition)
	}
	return numbers
}

func partitionsThatLack(partitions []*forkedPartition) (lacking []*forkedPartition) {
	for _, p := range partitions {
		if p.more {
			lacking = append(lacking, p)
		}
	}
	return lacking
}

// takeAcknowledgements looks up what has come of uploads. why says what one of the partitions waits for.
func (f *forkRun) takeAcknowledgements(ctx context.Context, lacking []*forkedPartition,
	promised []postgres.Promise) (why string, err error) {
	var answered []*forkedPartition
	for _, p := range lacking {
		number := p.TopicPartition.Partition
		i := slices.IndexFunc(promised, func(a postgres.Promise) bool { return a.Partition == number })
		if i < 0 {
			why = fmt.Sprintf("the leader of partition %d has not answered: it looks every "+
				"remote.log.manager.task.interval.ms, if it runs this version", number)
			continue
		}

		a := promised[i]
		if end, named := f.ends[number]; named && end > a.End {
			return "", fmt.Errorf("partition %d ends at offset %d, before `ends` %d:%d", number, a.End, number, end)
		}
		why = fmt.Sprintf("partition %d uploads up to offset %d", number, a.End-1)
		if a.Stable < a.End {
			why = fmt.Sprintf("partition %d has had a transaction open since offset %d, and uploads go on when it ends",
				number, a.Stable)
		}
		p.start = a.Start
		if p.stays < 0 || a.End < p.stays { // a later answer has later records, which nobody asked for
			p.stays = a.End
		}
		answered = append(answered, p)
	}
	return why, f.findEnds(ctx, answered)
}
