package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/backup"
	"varve/internal/admin/newtopic"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

const (
	// copyConcurrency is how many segments are copied at a time. A store that does not copy by itself
	// takes 64 MiB of memory for each.
	copyConcurrency = 8
	// copiesHeld is for how long segments stay that are being copied, renewed every copiesRenewed.
	copiesHeld    = tiering.IntentGrace
	copiesRenewed = 10 * time.Minute
)

// A recordsRestore is one run of RestoreRecords. It brings back what retention and
// DeleteRecords have removed from a topic that exists, as a topic of its own.
type recordsRestore struct {
	topic    string
	as       string // name of the new topic
	part     int    // which one comes back, from 1 on (removedParts)
	dryRun   bool
	out      io.Writer
	progress Progress
	shown    []newtopic.Range // what comes back

	service *Service
	store   *postgres.Store
	ask     askBroker // may be nil

	publisher *tiering.Publisher // set by restore
}

func (r *recordsRestore) say(format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, format+"\n", args...)
}

func (r *recordsRestore) run(ctx context.Context) error {
	im, err := r.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	topic := im.ByName[r.topic]
	if !topic.IsVisible() {
		return fmt.Errorf("there is no topic %s. If it was deleted, restore it without `records`", r.topic)
	}

	// Else it would come out after the wait for uploads.
	if !r.dryRun {
		if err := newtopic.Check(ctx, r.store, im, r.as); err != nil {
			return err
		}
	}

	ledger, err := r.store.LedgerOf(ctx, r.topic)
	if err != nil {
		return err
	}
	brokers := clusterconfig.Of(r.service.Config, im)
	pending, err := r.awaitRemoved(ctx, im, brokers, topic, ledger)
	if err != nil {
		return err
	}

	within := UndeleteTime(r.service.Config, im)
	removed, err := r.store.Removed(ctx, topic.ID, within)
	if err != nil {
		return err
	}

	advice, err := r.adviseUploads(ctx, im, brokers, topic, ledger)
	switch {
	case err != nil:
		return err
	case advice != "" && len(removed) == 0 && !r.dryRun:
		return errors.New(advice)
	case advice != "":
		r.say("%s", advice)
		pending = true
	}

	// The copies of a compacted log have gaps by design, and choosePart tells of these.
	if brokers.Topic(topic.Configs).RemoteStorage && !isOfCopy(removed) {
		if err := r.nameGaps(ctx, topic, ledger, within, removed); err != nil {
			return err
		}
	}

	removed, others := choosePart(removed, r.part)
	for _, line := range others {
		r.say("%s", line)
	}
	if len(removed) == 0 && r.part > 1 {
		return fmt.Errorf("the removed records of topic %s have no part %d: try `dry_run` without `part`",
			r.topic, r.part)
	}

	forkAdvice, err := r.adviseFork(ctx, topic, brokers.Topic(topic.Configs))
	if err != nil {
		return err
	}
	if len(removed) == 0 && !pending {
		text := fmt.Sprintf("the bucket has nothing that was removed from topic %s in the last %s (varve.undelete.ms)",
			r.topic, within)
		if forkAdvice != "" {
			text += ", except by compaction: " + forkAdvice
		}
		return errors.New(text)
	}
	if forkAdvice != "" {
		r.say("the bucket also has records that compaction has removed: %s", forkAdvice)
	}

	if err := printRemoved(r.out, topic, removed, ledger); err != nil {
		return err
	}
	r.shown = removedRanges(removed)
	if markCompacted(r.shown, removed) {
		r.say("these records were compacted: keys that were overwritten or deleted after these offsets may be " +
			"missing, or have an earlier value")
	}

	if r.dryRun {
		r.say("nothing was changed")
		return nil
	}
	return r.restore(ctx, topic, removed, within)
}

// adviseFork says how to get the records that compaction has removed. It returns "" if the bucket has none.
func (r *recordsRestore) adviseFork(ctx context.Context, topic *metadata.Topic,
	settings *config.Topic) (string, error) {
	isInput := func(s metadata.RemoteSegment) bool { return s.Reason == metadata.ReasonCompacted }
	for _, p := range topic.Partitions {
		if p.CompactedOffset == 0 {
			continue
		}
		_, held, err := r.store.LiveAndHeld(ctx, p.TopicPartition)
		if err != nil {
			return "", err
		}
		if !slices.ContainsFunc(held, isInput) {
			continue
		}

		if settings.CleanupCompact {
			return fmt.Sprintf("`varve topic fork %s NEW-TOPIC --at TIME` has each key as it was then. If "+
				"cleanup.policy=compact was a mistake, set it back first, and leave out --at", r.topic), nil
		}
		return fmt.Sprintf("`varve topic fork %s NEW-TOPIC` brings those records back", r.topic), nil
	}
	return "", nil
}

