package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"varve/backup"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
	"varve/tiering"
)

const journals = "backup-offsets/"

// A diary is a cluster whose clock the test sets, and of which it notes the offsets of group
// billing at each checkpoint. The other groups make the offsets too many for an index.
type diary struct {
	*testfault.Cluster
	now   time.Time
	noted map[time.Time]string
}

var firstMoment = time.Date(2026, 12, 14, 18, 0, 0, 0, time.UTC)

func newDiary(t *testing.T) *diary {
	t.Helper()
	d := &diary{Cluster: testfault.NewCluster(t), now: firstMoment, noted: map[time.Time]string{}}
	d.Create(t, "flights", 2)
	d.SQL.Exec(t, `INSERT INTO grp (group_id, shard) SELECT md5(i::text)::bytea, 0 FROM generate_series(1, 100) AS i
			UNION ALL SELECT 'billing', 0;
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, p, 0, 0, '', now() FROM grp, topic, generate_series(0, 1) AS p`)
	return d
}

func (d *diary) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	m, err := d.Store.Dump(ctx, since, table)
	m.TakenAt = d.now
	return m, err
}

// commit lets ten minutes pass, in which all groups go on in partition 0. w writes a checkpoint.
func (d *diary) commit(t *testing.T, w *backup.Writer) {
	t.Helper()
	d.SQL.Exec(t, `UPDATE grp_offset SET off = off + 1 WHERE partition = 0`)
	d.save(t, w, 10*time.Minute)
}

// save lets some time pass, has w write a checkpoint, and notes what that says.
func (d *diary) save(t *testing.T, w *backup.Writer, later time.Duration) {
	t.Helper()
	d.now = d.now.Add(later)
	d.Bucket.Age(later)
	must(t, w.Save(t.Context()))
	d.noted[d.now] = d.ask(t, d.now)
}

// ask returns what the bucket says of group billing at a moment: the time, and the offsets.
func (d *diary) ask(t *testing.T, moment time.Time) string {
	offsets, at, err := backup.OffsetsOf(t.Context(), d.Bucket, "billing", moment, slog.New(slog.DiscardHandler))
	if err != nil {
		return err.Error()
	}
	said := at.UTC().Format(time.TimeOnly)
	for _, o := range offsets {
		said += fmt.Sprintf(" %s-%d:%d", o.Topic, o.Partition, o.Offset)
	}
	return said
}

// wantAll fails the test unless the bucket says of each moment what it said then.
func (d *diary) wantAll(t *testing.T) {
	t.Helper()
	for at, want := range d.noted {
		for _, moment := range []time.Time{at, at.Add(10*time.Minute - time.Millisecond)} {
			if got := d.ask(t, moment); got != want {
				t.Errorf("at %v: %s, want %s", moment, got, want)
			}
		}
	}
}

// dueDiary returns one with checkpoints of 18:10, 18:20, 18:30 and 20:30. The first two are
// superfluous. Group billing is at offset 1 in the first one, and at 2 in the second one.
func dueDiary(t *testing.T) *diary {
	t.Helper()
	d := newDiary(t)
	w := writerOn(d.Bucket, d)
	for range 3 {
		d.commit(t, w)
	}
	d.save(t, w, 2*time.Hour)
	return d
}

// TestEachMomentOfAWeekHasItsOffsets: a group commits, loses offsets, and sees its topic get a new
// name. A week later most checkpoints of then are gone, and the bucket still tells each moment as
// it did. After that the journals go, too.
func TestEachMomentOfAWeekHasItsOffsets(t *testing.T) {
	t.Parallel()
	d := newDiary(t)
	w := writerOn(d.Bucket, d)
	events := map[int]string{
		2: `DELETE FROM grp_offset WHERE group_id = 'billing' AND partition = 1`,
		3: `UPDATE topic SET name = 'trips'`,
		7: `DELETE FROM grp_offset WHERE group_id = 'billing'`,
		9: `INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
			SELECT 'billing', topic_id, 1, 77, 0, '', now() FROM topic`,
		10: `UPDATE topic SET name = 'journeys'`,
	}
	for i := range 16 {
		d.SQL.Exec(t, events[i]+";")
		d.commit(t, w)
		w.ThinOut(t.Context())
	}
	d.save(t, w, firstMoment.AddDate(0, 0, 7).Sub(d.now))
	w.ThinOut(t.Context())

	if keys := d.Bucket.Keys("backup/"); len(keys) != 4 {
		t.Errorf("three hours have one checkpoint each, and one is new: %q", keys)
	}
	d.wantAll(t)
	for minutes, want := range map[time.Duration]string{
		5: "no backup of the metadata is of 2026-12-14T18:05:00Z or earlier: the oldest one is of " +
			"2026-12-14T18:10:00Z",
		25: "18:20:00 flights-0:2 flights-1:0", 35: "18:30:00 flights-0:3", 45: "18:40:00 trips-0:4",
		85: "19:20:00", 105: "19:40:00 trips-1:77", 125: "20:00:00 journeys-1:77",
	} {
		if got := d.ask(t, firstMoment.Add(minutes*time.Minute)); got != want {
			t.Errorf("after %d minutes: %s, want %s", minutes, got, want)
		}
	}
	for _, key := range d.Bucket.Keys("backup") {
		if !backup.IsKey(key) {
			t.Errorf("varve tier verify would call %s unknown", key)
		}
	}

	d.save(t, w, 4*time.Hour)
	w.ThinOut(t.Context())
	if keys := d.Bucket.Keys(journals); len(keys) > 0 {
		t.Errorf("after the week: %q", keys)
	}
}

