package fetch

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testwait"
)

// TestTheBucketIsNoSubstituteForACompactedLog: the log is damaged. The bucket has a value there
// that compaction has removed, perhaps together with its tombstone. The reader gets an error.
func TestTheBucketIsNoSubstituteForACompactedLog(t *testing.T) {
	put := func(value string) record.Batch {
		return record.NewBuilder().Add(1000, []byte("key"), []byte(value)).Build()
	}
	f, p := started(t)
	h := newHistory(t, f)
	upload, _ := segment(t, f, p[0], h, put("old"), put("new"))
	upload()

	l := p[0].Log()
	now := time.Now()
	testwait.Until(t, patience, "index files", func() bool { return l.Dirty(2, now).To == 2 })
	if _, err := l.Clean(l.Dirty(2, now), commitlog.CleanOptions{Now: now, MapBytes: 1 << 12}); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(l.DirPath(), l.Name(), "00000000000000000000.log")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)-2] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := l.Verify(0); err == nil {
		t.Fatal("the damage is not found")
	}

	r := f.Fetch(t.Context(), &Request{MaxBytes: 1 << 20, Partitions: []PartitionRequest{ask(p[0], 1)}})
	defer Release(r)
	if r[0].Err == nil || h.reads.Load() > 0 {
		t.Errorf("%d bytes, %d reads of the bucket", r[0].Records.Bytes, h.reads.Load())
	}
}
