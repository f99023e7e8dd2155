package ship

import (
	"cmp"
	"slices"
	"testing"
)

// A broker writes four objects a second, in which each of 333 partitions has records. From numbers the backlogs.
func TestEarlyUploadsKeepTheLimitsEvenly(t *testing.T) {
	t.Parallel()
	const partitions, seconds = 333, 1200
	for name, c := range map[string]struct {
		maxBytes, maxObjects int64
		stuck                bool // the first partition cannot upload
		atOnce, total        int  // the most uploads
	}{
		"no limits": {},
		"bytes":     {maxBytes: 256 << 20, atOnce: 10, total: 5200},
		"objects":   {maxObjects: 2048, atOnce: 3, total: 800},
		"stuck":     {maxBytes: 256 << 20, maxObjects: 2048, stuck: true, atOnce: 11, total: 5200 + seconds},
	} {
		all, total := make([]Backlog, partitions), 0
		for range seconds {
			for i := range all {
				all[i] = Backlog{From: int64(i), Bytes: all[i].Bytes + 20_000, Age: all[i].Age + 4}
			}
			due := Excess(slices.SortedFunc(slices.Values(all),
				func(a, b Backlog) int { return cmp.Compare(b.Bytes, a.Bytes) }), c.maxBytes, c.maxObjects)
			total += len(due)
			for _, b := range due {
				all[b.From] = Backlog{}
				if c.stuck && b.From == 0 {
					all[0] = b
				}
			}

			var bytes, age int64
			for _, b := range all[1:] {
				bytes, age = bytes+b.Bytes, max(age, b.Age)
			}
			if len(due) > c.atOnce || total > c.total || c.maxBytes > 0 && bytes > c.maxBytes ||
				c.maxObjects > 0 && age > c.maxObjects {
				t.Fatalf("%s: %d uploads, of %d, leave %d bytes in %d objects", name, len(due), total, bytes, age)
			}
		}
	}
}
