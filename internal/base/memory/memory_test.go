package memory

import (
	"context"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
)

func TestSystemLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cgroup string
		files  map[string]string
		want   int64
	}{
		"machine":      {"0::/\n", map[string]string{"memory.max": "max"}, 8192},
		"v2 container": {"0::/\n", map[string]string{"memory.max": "500"}, 500},
		"v2 ancestor":  {"0::/a/b\n", map[string]string{"a/b/memory.max": "600", "a/memory.max": "500"}, 500},
		"v2 high":      {"0::/a\n", map[string]string{"a/memory.max": "600", "a/memory.high": "500"}, 500},
		"v1 container": {"5:cpu:/\n4:memory:/pod/x\n", map[string]string{"memory/memory.limit_in_bytes": "500"}, 500},
		"v1 none":      {"4:memory:/\n", map[string]string{"memory/memory.limit_in_bytes": "1099511627776"}, 8192},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:     8 kB\nMemFree: 1 kB\n")},
			"proc/self/cgroup": {Data: []byte(c.cgroup)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := systemLimit(root); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestSettingsReplaceShares(t *testing.T) {
	t.Parallel()
	for cfg, want := range map[Config][2]int64{
		{Limit: 512 << 20, RequestBytes: -1}:                    {64 << 20, 128 << 20},
		{Limit: 64 << 30}:                                       {1 << 30, 1<<30 + 60<<30/8},
		{Limit: 512 << 20, RequestBytes: 100, HistoryBytes: 50}: {100, 50},
	} {
		b := NewBudget(cfg)
		if got := [2]int64{b.Requests.Free() + b.LargeRequests.Free(), b.HistoryBytes}; got != want {
			t.Errorf("%+v: %v, want %v", cfg, got, want)
		}
	}
}

func TestWaitersAreServedInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(10)
		expect := func(what string, used, waiting int64) {
			t.Helper()
			synctest.Wait()
			if p.used.Load() != used || p.waiting.Load() != waiting {
				t.Fatalf("%s: %d bytes used, %d waiters", what, p.used.Load(), p.waiting.Load())
			}
		}
		acquire := func(ctx context.Context, n int64) { _ = p.Acquire(ctx, n) }
		impatient, giveUp := context.WithCancel(t.Context())

		acquire(t.Context(), 6)
		go acquire(impatient, 5)
		expect("what does not fit waits", 6, 1)
		go acquire(t.Context(), 1)
		expect("nobody overtakes", 6, 2)
		giveUp()
		expect("a canceled waiter makes way", 7, 0)
		go acquire(t.Context(), 50)
		expect("more than the limit waits", 7, 1)
		p.Release(7)
		expect("and is granted alone", 50, 0)
	})
}

func TestNoWakeUpIsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(4)
		var all sync.WaitGroup
		for n := range int64(4) {
			all.Go(func() {
				for range 5000 {
					if err := p.Acquire(t.Context(), n+1); err != nil || p.Free() < 0 {
						t.Errorf("%d bytes free, %v", p.Free(), err)
					}
					p.Release(n + 1)
				}
			})
		}
		all.Wait()
	})
}
