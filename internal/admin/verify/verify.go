// Package verify reads the history of topics in the bucket, and reports what is damaged, missing or
// unknown.
package verify

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/admin"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/inventory"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// PageSize is how many segments, or objects, are listed at a time.
const PageSize = 1000

// Options say what is verified, and how.
type Options struct {
	Settings *config.Broker // where Postgres and the bucket are
	Topics   []string       // none: all
	// MaxRate is in MB per second. 0: no limit; nil: DefaultRate.
	MaxRate *int
	// Sample chooses the segments whose batches are read, besides those that are known to be damaged. nil: all.
	Sample *Sample
	// Report is the path of a file with a Result on each line, from which a later run resumes.
	// Empty: none.
	Report string
	// KeepFindings has the Summary list the problems and unknown objects, which may be millions.
	KeepFindings bool

	Out io.Writer // gets lines for people
	// NewProgress is called once, with about the number of bytes to read.
	NewProgress func(bytes int64) Progress
}

// A Progress shows how many bytes are verified.
type Progress interface {
	Add64(bytes int64) error
	Finish() error
}

// Run verifies topics, and returns the number of problems beside the summary. An error says that it
// could not tell.
func Run(ctx context.Context, o Options) (summary Summary, problems int, err error) {
	v := Verification{Options: o}
	problems, err = v.run(ctx, o.Topics)
	return v.summary(), problems, err
}

// A Verification is the state of one Run.
type Verification struct {
	Options

	bucket   tiering.Bucket
	Store    *postgres.Store
	limit    *rate.Limiter
	log      *os.File           // the report; nil: none
	sound    map[uuid.UUID]bool // false: it was damaged before this run
	bar      Progress
	total    int64 // bytes to read
	segments int
	bytes    int64
	problems int
	indexes  int // of the problems, those that leave all records intact

	unread      map[uuid.UUID]bool // the objects outside the sample in which nothing wrong was found
	unreadBytes int64
	coldBytes   int64
	unreadCount int
	shared      idSet // the segments whose objects forks share
	earlier     idSet // sound by the report, unless sound says otherwise
	resumed     int   // segments that were skipped because of the report
	replaced    int   // segments that went away before they were read
	unchecked   []inventory.Unchecked

	Undelete   time.Duration      // for how long removed records can be restored
	damaged    map[uuid.UUID]bool // the segments that this run has named
	restorable map[string]int     // how many of the segments are OfDeletedTopic, and OfRemovedRecords

	tailObjects    int             // that were read whole
	soundKeys      map[string]bool // the objects of tables that an earlier run has read
	unreadOfTables int             // objects of which only the size was checked

	unknown      int // objects
	unknownBytes int64
	findings     []Result // problems and unknown objects, with KeepFindings
}

// A Summary is what programs get of a run.
type Summary struct {
	Segments int      `json:"segments"` // that this run has read
	Bytes    int64    `json:"bytes"`
	Problems []Result `json:"problems"`
	Unknown  []Result `json:"unknown_objects"`

	IndexProblems  int   `json:"index_problems,omitempty"`  // of Problems, those with IndexOnly
	TailObjects    int   `json:"tail_objects,omitempty"`    // that were read whole
	ColdBytes      int64 `json:"cold_bytes,omitempty"`      // of Bytes, in colder storage classes
	UnreadSegments int   `json:"unread_segments,omitempty"` // outside the sample
	UnreadBytes    int64 `json:"unread_bytes,omitempty"`

	NotChecked []inventory.Unchecked `json:"not_checked,omitempty"` // Problems says nothing about this
}

// summary returns what the run has found.
func (v *Verification) summary() Summary {
	all := Summary{Segments: v.segments, Bytes: v.bytes, Problems: []Result{}, Unknown: []Result{},
		IndexProblems: v.indexes, TailObjects: v.tailObjects, NotChecked: v.unchecked,
		ColdBytes: v.coldBytes, UnreadSegments: v.unreadCount, UnreadBytes: v.unreadBytes}
	for _, found := range v.findings {
		if found.Unknown {
			all.Unknown = append(all.Unknown, found)
		} else {
			all.Problems = append(all.Problems, found)
		}
	}
	return all
}