// UndeleteTime returns for how long what was removed stays: varve.undelete.ms as the cluster has it
// now.
func UndeleteTime(cfg *config.Broker, im *metadata.Image) time.Duration {
	return clusterconfig.Of(cfg, im).Undelete
}

// withoutOverlaps leaves out segments that have offsets of an earlier one. all are in the order of
// partitions and offsets.
func withoutOverlaps(all []postgres.Removal) (out []postgres.Removal) {
	for _, s := range all {
		if n := len(out); n > 0 && out[n-1].TopicPartition == s.TopicPartition && s.BaseOffset < out[n-1].EndOffset {
			continue
		}
		out = append(out, s)
	}
	return out
}

// removedRanges returns a range for each row of segments without a gap.
func removedRanges(removed []postgres.Removal) (ranges []newtopic.Range) {
	for _, s := range removed {
		partition := s.TopicPartition.Partition
		if n := len(ranges); n == 0 || ranges[n-1].Partition != partition || ranges[n-1].End != s.BaseOffset {
			ranges = append(ranges, newtopic.Range{Partition: partition, First: s.BaseOffset})
		}
		ranges[len(ranges)-1].End = s.EndOffset
		ranges[len(ranges)-1].Bytes += s.LogBytes
	}
	return ranges
}

// markCompacted sets MayLackKeys of the ranges whose segments lack records in favour of later ones, and reports whether
// there are any. ranges are those of removed.
func markCompacted(ranges []newtopic.Range, removed []postgres.Removal) (found bool) {
	for _, s := range removed {
		if s.TopicPartition.Partition != ranges[0].Partition || s.BaseOffset >= ranges[0].End {
			ranges = ranges[1:]
		}
		if s.CompactedTo > ranges[0].End {
			ranges[0].MayLackKeys = true
			found = true
		}
	}
	return found
}

// printRemoved prints a line for each range of offsets that went for one reason.
func printRemoved(out io.Writer, topic *metadata.Topic, removed []postgres.Removal,
	ledger []postgres.LedgerEntry) error {
	if len(removed) == 0 {
		return nil
	}

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PARTITION\tLOG BEGINS AT\tCOMES BACK\tMB\tREMOVED\tBY\tWHY")
	for len(removed) > 0 {
		n := 1
		for n < len(removed) && wentTogether(removed[n-1], removed[n], ledger) {
			n++
		}
		printRange(table, topic, removed[:n], ledger)
		removed = removed[n:]
	}
	return table.Flush()
}

// printRange prints a line for segments that went together.
func printRange(table io.Writer, topic *metadata.Topic, removed []postgres.Removal, ledger []postgres.LedgerEntry) {
	first := removed[0]
	last := removed[len(removed)-1]
	bytes := int64(0)
	for _, s := range removed {
		bytes += s.LogBytes
	}

	partition := last.TopicPartition.Partition
	b := causeOfSegment(last, ledger)
	fmt.Fprintf(table, "%d\t%d\t%s\t%.1f\t%s\t%s\t%s\n", partition, topic.Partitions[partition].LogStartOffset,
		textfmt.OffsetRange(first.BaseOffset, last.EndOffset), float64(bytes)/1e6, b.when, b.who, b.why)
}

// wentTogether returns true if b follows a, and went for the same reason.
func wentTogether(a, b postgres.Removal, ledger []postgres.LedgerEntry) bool {
	before := causeOfSegment(a, ledger)
	after := causeOfSegment(b, ledger)
	return a.TopicPartition == b.TopicPartition && a.EndOffset == b.BaseOffset && before.who == after.who &&
		before.why == after.why
}

