//go:build e2e

package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// values are n lines that compress well and tell who wrote them: "key-3 kcat zstd ...".
func values(from, to int, words ...string) []string {
	var all []string
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprintf("key-%d %s %d %s", i%7, strings.Join(words, " "), i,
			strings.Repeat("varve ", 40)))
	}
	return all
}

// TestAutoCreation produces to a topic that nobody created.
func TestAutoCreation(t *testing.T) {
	testenv.All(t)
	b := start(t)
	kcatProduce(t, b.Addr, "unheard-of", "none", values(0, 5, "kcat"))
	equal(t, values(0, 5, "kcat"), kcatRead(t, b.Addr, "unheard-of", 5))
}

// A member of a group that polls and commits until it leaves.
type member struct {
	client *kgo.Client
	done   chan struct{}
	mu     struct {
		sync.Mutex
		values []string
		owned  int
		err    error
	}
}

// work processes and commits before a rebalance may take the partitions away: no record is seen
// twice.
func (m *member) work() {
	defer close(m.done)
	for {
		fetches := m.client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		err := m.client.CommitUncommittedOffsets(context.Background())
		m.mu.Lock()
		for _, r := range fetches.Records() {
			m.mu.values = append(m.mu.values, string(r.Value))
		}
		m.mu.err = err
		m.mu.Unlock()
		m.client.AllowRebalance()
	}
}

func (m *member) own(more int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.owned += more
}

func (m *member) owned() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.owned
}

func (m *member) values() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.mu.values)
}

func (m *member) leave(t *testing.T) {
	t.Helper()
	m.client.CloseAllowingRebalance()
	<-m.done
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.err != nil {
		t.Errorf("the last commit: %v", m.mu.err)
	}
}

// equal compares two sets of values.
func equal(t *testing.T, want, got []string) {
	t.Helper()
	want = slices.Sorted(slices.Values(want))
	got = slices.Sorted(slices.Values(got))
	if slices.Equal(want, got) {
		return
	}
	count := map[string]int{}
	for _, v := range want {
		count[v]++
	}
	for _, v := range got {
		count[v]--
	}
	for v, n := range count {
		if n > 0 {
			t.Errorf("missing %d times: %q", n, v)
		} else if n < 0 {
			t.Errorf("%d times too often: %q", -n, v)
		}
	}
}
