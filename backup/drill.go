package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/progress"
	"varve/internal/base/spill"
	"varve/internal/bucket/skipindex"
	"varve/metadata"
	"varve/tiering"
)

// A Drill tries a restore while the cluster runs, and compares what comes back with what there is.
// It changes nothing of the cluster or of its bucket.
type Drill struct {
	Bucket tiering.Bucket
	Live   Live // the cluster's database
	// Scratch makes an empty database for one drill.
	Scratch func(ctx context.Context) (Scratch, error)
	Until   time.Time // as that of Rebuild
	// Paced may slow down the reading of segments. nil: they are read as fast as it goes.
	Paced func(ctx context.Context, r io.Reader) io.Reader
	// LogEnds returns where the logs end whose leaders say so. nil: the Outcome has no Loss, for
	// which all offsets of all groups are in memory twice.
	LogEnds func(ctx context.Context) map[metadata.TopicPartition]int64
	// Compare is called once with the metadata of both databases, which has secrets. nil: that of
	// the restored one is not read.
	Compare func(live, restored *metadata.Image)
	// Reconcile takes the place of survey.Reconcile for the database that was filled from c. It also returns
	// where logs would end with their tail objects. nil: these are not read.
	Reconcile func(ctx context.Context, survey *Survey, restored Restored, c *Checkpoint) (Differences,
		map[metadata.TopicPartition]int64, error)
	Logger *slog.Logger
	Spill  *spill.Space // for the lists of all segments; nil: they stay in memory
}

// A Scratch is a database of which nothing stays.
type Scratch interface {
	Target
	Open(ctx context.Context) (Restored, error) // once it is filled
	Drop(ctx context.Context) error             // once what Open returned is closed
}

// Segments are those that a database knows. internal/store/postgres says what each method does.
type Segments interface {
	EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error
	LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
		limit int) ([]metadata.RemoteSegment, error)
	SegmentTotals(ctx context.Context) ([]metadata.SegmentTotal, error)
}

// Live is the database of a cluster that runs.
type Live interface {
	Segments
	Snapshot(ctx context.Context) (*metadata.Image, error)
	AllOffsets(ctx context.Context) (map[metadata.GroupPartition]int64, error)
}

// Restored is a database that a drill has filled.
type Restored interface {
	Segments
	Manifest
	Snapshot(ctx context.Context) (*metadata.Image, error)
	AllOffsets(ctx context.Context) (map[metadata.GroupPartition]int64, error)
	Close()
}

// An Outcome says what a restore would take and lose.
type Outcome struct {
	TakenAt    time.Time     // the metadata would be as of then
	Age        time.Duration // how long before the drill that was
	Took       time.Duration // how long the restore took, without what the drill does besides
	Adopted    int           // segments that were uploaded after TakenAt, and would be there
	Read       int           // segments that were read as a sample
	Partitions int           // those that would have less history
	Segments   int           // those that the bucket has lost, that cannot be read, or would be others
	Fallbacks  int           // damaged backups that are newer than the one that was taken
	Findings   []string      // a line for each of these partitions and segments, and one for the backups
	Loss

	SchemaChanges int // those of the registry that would be lost; Findings has a line for them
}

const (
	// sampleSize is how many segments a drill reads.
	sampleSize = 20
	// dropTime is how long the removal of the scratch database may take once the drill is stopped: a broker
	// that stops waits for it.
	dropTime = 10 * time.Second
)

// Run does the drill. now is Postgres' time. After an error the Outcome has what was found until
// then.
func (d Drill) Run(ctx context.Context, now time.Time) (out Outcome, err error) {
	ctx = progress.WithLogger(ctx, d.Logger)
	defer progress.Begin(ctx, "trying a restore", 0).End()
	before, err := d.Live.SegmentTotals(ctx)
	if err != nil {
		return out, err
	}
	segments := d.Spill.NewTable(0)
	defer segments.Close()
	if err := addLiveIDs(ctx, d.Live, segments); err != nil {
		return out, err
	}
	live, err := d.readLive(ctx)
	if err != nil {
		return out, err
	}
	scratch, err := d.Scratch(ctx)
	if err != nil {
		return out, err
	}

	// The database goes even if the drill is stopped.
	defer func() {
		dropping, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		stop := context.AfterFunc(ctx, func() { time.AfterFunc(dropTime, cancel) })
		defer stop()
		err = errors.Join(err, scratch.Drop(dropping))
	}()

	began := time.Now()
	survey := BeginSurveyIn(ctx, d.Bucket, d.Spill)
	defer survey.Stop()
	var damage []error
	c, err := rebuild(ctx, d.Bucket, scratch, d.Until, func(err error) {
		warnOfDamage(d.Logger)(err)
		damage = append(damage, err)
	})
	if err == nil {
		err = d.checkCluster(ctx, c)
	}
	if err != nil {
		return out, err
	}
	restored, err := scratch.Open(ctx)
	if err != nil {
		return out, err
	}
	defer restored.Close()
	differences, shipped, err := d.reconcile(ctx, survey, restored, c)
	if err != nil {
		return out, err
	}

	// A backup may be written while the drill begins. It is not from the future.
	out = Outcome{TakenAt: c.TakenAt, Age: max(now.Sub(c.TakenAt), 0), Took: time.Since(began),
		Adopted: len(differences.Adopted), Fallbacks: len(damage)}
	if len(damage) > 0 {
		out.Findings = append(out.Findings, fmt.Sprintf("a restore falls back to the backup of %s, because the %d "+
			"after it cannot be read: %v", c.TakenAt.UTC().Format(time.RFC3339), len(damage), damage[0]))
	}
	if err := d.compareEnds(ctx, before, restored, &out); err != nil {
		return out, err
	}
	if out.Loss, err = d.measureLoss(ctx, live, restored, shipped); err != nil {
		return out, err
	}
	if err := d.compareSchemas(ctx, restored, &out); err != nil {
		return out, err
	}
	if err := d.compareImages(ctx, restored); err != nil {
		return out, err
	}

	suspects := map[uuid.UUID]string{}
	for _, id := range differences.Missing {
		suspects[id] = fmt.Sprintf("segment %s is not in the bucket", id)
	}
	if err := d.compareSegments(ctx, segments, restored, suspects); err != nil {
		return out, err
	}
	if err := d.readSample(ctx, restored, suspects, &out); err != nil {
		return out, err
	}
	err = d.judge(ctx, suspects, &out)
	return out, err
}