// A Result is a line of the report: about a segment, about offsets that no segment has, about an
// unknown object, or about the backups.
type Result struct {
	Topic       string    `json:"topic"`
	Partition   int32     `json:"partition"`
	FirstOffset int64     `json:"first_offset"`
	EndOffset   int64     `json:"end_offset"`           // one past the last one
	Restorable  string    `json:"restorable,omitempty"` // OfDeletedTopic or OfRemovedRecords
	Segment     uuid.UUID `json:"segment,omitzero"`
	Object      string    `json:"object,omitempty"`
	Bytes       int64     `json:"bytes,omitempty"`
	Problem     string    `json:"problem,omitempty"`    // empty: none
	Repair      string    `json:"healing,omitempty"`    // whether the brokers replace the segment
	IndexOnly   bool      `json:"index_only,omitempty"` // the records are intact
	Unknown     bool      `json:"unknown,omitempty"`    // without a topic, the object is none of Varve
	Backup      bool      `json:"backup,omitempty"`     // the problem is with the newest backup of the metadata
	Tail        bool      `json:"tail,omitempty"`       // the problem is with a tail object
	Schema      bool      `json:"schema,omitempty"`     // the problem is with an object of the schema registry
	Table       bool      `json:"table,omitempty"`      // the object is of the topic's table
	Modified    time.Time `json:"modified,omitzero"`    // of an unknown object
	CheckedAt   time.Time `json:"checked_at"`
}

// run verifies topics, all if there are none, and returns how many problems it has found.
func (v *Verification) run(ctx context.Context, names []string) (problems int, err error) {
	cfg := v.Settings
	if cfg.BucketURL == "" {
		return 0, errors.New("varve.bucket.url is not set: give --config FILE, or VARVE_BUCKET_URL")
	}

	if v.Store, err = postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL}); err != nil {
		return 0, configfile.WrapMetadataError(err)
	}
	defer v.Store.Close()
	if v.bucket, err = buckets.OpenCurrent(ctx, v.Store, cfg.BucketURL, cfg.BucketSourceURL); err != nil {
		return 0, buckets.Explain(err)
	}

	// In another cluster's bucket, every segment would be missing.
	if err := buckets.CheckOwner(ctx, v.Store, v.bucket); err != nil {
		return 0, buckets.Explain(err)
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
	if err := errors.Join(v.setRate(), v.announceCold(ctx, topics)); err != nil {
		return 0, err
	}

	began := time.Now()
	if err := v.kinds(ctx, topics); err != nil {
		return v.problems, err
	}

	// Without names, the topics are all that exist. Unknown objects may be of others.
	if len(names) == 0 {
		topics = nil
	}
	if err := v.findUnknown(ctx, topics); err != nil {
		return v.problems, fmt.Errorf("looking for unknown objects: %w", buckets.Explain(err))
	}

	_, err = fmt.Fprintf(v.Out, "verified %d segments with %.1f MB in %s: %d problems, %d unknown objects with %.1f "+
		"MB\n", v.segments, float64(v.bytes)/1e6, time.Since(began).Round(time.Millisecond), v.problems, v.unknown,
		float64(v.unknownBytes)/1e6)
	return v.problems, err
}