// TestFaultsOfAJournal: each write of a controller that thins checkpoints out fails in each way, or
// waits while a second controller does the same. No moment is lost, then or afterwards.
func TestFaultsOfAJournal(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	d := dueDiary(t)
	rewind := d.Bucket.Mark()
	kinds := append([]testfault.Kind{testfault.Stalled}, testfault.Failures...)
	testfault.Each(t, kinds, func(t *testing.T, p *testfault.Process) {
		rewind()
		_ = p.Run(t, func(ctx context.Context) error { return tick(ctx, writerOn(p.Bucket(d.Bucket), d)) },
			func() { mustTick(t, writerOn(d.Bucket, d)) })
		d.wantAll(t)

		mustTick(t, writerOn(d.Bucket, d))
		d.wantAll(t)
		if keys := d.Bucket.Keys("backup/"); len(keys) != 2 {
			t.Errorf("in the end there are the checkpoints %q", keys)
		}
	})
}

// TestJournalsOnBadDays tells its stories of one cluster.
func TestJournalsOnBadDays(t *testing.T) {
	t.Parallel()
	d := dueDiary(t)
	rewind := d.Bucket.Mark()
	for name, tell := range map[string]func(*testing.T, *diary){
		"thinning that takes long goes on after the next checkpoint": slowThinning,
		"a damaged checkpoint holds up nothing":                      thinningOfDamage,
		"a replaced cluster writes and deletes nothing":              replacedWhileThinning,
		"journals from the future go":                                journalsFromTheFuture,
		"a journal is as the page says, or is not believed":          journalAsThePageSays,
	} {
		t.Run(name, func(t *testing.T) {
			rewind()
			own := *d
			tell(t, &own)
		})
	}
}

func slowThinning(t *testing.T, d *diary) {
	w := writerOn(d.Bucket, d)
	w.SetPatience(0)
	for _, left := range []int{3, 2} {
		mustTick(t, w)
		d.wantAll(t)
		if keys := d.Bucket.Keys("backup/"); len(keys) != left {
			t.Errorf("want %d checkpoints: %q", left, keys)
		}
	}
}

func thinningOfDamage(t *testing.T, d *diary) {
	d.Bucket.Damage(d.Bucket.Keys("backup/")[0])
	mustTick(t, writerOn(d.Bucket, d))
	got := d.ask(t, firstMoment.Add(25*time.Minute))
	if keys := d.Bucket.Keys("backup/"); len(keys) != 2 || got != "18:20:00 flights-0:2 flights-1:0" {
		t.Errorf("%s, with the checkpoints %q", got, keys)
	}
}

// watched is a bucket that tells of each read.
type watched struct {
	tiering.Bucket
	reads func(key string)
}

func (b watched) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	b.reads(key)
	return b.Bucket.Get(ctx, key, offset, length)
}

// replacedWhileThinning has a restore take the bucket over while the oldest checkpoint is read.
func replacedWhileThinning(t *testing.T, d *diary) {
	before := d.Bucket.Keys("")
	oldest := d.Bucket.Keys("backup/")[0]
	var replaced error
	bucket := watched{d.Bucket, func(key string) {
		if key == oldest {
			replaced = errors.New("another cluster has the bucket")
		}
	}}
	mustTick(t, backup.New(backup.Config{Bucket: bucket, Source: d, Logger: slog.New(slog.DiscardHandler),
		Now:            func() (time.Time, bool) { return d.now, true },
		ProveOwnership: func(context.Context) error { return replaced }}))
	if after := d.Bucket.Keys(""); replaced == nil || !slices.Equal(after, before) {
		t.Errorf("the bucket had %q, and has %q", before, after)
	}
}

// journalsFromTheFuture sets the clock right. When it gets to those moments again, the journal
// would tell offsets of another time.
func journalsFromTheFuture(t *testing.T, d *diary) {
	mustTick(t, writerOn(d.Bucket, d))
	d.now = firstMoment
	mustTick(t, writerOn(d.Bucket, d))
	if got := d.ask(t, firstMoment.Add(25*time.Minute)); got != "18:00:00 flights-0:3 flights-1:0" {
		t.Error(got)
	}
}

func journalAsThePageSays(t *testing.T, d *diary) {
	mustTick(t, writerOn(d.Bucket, d))
	key := d.Bucket.Keys(journals)[0]
	body, err := d.Bucket.Get(t.Context(), key, 0, -1)
	must(t, err)
	packed, unread := io.ReadAll(body)
	text, damage := zstd.DecodeTo(nil, packed)
	page, noPage := os.ReadFile("../docs/internals/format/checkpoint.md")
	must(t, errors.Join(unread, body.Close(), damage, noPage))

	_, section, _ := strings.Cut(string(page), "## Journals of offsets")
	for _, field := range regexp.MustCompile(`[{,]"([A-Z]\w+)":`).FindAllSubmatch(text, -1) {
		if !strings.Contains(section, fmt.Sprintf("`%s`", field[1])) {
			t.Fatalf("the page does not name the field %s", field[1])
		}
	}

	// The second moment has only what has changed: partition 1 is in the first one alone.
	if all, ones := strings.Count(string(text), `"0":`), strings.Count(string(text), `"1":`); all != 2*ones {
		t.Errorf("%d offsets of partition 0, and %d of partition 1", all, ones)
	}

	// The last bytes are the checksum.
	packed[len(packed)-1] ^= 1
	later := strings.Replace(string(text), `"Format":1`, `"Format":2`, 1)
	for want, object := range map[string][]byte{"CRC": packed, "a later version": zstd.EncodeTo(nil, []byte(later))} {
		d.Bucket.Store(key, object)
		if got := d.ask(t, firstMoment.Add(25*time.Minute)); !strings.Contains(got, want) {
			t.Errorf("%s, want an error with %q", got, want)
		}
	}
}
