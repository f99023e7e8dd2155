package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/google/uuid"
	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
	"golang.org/x/time/rate"

	"varve/internal/config"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// verifyPage is how many segments, or objects, are listed at a time.
const verifyPage = 1000

// A verification is one run of varve tier verify.
type verification struct {
	statusSource
	rate    int    // MB per second, 0: no limit
	hasRate bool   // whether --max-rate was given
	report  string // path, empty: none
	output  output
	out     io.Writer // for people

	bucket   tiering.Bucket
	store    *postgres.Store
	limit    *rate.Limiter
	log      *os.File // the report; nil: none
	sound    map[uuid.UUID]bool
	bar      *progressbar.ProgressBar
	segments int
	bytes    int64
	problems int

	undelete   time.Duration      // for how long removed records can be restored
	damaged    map[uuid.UUID]bool // the segments that this run has named
	restorable map[string]int     // how many of the segments are ofDeletedTopic, and ofRemovedRecords

	unknown      int // objects
	unknownBytes int64
	findings     []verdict // problems and unknown objects, kept only for JSON and YAML
}

// A verifiedTier is what programs get of a run.
type verifiedTier struct {
	Segments int       `json:"segments"` // that this run has read
	Bytes    int64     `json:"bytes"`
	Problems []verdict `json:"problems"`
	Unknown  []verdict `json:"unknown_objects"`
}

// summary returns what the run has found.
func (v *verification) summary() verifiedTier {
	all := verifiedTier{Segments: v.segments, Bytes: v.bytes, Problems: []verdict{}, Unknown: []verdict{}}
	for _, found := range v.findings {
		if found.Unknown {
			all.Unknown = append(all.Unknown, found)
		} else {
			all.Problems = append(all.Problems, found)
		}
	}
	return all
}

// A verdict is a line of the report: about a segment, about offsets that no segment has, or about
// an unknown object.
type verdict struct {
	Topic       string    `json:"topic"`
	Partition   int32     `json:"partition"`
	FirstOffset int64     `json:"first_offset"`
	EndOffset   int64     `json:"end_offset"`           // one past the last one
	Restorable  string    `json:"restorable,omitempty"` // ofDeletedTopic or ofRemovedRecords
	Segment     uuid.UUID `json:"segment,omitzero"`
	Object      string    `json:"object,omitempty"`
	Bytes       int64     `json:"bytes,omitempty"`
	Problem     string    `json:"problem,omitempty"` // empty: none
	Healing     string    `json:"healing,omitempty"` // whether the brokers replace the segment
	Unknown     bool      `json:"unknown,omitempty"` // without a topic, the object is none of Varve
	Modified    time.Time `json:"modified,omitzero"` // of an unknown object
	CheckedAt   time.Time `json:"checked_at"`
}

// run verifies topics, all if there are none, and returns how many problems it has found.
func (v *verification) run(ctx context.Context, names []string) (problems int, err error) {
	cfg, err := v.settings()
	if err != nil {
		return 0, err
	}
	if cfg.BucketURL == "" {
		return 0, errors.New("varve.bucket.url is not set: give --config FILE, or VARVE_BUCKET_URL")
	}

	if v.bucket, err = openBucket(ctx, cfg.BucketURL); err != nil {
		return 0, explained(err)
	}
	if v.store, err = postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL}); err != nil {
		return 0, aboutURL(err)
	}
	defer v.store.Close()

	// In another cluster's bucket, every segment would be missing.
	if err := checkOwner(ctx, v.store, v.bucket); err != nil {
		return 0, explained(err)
	}

	if err := v.openReport(); err != nil {
		return 0, err
	}
	if v.log != nil {
		defer func() { err = errors.Join(err, v.log.Close()) }()
	}

	topics, err := v.find(ctx, cfg, names)
	if err != nil {
		return 0, err
	}
	if err := v.setPace(ctx, cfg.BucketURL); err != nil {
		return 0, err
	}

	began := time.Now()
	for _, t := range topics {
		if err := v.topic(ctx, t); err != nil {
			return v.problems, fmt.Errorf("after %d segments: %w", v.segments, explained(err))
		}
	}

	_ = v.bar.Finish() // it only draws
	if err := v.tellRestorable(); err != nil {
		return v.problems, err
	}

	// Without names, the topics are all that exist. Unknown objects may be of others.
	if len(names) == 0 {
		topics = nil
	}
	if err := v.findUnknown(ctx, topics); err != nil {
		return v.problems, fmt.Errorf("looking for unknown objects: %w", explained(err))
	}

	_, err = fmt.Fprintf(v.out, "verified %d segments with %.1f MB in %s: %d problems, %d unknown objects with %.1f "+
		"MB\n", v.segments, float64(v.bytes)/1e6, time.Since(began).Round(time.Millisecond), v.problems, v.unknown,
		float64(v.unknownBytes)/1e6)
	return v.problems, err
}