// kinds verifies each kind of state, and says what that has left out.
func (v *Verification) kinds(ctx context.Context, topics []Subject) error {
	steps := map[inventory.Name]func(context.Context, []Subject) (inventory.Report, error){
		inventory.Backups:  v.backup,
		inventory.Segments: v.allSegments,
		inventory.Tails:    v.tails,
		inventory.Schemas:  v.schemas,
		inventory.Tables:   v.tables,
		inventory.Owner: func(context.Context, []Subject) (inventory.Report, error) {
			return inventory.Checked(), nil // by run, before anything else
		},
	}
	order, err := inventory.Order(inventory.Verify, steps)
	if err != nil {
		return err
	}
	reports := inventory.Reports{}
	for _, kind := range order {
		if reports[kind], err = steps[kind](ctx, topics); err != nil {
			return fmt.Errorf("verifying %s: %w", kind, buckets.Explain(err))
		}
	}

	_ = v.bar.Finish() // it only draws
	v.unchecked = reports.Unchecked(inventory.Verify)
	for _, u := range v.unchecked {
		if _, err := fmt.Fprintln(v.Out, u); err != nil {
			return err
		}
	}
	return v.printRestorable()
}

// ofNoTopic is the report on state that belongs to no topic, if topics are named.
var ofNoTopic = inventory.Skipped("only a run without topic names reads them")

// leftOut returns a reason for inventory.Checked, or none if n is 0. format has one verb, for the count.
func leftOut(format string, n int, noun string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(format, textfmt.Count(n, noun))
}

// allSegments verifies the segments of topics.
func (v *Verification) allSegments(ctx context.Context, topics []Subject) (r inventory.Report, err error) {
	for _, t := range topics {
		if err := v.topic(ctx, t); err != nil {
			return r, fmt.Errorf("after %d segments: %w", v.segments, err)
		}
	}
	return inventory.Checked(v.describeUnread(),
		leftOut("%s that --report lists from an earlier run: give a new file to read all", v.resumed, "segment"),
		leftOut("%s replaced or removed during the run: repeat it to read the replacements", v.replaced, "segment"),
	), nil
}

// setRate sets the limit for the reads. If the default makes the run long, it says so.
func (v *Verification) setRate() error {
	if v.MaxRate != nil {
		v.limit = newLimiter(*v.MaxRate)
		return nil
	}

	v.limit = newLimiter(DefaultRate)
	_, err := io.WriteString(v.Out, rateNotice(v.Sample.of(v.total)))
	return err
}

// openReport opens the report, and reads which segments an earlier run has found to be sound.
func (v *Verification) openReport() (err error) {
	v.sound, v.soundKeys = map[uuid.UUID]bool{}, map[string]bool{}
	if v.Report == "" {
		return nil
	}
	if v.log, err = os.OpenFile(v.Report, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o644); err != nil {
		return err
	}

	torn := false
	lines := bufio.NewScanner(v.log)
	for lines.Scan() {
		var known Result
		torn = json.Unmarshal(lines.Bytes(), &known) != nil
		if torn {
			continue
		}

		// A damaged segment is read again, because somebody may have repaired it since.
		if known.Problem != "" {
			v.sound[known.Segment] = false
		} else if known.Segment != uuid.Nil {
			delete(v.sound, known.Segment)
			v.earlier = append(v.earlier, known.Segment)
		}
		if known.Table {
			v.soundKeys[known.Object] = known.Problem == ""
		}
	}

	v.earlier.sort()

	// A run that was killed may have left half a line.
	if torn {
		_, err = v.log.WriteString("\n")
	}
	return errors.Join(lines.Err(), err)
}

// find returns the topics of these names, all if there are none, and begins the progress bar.
func (v *Verification) find(ctx context.Context, cfg *config.Broker, names []string) ([]Subject, error) {
	im, err := v.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	v.Undelete = admin.UndeleteTime(cfg, im)
	v.damaged = map[uuid.UUID]bool{}
	v.unread = map[uuid.UUID]bool{}
	v.restorable = map[string]int{}

	if v.shared, err = v.Store.SharedSegments(ctx); err != nil {
		return nil, err
	}
	v.shared.sort()

	topics, err := v.Subjects(ctx, im, names)
	if err != nil {
		return nil, err
	}
	if v.total, err = v.bytesOf(ctx, topics); err == nil {
		err = v.eachTable(ctx, topics, v.addTableBytes)
	}
	v.bar = v.NewProgress(v.total)
	return topics, err
}

