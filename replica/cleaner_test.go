package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/reserve"
	"varve/internal/config"
	"varve/metadata"
)

// compacting is a manager of topic "t", compacted, with two partitions, whose cleaner does nothing
// by itself: its backoff is long.
func compacting(t *testing.T, overrides map[string]string) (*Manager, [2]*Partition) {
	t.Helper()
	return compactingBy(t, nil, overrides)
}

// compactingBy is compacting with a clock.
func compactingBy(t *testing.T, now func() (time.Time, bool), overrides map[string]string) (*Manager, [2]*Partition) {
	t.Helper()
	d := openDir(t, t.TempDir())
	m := configured(t, map[string]string{"log.cleaner.backoff.ms": "3600000"},
		Config{Dirs: []*commitlog.Dir{d}, Now: now})
	t.Cleanup(func() {
		m.Close()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})

	id := uuid.New()
	im := image(id, 1, uuid.Nil, nil)
	im.Topics[id].Configs = overrides
	addPartition(im.Topics[id])
	m.Apply(im)

	var out [2]*Partition
	for i := range out {
		out[i] = leadingOne(t, m, metadata.TopicPartition{TopicID: id, Partition: int32(i)}, 1)
	}
	return m, out
}

// addPartition gives the topic of image a second partition, which is like the first one.
func addPartition(topic *metadata.Topic) {
	second := *topic.Partitions[0]
	second.Partition = 1
	topic.Partitions = append(topic.Partitions, &second)
}

// fill appends n batches over four keys, so that most are superseded, and waits until they can be
// compacted.
func fill(t *testing.T, p *Partition, n int) {
	t.Helper()
	for i := range n {
		b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte(fmt.Sprint("k", i%4)),
			[]byte(strings.Repeat("v", 100))).Build()
		if _, err := p.Append(b, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "durable, sealed segments", func() bool {
		s := p.Log().Segments()
		return p.Offsets().LastStable == p.Log().End() && p.Log().Dirty(p.Log().End(),
			time.Now()).To == s[len(s)-1].BaseOffset
	})
}

var smallCompacted = map[string]string{"cleanup.policy": "compact", "internal.segment.bytes": "1000",
	"min.cleanable.dirty.ratio": "0"}

func TestTheCleanerCompactsTheDirtiestLogFirst(t *testing.T) {
	m, p := compacting(t, smallCompacted)
	fill(t, p[0], 20)
	fill(t, p[1], 200)
	for range 2 {
		if !m.cleaner.cleanDirtiest(time.Now()) {
			t.Fatal("two logs are due")
		}
	}
	if m.cleaner.cleanDirtiest(time.Now()) {
		t.Fatal("a third pass found something")
	}
	for i, p := range p {
		if p.Log().Size() > 2500 { // four records and the active segment
			t.Errorf("partition %d has %d bytes", i, p.Log().Size())
		}
	}
	fill(t, p[0], 20) // next to nothing is clean there
	fill(t, p[1], 8)
	if best, d := m.cleaner.dirtiest(time.Now()); best != p[0] {
		t.Errorf("partition %d is taken for the dirtiest, %+v", best.Key().Partition, d)
	}
}

// localCopies are bytes that a reservation may drop.
type localCopies struct{ bytes int64 }

func (c *localCopies) Reclaimable(string) int64 { return c.bytes }

func (c *localCopies) Reclaim(_ string, bytes int64) int64 {
	c.bytes -= bytes
	return bytes
}

// Compaction frees space itself, so it is tried even if its worst case does not fit.
func TestTheCleanerMakesRoom(t *testing.T) {
	t.Parallel()
	for before, after := range map[int64]int64{5000: 4000, 500: 500} {
		m, p := compacting(t, smallCompacted)
		copies := &localCopies{before}
		disk := reserve.New(reserve.Config{Space: func(string) (int64, int64) { return 1 << 20, 0 },
			MinFree: func(int64) int64 { return 0 }})
		disk.AddReclaimer(copies)
		m.cleaner.passing.Lock()
		m.cfg.Disk = disk
		m.cleaner.passing.Unlock()

		fill(t, p[0], 200)
		if err := m.CompactOnce(t.Context()); err != nil {
			t.Fatal(err)
		}
		if size := p[0].Log().Size(); size > 2500 || copies.bytes > after || disk.Blocked() != nil {
			t.Errorf("the log has %d bytes, %d of %d bytes of copies are left, and %v are blocked", size, copies.bytes,
				before, disk.Blocked())
		}
	}
}