// setPace sets the limit for the reads. If the default makes the run long, it says so.
func (v *verification) setPace(ctx context.Context, bucketURL string) error {
	if v.hasRate {
		v.limit = newPace(v.rate)
		return nil
	}

	bucket, err := parseBucketURL(bucketURL)
	if err != nil {
		return err
	}
	pace := defaultPace(ctx, bucket)
	v.limit = newPace(pace)
	_, err = io.WriteString(v.out, paceNotice(v.bar.GetMax64(), pace))
	return err
}

// openReport opens the report, and reads which segments an earlier run has found to be sound.
func (v *verification) openReport() (err error) {
	v.sound = map[uuid.UUID]bool{}
	if v.report == "" {
		return nil
	}
	if v.log, err = os.OpenFile(v.report, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
		return err
	}

	torn := false
	lines := bufio.NewScanner(v.log)
	for lines.Scan() {
		var known verdict
		torn = json.Unmarshal(lines.Bytes(), &known) != nil
		if torn {
			continue
		}

		// A damaged segment is read again, because somebody may have mended it since.
		v.sound[known.Segment] = known.Problem == ""
	}

	// A run that was killed may have left half a line.
	if torn {
		_, err = v.log.WriteString("\n")
	}
	return errors.Join(lines.Err(), err)
}

// find returns the topics of these names, all if there are none, and begins the progress bar.
func (v *verification) find(ctx context.Context, cfg *config.Broker, names []string) ([]subject, error) {
	im, err := v.store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	v.undelete = undeleteTime(cfg, im)
	v.damaged = map[uuid.UUID]bool{}
	v.restorable = map[string]int{}

	topics, err := v.subjects(ctx, im, names)
	if err != nil {
		return nil, err
	}
	all, err := v.bytesOf(ctx, topics)
	v.bar = newBytesBar(all)
	return topics, err
}

// newBytesBar returns a progress bar for a number of bytes. It shows if a terminal looks at it.
func newBytesBar(all int64) *progressbar.ProgressBar {
	return progressbar.NewOptions64(all, progressbar.OptionSetWriter(os.Stderr), progressbar.OptionShowBytes(true),
		progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetVisibility(term.IsTerminal(int(os.Stderr.Fd()))))
}

// partition verifies the segments of one partition.
func (v *verification) partition(ctx context.Context, t subject, p *metadata.Partition) error {
	next := p.LogStartOffset
	for {
		rows, err := v.store.LiveSegments(ctx, p.TopicPartition, next, verifyPage)
		if err != nil {
			return err
		}
		for i := range rows {
			row := &rows[i]
			if row.BaseOffset > next && v.isGap(ctx, t, row) {
				err := v.note(verdict{Topic: t.Name, Partition: p.TopicPartition.Partition, FirstOffset: next,
					EndOffset: row.BaseOffset, Restorable: t.restorable,
					Problem: "the bucket has no segment with these offsets"})
				if err != nil {
					return err
				}
			}

			next = row.EndOffset
			if err := v.segment(ctx, t, row); err != nil {
				return err
			}
		}
		if len(rows) < verifyPage {
			return nil
		}
	}
}