// partition verifies the segments of one partition.
func (v *Verification) partition(ctx context.Context, t Subject, p *metadata.Partition) error {
	next, seen := p.LogStartOffset, 0
	reported, err := v.Store.DamageOf(ctx, p.TopicPartition)
	if err != nil {
		return err
	}
	for {
		rows, err := v.Store.LiveSegments(ctx, p.TopicPartition, next, PageSize)
		if err != nil {
			return err
		}
		for i := range rows {
			row := &rows[i]
			if row.BaseOffset > next && v.isGap(ctx, t, row) && !v.isAccepted(ctx, next, row) {
				err := v.Note(Result{Topic: t.Name, Partition: p.TopicPartition.Partition, FirstOffset: next,
					EndOffset: row.BaseOffset, Restorable: t.Restorable,
					Problem: "the bucket has no segment with these offsets"})
				if err != nil {
					return err
				}
			}

			next = row.EndOffset
			if reported[row.BaseOffset] != "" { // what an earlier run has found counts no longer
				v.sound[row.ID], v.sound[row.Objects().ID] = false, false
			}
			if err := v.segment(ctx, t, row); err != nil {
				return err
			}
			if reported[row.BaseOffset] != "" && v.sound[row.ID] { // its objects are back
				if err := v.Store.SettleDamage(ctx, row.ID, ""); err != nil {
					return err
				}
			}
			if seen++; seen > rememberedRows {
				v.forget(row)
			}
		}
		if len(rows) < PageSize {
			return v.checkEnd(ctx, t, p, next)
		}
	}
}

// checkEnd notes a problem if the segments of p end below its compacted offset.
func (v *Verification) checkEnd(ctx context.Context, t Subject, p *metadata.Partition, end int64) error {
	behind := &metadata.RemoteSegment{TopicPartition: p.TopicPartition, BaseOffset: p.CompactedOffset}
	if end >= p.CompactedOffset || v.removed(ctx, p.TopicPartition, p.CompactedOffset) ||
		v.isAccepted(ctx, end, behind) {
		return nil
	}
	return v.Note(Result{Topic: t.Name, Partition: p.TopicPartition.Partition, FirstOffset: end,
		EndOffset: p.CompactedOffset, Restorable: t.Restorable,
		Problem: "the bucket has no segment with these offsets, in whose favour compaction has removed records"})
}

// isAccepted returns true if an operator has given up the offsets from from on that lie before row.
func (v *Verification) isAccepted(ctx context.Context, from int64, row *metadata.RemoteSegment) bool {
	accepted, err := v.Store.IsLossAccepted(ctx, row.TopicPartition, from, row.BaseOffset)
	return accepted && err == nil
}

// removed returns true if the log begins at offset by now, or behind it. Retention goes on while
// the segments are read.
func (v *Verification) removed(ctx context.Context, tp metadata.TopicPartition, offset int64) bool {
	im, err := v.Store.Snapshot(ctx)
	if err != nil {
		return false
	}
	p := im.Partition(tp)
	return p == nil || p.LogStartOffset >= offset
}

