package replica

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"varve/commitlog/record"
)

// postgresClock is a clock that a test sets.
type postgresClock struct {
	mu    sync.Mutex
	ahead time.Duration
	sure  bool
}

func (c *postgresClock) set(ahead time.Duration, sure bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = ahead
	c.sure = sure
}

func (c *postgresClock) now() (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.ahead), c.sure
}

// A tombstone stays for a day of delete.retention.ms. That day neither begins nor ends while a
// clock may be wrong. Superseded records go all the same.
func TestTombstonesGoByATrustedClock(t *testing.T) {
	const week = 7 * 24 * time.Hour
	clock := &postgresClock{}
	m, p := compactingBy(t, clock.now, smallCompacted)
	key := []byte("the deleted key")
	tombstone := record.NewBuilder().Add(time.Now().UnixMilli(), key, nil).Build()
	if _, err := p[0].Append(tombstone, -1, time.Now()); err != nil {
		t.Fatal(err)
	}

	for _, pass := range []struct {
		story string
		ahead time.Duration
		sure  bool
		stays bool
	}{
		{"a clock in doubt is a week behind", -week, false, true},
		{"the clock is right, and the day begins", 0, true, true},
		{"a clock in doubt is a week ahead", week, false, true},
		{"a week has passed", week, true, false},
	} {
		clock.set(pass.ahead, pass.sure)
		fill(t, p[0], 50)
		if !m.cleaner.cleanDirtiest(m.cleaner.now()) || p[0].Log().Size() > 2500 {
			t.Fatalf("%s: %d bytes are not compacted", pass.story, p[0].Log().Size())
		}
		if stays := logContains(t, p[0], key); stays != pass.stays {
			t.Fatalf("%s: the tombstone stays: %v", pass.story, stays)
		}
	}
}

// A clock that may be wrong does not end min.compaction.lag.ms.
func TestNoRecordIsOldEnoughForCompactionByAWrongClock(t *testing.T) {
	settings := maps.Clone(smallCompacted)
	settings["min.compaction.lag.ms"] = "3600000"
	clock := &postgresClock{}
	m, p := compactingBy(t, clock.now, settings)
	for range 50 {
		b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte("k"), make([]byte, 100)).Build()
		if _, err := p[0].Append(b, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}

	clock.set(2*time.Hour, true)
	eventually(t, "a log that is due", func() bool {
		due, _ := m.cleaner.dirtiest(m.cleaner.now())
		return due != nil
	})
	clock.set(2*time.Hour, false)
	if due, dirty := m.cleaner.dirtiest(m.cleaner.now()); due != nil {
		t.Errorf("due by a clock in doubt: %+v", dirty)
	}
}

// logContains reports whether a segment of p's log has these bytes.
func logContains(t *testing.T, p *Partition, part []byte) bool {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(p.Log().DirPath(), p.Log().Name(), "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		segment, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(segment, part) {
			return true
		}
	}
	return false
}

// The clock of Postgres is two hours ahead of the appends, and their timestamps 70 years.
func TestTimestampsFromTheFutureDelayNoCompaction(t *testing.T) {
	for _, minLag := range []string{"0", "3600000"} {
		settings := maps.Clone(smallCompacted)
		settings["min.cleanable.dirty.ratio"] = "1"
		settings["min.compaction.lag.ms"] = minLag
		settings["max.compaction.lag.ms"] = "3600000"
		m, p := compacting(t, settings)
		appendFromFuture(t, p[0], 50)

		eventually(t, "a log that is due", func() bool {
			due, _ := m.cleaner.dirtiest(time.Now().Add(2 * time.Hour))
			return due != nil
		})
		if due, dirty := m.cleaner.dirtiest(time.Now()); due != nil {
			t.Errorf("due before its time: %+v", dirty)
		}
	}
}

func TestTheActiveSegmentIsCompactedByTheMaximumLag(t *testing.T) {
	m, p := compacting(t, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
	appendFromFuture(t, p[0], 2)
	size := p[0].Log().Size()

	eventually(t, "a compacted log", func() bool {
		return m.CompactOnce(t.Context()) == nil && p[0].Log().Size() == size/2
	})
}

// appendFromFuture appends n batches of one key.
func appendFromFuture(t *testing.T, p *Partition, n int) {
	t.Helper()
	future := time.Now().AddDate(70, 0, 0).UnixMilli()
	for range n {
		b := record.NewBuilder().Add(future, []byte("k"), make([]byte, 100)).Build()
		if _, err := p.Append(b, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
}