// removed returns true if the log begins at offset by now, or behind it. Retention goes on while
// the segments are read.
func (v *verification) removed(ctx context.Context, tp metadata.TopicPartition, offset int64) bool {
	im, err := v.store.Snapshot(ctx)
	if err != nil {
		return false
	}
	p := im.Partition(tp)
	return p == nil || p.LogStartOffset >= offset
}

// segment verifies one segment. An error says that it cannot be told whether the segment is sound.
func (v *verification) segment(ctx context.Context, t subject, row *metadata.RemoteSegment) error {
	size := row.LogBytes + row.IdxBytes
	defer func() { _ = v.bar.Add64(size) }()
	objects := row.Objects()
	if v.sound[row.ID] || v.sound[objects.ID] { // forks share objects, which are read once
		return nil
	}

	// In hours of reading some connection breaks, and the segment is read again.
	paced := func(r io.Reader) io.Reader { return pacedReader{ctx, r, v.limit} }
	err := tiering.Verify(ctx, v.bucket, row, paced)
	for again := 0; again < 2 && errors.Is(err, tiering.ErrUnavailable); again++ {
		err = tiering.Verify(ctx, v.bucket, row, paced)
	}

	// A store that cannot be read says nothing about the segment. So the run ends, and the report
	// has no line about it.
	if ctx.Err() != nil || errors.Is(err, tiering.ErrUnavailable) {
		return err
	}
	if err != nil {
		if needed, listErr := v.isNeeded(ctx, t, row); listErr != nil || !needed {
			return listErr
		}
		v.damaged[row.ID] = true
	} else {
		v.sound[row.ID] = true
	}
	if err == nil && row.LogBytes == objects.LogBytes {
		v.sound[objects.ID] = true
	}

	v.segments++
	v.bytes += size
	v.restorable[t.restorable]++
	found := verdict{Topic: t.Name, Partition: row.TopicPartition.Partition, FirstOffset: row.BaseOffset,
		EndOffset: row.EndOffset, Restorable: t.restorable, Segment: row.ID, Object: tiering.LogKey(row), Bytes: size}
	if err != nil {
		found.Problem = err.Error()
		found.Healing = v.healing(ctx, t, row, err)
	}
	return v.note(found)
}

// tell tells the brokers that a segment is damaged, and returns what comes of it. It is empty if
// the store only refuses to give the segment out.
func (v *verification) tell(ctx context.Context, row *metadata.RemoteSegment, problem error) string {
	if !tiering.Damaged(ctx, v.bucket, row, problem) {
		return ""
	}
	refused, err := v.store.ReportDamage(ctx, row.ID, problem.Error())
	switch {
	case err != nil:
		return fmt.Sprintf("the brokers could not be told: %v", err)
	case refused != "":
		return "it cannot be replaced: " + refused
	}
	return "the leader replaces it if a replica has the records"
}

// note writes a verdict to the report, and tells of a problem.
func (v *verification) note(found verdict) error {
	if found.Problem != "" {
		v.problems++
		healing := ""
		if found.Healing != "" {
			healing = " (" + found.Healing + ")"
		}
		where := offsets(found.FirstOffset, found.EndOffset)
		if found.Restorable != "" {
			where += " (" + found.Restorable + ")"
		}
		_, err := fmt.Fprintf(v.out, "%s-%d, offsets %s: %s%s\n", found.Topic, found.Partition, where,
			printable(found.Problem), printable(healing))
		if err != nil {
			return err
		}
	}

	return v.write(found)
}

// write writes a verdict to the report, if there is one, and keeps it if the summary needs it.
func (v *verification) write(found verdict) error {
	found.CheckedAt = time.Now().UTC()
	if v.output.isForPrograms() && (found.Problem != "" || found.Unknown) {
		v.findings = append(v.findings, found)
	}

	if v.log == nil {
		return nil
	}
	return json.NewEncoder(v.log).Encode(found)
}