// checkCluster refuses the backup of another cluster. A live one without segments would seem to lack nothing in it.
func (d Drill) checkCluster(ctx context.Context, c *Checkpoint) error {
	im, err := d.Live.Snapshot(ctx)
	if err == nil && im.ClusterID != c.ClusterID {
		err = fmt.Errorf("the backup is of cluster %s, but the database is of cluster %s: check varve.bucket.url and "+
			"varve.metadata.url", c.ClusterID, im.ClusterID)
	}
	return err
}

func (d Drill) reconcile(ctx context.Context, survey *Survey, restored Restored,
	c *Checkpoint) (Differences, map[metadata.TopicPartition]int64, error) {
	if d.Reconcile != nil {
		return d.Reconcile(ctx, survey, restored, c)
	}
	differences, err := survey.Reconcile(ctx, restored)
	return differences, nil, err
}

// compareImages calls d.Compare, if there is one.
func (d Drill) compareImages(ctx context.Context, restored Restored) error {
	if d.Compare == nil {
		return nil
	}
	now, err := d.Live.Snapshot(ctx)
	if err != nil {
		return err
	}
	then, err := restored.Snapshot(ctx)
	if err != nil {
		return err
	}
	d.Compare(now, then)
	return nil
}

// compareEnds notes of which partitions a restore would have less history than the bucket has.
// before is what the live cluster had when the drill began.
func (d Drill) compareEnds(ctx context.Context, before []metadata.SegmentTotal, restored Segments, out *Outcome) error {
	im, err := d.Live.Snapshot(ctx)
	if err != nil {
		return err
	}
	after, err := d.Live.SegmentTotals(ctx)
	if err != nil {
		return err
	}
	found, err := restored.SegmentTotals(ctx)
	if err != nil {
		return err
	}

	began := endOffsets(before)
	ends := endOffsets(found)
	for _, t := range after {
		// Segments are uploaded and removed while the drill runs. A restore must have those
		// that were there all the time.
		end := min(began[t.TopicPartition], t.EndOffset)
		topic := im.Topics[t.TopicID]
		if topic == nil || ends[t.TopicPartition] >= end { // one that is being deleted
			continue
		}

		out.Partitions++
		out.Findings = append(out.Findings,
			fmt.Sprintf("%s-%d: the history ends at offset %d after a restore, and at %d in the bucket", topic.Name,
				t.TopicPartition.Partition, ends[t.TopicPartition], end))
	}
	return nil
}

func endOffsets(totals []metadata.SegmentTotal) map[metadata.TopicPartition]int64 {
	ends := map[metadata.TopicPartition]int64{}
	for _, t := range totals {
		ends[t.TopicPartition] = t.EndOffset
	}
	return ends
}

// readSample reads some live segments of the restored cluster, each of another partition. It adds
// to suspects those that cannot be read, with the reason. Of cold ones it reads only the index.
func (d Drill) readSample(ctx context.Context, restored Segments, suspects map[uuid.UUID]string, out *Outcome) error {
	totals, err := restored.SegmentTotals(ctx)
	if err != nil {
		return err
	}
	paced := func(r io.Reader) io.Reader {
		if d.Paced == nil {
			return r
		}
		return d.Paced(ctx, r)
	}

	// The sample is another one each time, so that drills which are repeated read more of the
	// bucket.
	rand.Shuffle(len(totals), func(i, j int) { totals[i], totals[j] = totals[j], totals[i] })
	for _, t := range totals[:min(len(totals), sampleSize)] {
		rows, err := restored.LiveSegments(ctx, t.TopicPartition, rand.Int64N(t.EndOffset), 1)
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			continue
		}

		// A store that does not answer says nothing about the segment.
		if rows[0].IsCold() {
			err = tiering.VerifyMetadata(ctx, d.Bucket, &rows[0])
		} else {
			err = tiering.Verify(ctx, d.Bucket, &rows[0], paced)
			out.Read++
		}
		if ctx.Err() != nil || errors.Is(err, tiering.ErrUnavailable) {
			return cmp.Or(err, ctx.Err())
		}
		if err != nil && !errors.Is(err, skipindex.ErrDamaged) { // a restore needs no skip index
			suspects[rows[0].ID] = fmt.Sprintf("%s cannot be read: %v", tiering.LogKey(&rows[0]), err)
		}
	}
	return nil
}

// judge notes which suspects the live cluster counts on. It has removed the others itself since the
// backup.
func (d Drill) judge(ctx context.Context, suspects map[uuid.UUID]string, out *Outcome) error {
	if len(suspects) == 0 {
		return nil
	}
	return d.Live.EachSegment(ctx, func(id, _ uuid.UUID, state metadata.SegmentState) {
		if text := suspects[id]; text != "" && state == metadata.SegmentLive {
			out.Segments++
			out.Findings = append(out.Findings, text)
		}
	})
}