// A topic that is not compacted, and one whose share of dirty bytes or whose age does not ask for
// it, is left alone.
func TestTheCleanerFollowsTheTopicsSettings(t *testing.T) {
	for name, c := range map[string]struct {
		settings map[string]string
		due      bool
	}{
		"delete":         {map[string]string{"cleanup.policy": "delete"}, false},
		"compact,delete": {map[string]string{"cleanup.policy": "compact,delete"}, true},
		"too clean":      {map[string]string{"min.cleanable.dirty.ratio": "1"}, false},
		"too clean, but late": {map[string]string{"min.cleanable.dirty.ratio": "1", "max.compaction.lag.ms": "60000"},
			true},
		"too young": {map[string]string{"min.compaction.lag.ms": "3600000"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			settings := map[string]string{}
			for _, layer := range []map[string]string{smallCompacted, c.settings} {
				for k, v := range layer {
					settings[k] = v
				}
			}

			m, p := compacting(t, settings)
			for i := range 50 {
				b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte("k"),
					[]byte(fmt.Sprint(i, strings.Repeat("v", 100)))).Build()
				if _, err := p[0].Append(b, -1, time.Now()); err != nil {
					t.Fatal(err)
				}
			}

			soon := time.Now().Add(2 * time.Minute)
			eventually(t, "index files", func() bool {
				d := p[0].Log().Dirty(p[0].Offsets().LastStable, time.Now().Add(24*time.Hour))
				s := p[0].Log().Segments()
				return d.To == s[len(s)-1].BaseOffset
			})
			if _, d := m.cleaner.dirtiest(soon); d.Due != c.due {
				t.Errorf("due is %v: %+v", d.Due, d)
			}
		})
	}
}

// A damaged log is set aside and said once; it goes on serving, and the others are compacted.
func TestADamagedLogDoesNotStopTheCleaner(t *testing.T) {
	m, p := compacting(t, smallCompacted)
	fill(t, p[0], 50)
	fill(t, p[1], 20)

	path := filepath.Join(p[0].Log().DirPath(), p[0].Log().Name(), "00000000000000000000.log")
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte{0xff}, 100); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}

	before := p[0].Log().Size()
	for range 2 {
		if !m.cleaner.cleanDirtiest(time.Now()) {
			t.Fatal("one log after the other: first the damaged, then the sound one")
		}
	}
	if m.cleaner.cleanDirtiest(time.Now()) || m.cleaner.uncleanable() != 1 {
		t.Errorf("%v partitions are set aside", m.cleaner.uncleanable())
	}
	if p[0].Log().Size() != before || p[1].Log().Size() > 2500 {
		t.Errorf("%d bytes of the damaged log, %d of the sound one", p[0].Log().Size(), p[1].Log().Size())
	}

	mustAppend(t, p[0])
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*.cleaned")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestTheCleanerIsThrottled(t *testing.T) {
	m, _ := compacting(t, smallCompacted)
	wait := m.throttle(m.ctx, &quota{}, func(*config.Broker) float64 { return 100 << 20 })
	start := time.Now()
	for range 20 {
		if err := wait(1 << 20); err != nil {
			t.Fatal(err)
		}
	}
	if took := time.Since(start); took < 150*time.Millisecond {
		t.Errorf("20 MiB at 100 MiB/s took %v", took)
	}
	m.cancel()
	if wait(1) == nil {
		t.Error("a pass goes on after the manager was closed")
	}
}

func TestClosingEndsThePass(t *testing.T) {
	m, p := compacting(t, smallCompacted)
	fill(t, p[0], 50)
	m.Close()
	before := p[0].Log().Size()
	if m.cleaner.cleanDirtiest(time.Now()) || p[0].Log().Size() != before {
		t.Errorf("compacted after Close: %d bytes of %d", p[0].Log().Size(), before)
	}
}
