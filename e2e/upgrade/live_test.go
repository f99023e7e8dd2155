//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// liveTopic is what clients use while brokers are replaced, and how the names of their groups
// begin.
const (
	liveTopic      = "live"
	livePartitions = 3
)

// A live is clients that never stop: idempotent producers with acks=all, a reader that looks at
// everything again and again, and a group of each protocol.
type live struct {
	c       *cluster
	history *historycheck.History
	load    *historycheck.Load
	reader  *historycheck.Reader
	classic *historycheck.Group
	modern  *member
}

// startLive starts the clients on a topic whose segments are uploaded, and leave the disks, while
// they are written.
func (c *cluster) startLive() *live {
	c.t.Helper()
	segment := "1048576"
	local := "1000"
	_, err := c.admin.CreateTopic(c.t.Context(), livePartitions, brokers,
		map[string]*string{"segment.bytes": &segment, "local.retention.ms": &local}, liveTopic)
	c.must(err)
	l := &live{c: c, history: historycheck.New()}
	l.reader = historycheck.NewReader(l.history, c.Bootstrap(), liveTopic)
	l.load, err = historycheck.StartLoad(l.history, historycheck.LoadConfig{Addr: c.Bootstrap(), Topic: liveTopic,
		Partitions: livePartitions, Producers: 2, PerSecond: 600,
		Size: 1000, Prefix: "p"})
	c.must(err)
	c.t.Cleanup(func() { _ = l.load.Stop(0) }) // after Stop, no effect
	l.classic, err = historycheck.StartGroup(l.history, c.Bootstrap(), liveTopic, liveTopic+"-classic")
	c.must(err)
	l.modern, err = startMember(c.Bootstrap(), liveTopic, liveTopic+"-consumer")
	c.must(err)
	return l
}

// check wants records to be acknowledged still, reads on, and judges all that the clients saw.
func (l *live) check(when string) {
	l.c.t.Helper()
	before := l.history.AckedCount()
	testcluster.Eventually(l.c.t, wait, func() error {
		if l.history.AckedCount() == before {
			return fmt.Errorf("%s: nothing is acknowledged", when)
		}
		return nil
	})
	l.read(l.reader)
}

func (l *live) read(r *historycheck.Reader) int {
	l.c.t.Helper()
	ctx, cancel := context.WithTimeout(l.c.t.Context(), wait)
	defer cancel()
	n, err := r.ReadToEnd(ctx)
	if err != nil {
		l.c.t.Error(err)
	}
	for _, v := range l.history.Violations() {
		l.c.t.Error(v)
	}
	return n
}

// end stops the producers, and wants what they sent to be there once, also for the groups.
func (l *live) end() {
	l.c.t.Helper()
	if err := l.load.Stop(wait); err != nil {
		l.c.t.Error(err)
	}
	n := l.read(historycheck.NewReader(l.history, l.c.Bootstrap(), liveTopic))
	if int64(n) != l.history.AckedCount() {
		l.c.t.Errorf("%d records acknowledged, %d read: the producers had an answer for everything they sent",
			l.history.AckedCount(), n)
	}
	if err := l.classic.Stop(wait); err != nil {
		l.c.t.Error(err)
	}
	if err := l.modern.stop(l.history.Ends(), wait); err != nil {
		l.c.t.Error(err)
	}
	l.c.t.Logf("%d records acknowledged while brokers were replaced, and read", n)
}

// A member is the only one of a group of the consumer protocol. It may read a record again, but
// must not pass one over.
type member struct {
	client  *kgo.Client
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	seen map[int32]map[int64]bool // offsets, by partition
}

func startMember(addr, topic, group string) (*member, error) {
	cl, err := kgo.NewClient(append(protocols["consumer"], kgo.SeedBrokers(strings.Split(addr, ",")...),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{client: cl, cancel: cancel, seen: map[int32]map[int64]bool{}}
	m.running.Go(func() {
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(m.note) // errors are those of the restarts; stop tells what was not read
		}
	})
	return m, nil
}

func (m *member) note(r *kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen[r.Partition] == nil {
		m.seen[r.Partition] = map[int64]bool{}
	}
	m.seen[r.Partition][r.Offset] = true
}

// stop waits until the member has read every offset below the ends, and ends it.
func (m *member) stop(ends map[int32]int64, within time.Duration) (missing error) {
	testwait.Poll(within, 50*time.Millisecond, func() bool {
		missing = m.missing(ends)
		return missing == nil
	})
	m.cancel()
	m.running.Wait()
	m.client.Close()
	return missing
}

func (m *member) missing(ends map[int32]int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, end := range ends {
		for offset := range end {
			if !m.seen[p][offset] {
				return fmt.Errorf("the group of the consumer protocol has read %d of %d records of partition %d, and "+
					"not offset %d", len(m.seen[p]), end, p, offset)
			}
		}
	}
	return nil
}