// segment verifies one segment. An error says that it cannot be told whether the segment is sound.
func (v *Verification) segment(ctx context.Context, t Subject, row *metadata.RemoteSegment) error {
	size := min(row.LogBytes, row.ObjectBytes()) + row.IdxBytes
	defer func() { _ = v.bar.Add64(cmp.Or(row.StoredBytes, row.LogBytes) + row.IdxBytes) }() // as in bytesOf
	objects := row.Objects()
	if v.isSound(row.ID) || v.isSound(objects.ID) { // forks share objects, which are read once
		if v.earlier.has(row.ID) || !v.sound[objects.ID] && v.earlier.has(objects.ID) {
			v.resumed++
			v.sound[row.ID] = true
		}
		return nil
	}

	_, wasDamaged := v.sound[row.ID]
	if v.unread[objects.ID] && !wasDamaged {
		return nil
	}
	read := wasDamaged || v.Sample.next()
	err := v.check(ctx, row, read)

	// A store that cannot be read says nothing about the segment. So the run ends, and the report
	// has no line about it.
	if ctx.Err() != nil || errors.Is(err, tiering.ErrUnavailable) {
		return err
	}
	if err == nil && !read { // it gets no line in the report, so that a later run does not take it for sound
		v.unread[objects.ID] = true
		v.unreadCount++
		v.unreadBytes += size
		return nil
	}
	if err != nil {
		if needed, listErr := v.IsNeeded(ctx, t, row); listErr != nil || !needed {
			v.replaced++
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
	if read {
		v.bytes += size
	}
	if read && row.IsCold() {
		v.coldBytes += size - row.IdxBytes
	}
	v.restorable[t.Restorable]++
	found := Result{Topic: t.Name, Partition: row.TopicPartition.Partition, FirstOffset: row.BaseOffset,
		EndOffset: row.EndOffset, Restorable: t.Restorable, Segment: row.ID, Object: tiering.LogKey(row), Bytes: size}
	if err != nil {
		found.Problem = err.Error()
		found.IndexOnly = admin.IsIndexOnly(err)
		found.Repair = v.repairOutcome(ctx, t, row, err)
	}
	return v.Note(found)
}

// reportDamage tells the brokers that a segment is damaged, and returns what comes of it. It is
// empty if the store only refuses to give the segment out.
func (v *Verification) reportDamage(ctx context.Context, row *metadata.RemoteSegment, problem error) string {
	if !tiering.Damaged(ctx, v.bucket, row, problem) {
		return ""
	}
	if admin.IsIndexOnly(problem) {
		if err := admin.RequestIndex(ctx, v.Store, row, problem.Error()); err != nil {
			return fmt.Sprintf("the brokers could not be told: %v", err)
		}
		return "the leader rebuilds the index"
	}

	refused, err := v.Store.ReportDamage(ctx, row.ID, problem.Error())
	switch {
	case err != nil:
		return fmt.Sprintf("the brokers could not be told: %v", err)
	case refused != "":
		return "it cannot be replaced: " + refused
	}
	if row.CompactedTo > 0 {
		return "the leader replaces it if the bucket still has the segments that compaction has made it of"
	}
	return "the leader replaces it if a replica has the records"
}

// Note writes a result to the report, and tells of a problem.
func (v *Verification) Note(found Result) error {
	if found.IndexOnly {
		v.indexes++
	}
	if found.Problem != "" {
		v.problems++
		repair := ""
		if found.Repair != "" {
			repair = " (" + found.Repair + ")"
		}
		where := fmt.Sprintf("%s-%d, offsets %s", found.Topic, found.Partition,
			textfmt.OffsetRange(found.FirstOffset, found.EndOffset))
		if found.Tail {
			where = "a tail object"
		}
		if found.Schema {
			where = "the schema registry"
		}
		if found.Table {
			where = "the table of " + found.Topic
		}
		if found.Backup {
			where = "the newest backup of the metadata"
		}
		if found.Restorable != "" {
			where += " (" + found.Restorable + ")"
		}
		_, err := fmt.Fprintf(v.Out, "%s: %s%s\n", where, textfmt.Printable(found.Problem), textfmt.Printable(repair))
		if err != nil {
			return err
		}
	}

	return v.write(found)
}

// write writes a result to the report, if there is one, and keeps it if the summary needs it.
func (v *Verification) write(found Result) error {
	found.CheckedAt = time.Now().UTC()
	if v.KeepFindings && (found.Problem != "" || found.Unknown) {
		v.findings = append(v.findings, found)
	}

	if v.log == nil {
		return nil
	}
	return json.NewEncoder(v.log).Encode(found)
}
