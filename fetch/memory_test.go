package fetch

import (
	"testing"

	"varve/commitlog/record"
	"varve/internal/base/memory"
)

func TestResponsesFromTheBucketShrinkWithMemory(t *testing.T) {
	t.Parallel()
	f, p := started(t)
	h := newHistory(t, f)
	batch := func() record.Batch { return record.NewBuilder().Add(1000, nil, make([]byte, 600_000)).Build() }
	archive(t, f, p[0], h, batch())
	archive(t, f, p[0], h, batch())

	all := ask(p[0], 0)
	all.MaxBytes = 50 << 20
	expect := func(bytes int, starved bool) {
		t.Helper()
		results := f.Fetch(t.Context(), &Request{MaxBytes: 50 << 20, Partitions: []PartitionRequest{all, all}})
		defer Release(results)
		f.Count(results)
		if got := RemoteBytes(results); got != int64(bytes) || f.Starved() != starved {
			t.Errorf("%d bytes, starved: %v; want %d, %v", got, f.Starved(), bytes, starved)
		}
	}

	f.Unsent = memory.NewPool(64 << 20)
	expect(4*len(batch()), false)
	f.Unsent.Charge(64 << 20)
	expect(minRemoteBytes, false)
	h.coming = make(chan struct{})
	expect(0, true)
	f.Unsent.Release(63 << 20) // only the bucket is slow
	expect(0, false)
}