// restore copies segments of topic in the bucket, and makes a topic of the copies. They were
// removed within the last time of within.
func (r *recordsRestore) restore(ctx context.Context, topic *metadata.Topic, removed []postgres.Removal,
	within time.Duration) error {
	bucket, err := r.service.OwnBucket(ctx)
	if err != nil {
		return err
	}

	owner, err := buckets.OwnerOf(ctx, r.store)
	if err != nil {
		return err
	}
	r.publisher = tiering.NewPublisher(bucket, owner)

	isErased, err := backup.Erased(ctx, bucket)
	if err != nil {
		return buckets.Explain(err)
	}
	id := uuid.New()
	copies := make([]metadata.SegmentCopy, len(removed))
	for i, s := range removed {
		if isErased(&s.RemoteSegment) {
			return fmt.Errorf("%s still have erased keys, because a fork has shared their object: erase the keys in "+
				"the fork, and then in %s again", nameOffsets(&s.RemoteSegment), r.topic)
		}
		to := s.RemoteSegment
		to.ID = uuid.New()
		to.TopicPartition.TopicID = id
		to.Shares = nil // the copy has objects of its own, also if this topic is a fork
		// The log of the new topic has to reach this offset, and any of the later segments may be lost.
		to.CompactedTo = min(to.CompactedTo, to.EndOffset)
		copies[i] = metadata.SegmentCopy{From: s.RemoteSegment, To: to, LogStart: to.BaseOffset}
		if i > 0 && copies[i-1].To.TopicPartition == to.TopicPartition {
			copies[i].LogStart = copies[i-1].LogStart
		}
	}

	// Else it would come out when hours of copying are over.
	later := laterSegments{topic, r.store, removed, within}
	if err := checkEnds(ctx, bucket, copies, later); err != nil {
		return buckets.Explain(err)
	}

	copies, err = r.copyAll(ctx, copies)
	if err == nil {
		err = r.endPartitions(ctx, bucket, copies, later)
	}
	if err != nil {
		return fmt.Errorf("copying segments in the bucket: %w. No topic was made; you may repeat the command",
			buckets.Explain(err))
	}
	if len(copies) == 0 {
		return errors.New("the bucket has lost all of these records")
	}

	if err := r.store.RestoreRecords(ctx, r.as, copies); err != nil {
		return newtopic.WhyNotMade(r.as, err)
	}
	r.say("topic %s has these records, and keeps them until you delete it", r.as)
	r.say("to give a group its offsets there, as of a MOMENT before the removal: "+
		"varve group seek GROUP --at-time-of MOMENT --topic %s --onto %s", r.topic, r.as)
	return nil
}

// copyAll copies segments, and returns those that are there.
func (r *recordsRestore) copyAll(ctx context.Context,
	copies []metadata.SegmentCopy) (made []metadata.SegmentCopy, err error) {
	done := CopyProgress{TotalSegments: len(copies)}
	for i := range copies {
		done.TotalBytes += copies[i].From.LogBytes
	}
	r.progress.send(Event{Copy: new(done)})

	var renewed time.Time
	for some := range slices.Chunk(copies, copyConcurrency) {
		if time.Since(renewed) > copiesRenewed {
			if err := r.store.KeepCopying(ctx, copies, copiesHeld); err != nil {
				return nil, err
			}
			renewed = time.Now()
		}

		there, err := r.copySome(ctx, some)
		if err != nil {
			return nil, err
		}
		made = append(made, there...)
		for i := range some {
			done.Bytes += some[i].From.LogBytes
		}
		done.Segments = len(made)
		r.progress.send(Event{Copy: new(done)})
	}
	return made, nil
}

// copySome copies segments at the same time, and returns those that are there. It names the others,
// which the bucket has lost.
func (r *recordsRestore) copySome(ctx context.Context,
	copies []metadata.SegmentCopy) (made []metadata.SegmentCopy, err error) {
	lost := make([]error, len(copies))
	work, ctx := errgroup.WithContext(ctx)
	for i := range copies {
		work.Go(func() (err error) {
			copies[i].To, err = r.publisher.CopySegment(ctx, copies[i], r.as)
			if tiering.IsLost(err) {
				lost[i] = err
				return nil
			}
			return err
		})
	}
	if err := work.Wait(); err != nil {
		return nil, err
	}

	for i, c := range copies {
		if lost[i] == nil {
			made = append(made, c)
			continue
		}
		r.say("offsets %s of partition %d do not come back: %s",
			textfmt.OffsetRange(c.From.BaseOffset, c.From.EndOffset),
			c.From.TopicPartition.Partition, textfmt.OneLine(lost[i]))
	}
	return made, nil
}
