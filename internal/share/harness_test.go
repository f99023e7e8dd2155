package share

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/fetch"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/share/deadletter"
	"varve/internal/share/delivery"
	"varve/internal/share/persister"
	"varve/internal/share/sharestate"
	"varve/metadata"
	"varve/replica"
)

const lockTime = 30 * time.Second

var errDown = errors.New("down")

// A harness is a Manager over two real logs, in fake time. It is also the store, the bucket and the dead-letter
// topic.
type harness struct {
	*testing.T
	replica.Store
	fetch.RemoteReader
	m     *Manager
	tp    [2]metadata.TopicPartition
	image atomic.Pointer[metadata.Image]

	mu          sync.Mutex
	settings    config.ShareGroup
	rows        map[sharestate.Key]sharestate.State
	claims      int
	down, hangs bool           // Postgres
	bucket      []record.Batch // of partition 0
	pending     chan struct{}  // not nil: the bucket is slow
	bucketErr   error
	reads       int // from the bucket
	readBytes   int
	unreleased  int
	letterErr   error
	letters     []int64
}

// simulate runs test in a harness, and checks that nothing is held afterwards.
func simulate(t *testing.T, test func(h *harness)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &harness{T: t, rows: map[sharestate.Key]sharestate.State{}}
		dir, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: 1})
		h.is(err, nil)
		broker, err := config.NewBroker(map[string]string{"node.id": "1"})
		h.is(err, nil)
		h.settings = broker.ShareGroup(map[string]string{config.ShareAutoOffsetReset: "earliest"})
		logs := replica.NewManager(replica.Config{Self: 1, Dirs: []*commitlog.Dir{dir}, Store: h,
			Broker: func() *config.Broker { return broker }})
		budget := memory.NewBudget(memory.Config{Limit: 1 << 30})
		h.m = NewManager(Config{Self: 1, Image: h.image.Load, MaxSessions: func() int { return 20 }, Partitions: logs,
			Fetcher: fetch.New(logs, h), Store: h, WriteDeadLetters: h.writeDeadLetters, Memory: budget,
			Logger:   slog.New(slog.DiscardHandler),
			Settings: func(string) (s config.ShareGroup) { h.with(func() { s = h.settings }); return s }})
		t.Cleanup(func() {
			synctest.Wait()
			h.m.Close()
			logs.Close()
			h.is(dir.Close(), nil)
			h.equal([]any{budget.ShareSessions.Used(), budget.ShareWindows.Used(), h.claims, h.unreleased}, "[0 0 0 0]")
		})

		for i := range h.tp {
			h.tp[i] = metadata.TopicPartition{TopicID: uuid.UUID{1}, Partition: int32(i)}
			h.rows[h.key(i)] = sharestate.State{Key: h.key(i), Progress: sharestate.Progress{StartOffset: -1}}
		}
		h.elect(1, 1)
		test(h)
	})
}

func (h *harness) with(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func (h *harness) is(got, want error) {
	h.Helper()
	if !errors.Is(got, want) {
		h.Fatalf("got error %v, want %v", got, want)
	}
}

func (h *harness) equal(got, want any) {
	h.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		h.Fatalf("got %v, want %v", got, want)
	}
}

// advance moves the fake clock.
func advance(d time.Duration) { <-time.After(d) }

// pass lets time pass, and then runs the jobs.
func (h *harness) pass(d time.Duration) {
	advance(d)
	for _, job := range h.m.Jobs() {
		h.is(job.RunOnce(h.Context()), nil)
	}
	synctest.Wait()
}

func (h *harness) key(i int) sharestate.Key {
	return sharestate.Key{Group: "g", TopicPartition: h.tp[i]}
}

func (h *harness) row() (p sharestate.Progress) {
	h.with(func() { p = h.rows[h.key(0)].Progress })
	return p
}

func (h *harness) elect(leader metadata.BrokerID, epoch int32) {
	topic := &metadata.Topic{ID: h.tp[0].TopicID, Name: "t"}
	for _, tp := range h.tp {
		topic.Partitions = append(topic.Partitions, &metadata.Partition{TopicPartition: tp, Leader: leader,
			LeaderEpoch: epoch, PartitionEpoch: epoch, Replicas: []metadata.BrokerID{1}, ISR: []metadata.BrokerID{1},
			Dirs: []metadata.DirID{uuid.Nil}})
	}
	h.image.Store(&metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{topic.ID: topic}})
	h.m.cfg.Partitions.Apply(h.image.Load())
	h.m.OnLead()
	advance(100 * time.Millisecond)
}

func (h *harness) replica(i int) *replica.Partition {
	p, err := h.m.leader(h.tp[i])
	h.is(err, nil)
	return p
}

// produce appends a batch of each size, and lets the fetches run that wait for them.
func (h *harness) produce(partition int, sizes ...int) (batches []record.Batch) {
	for _, n := range sizes {
		b := record.NewBuilder()
		for range n {
			b.Add(time.Now().UnixMilli(), nil, make([]byte, 100))
		}
		batches = append(batches, b.Build())
	}
	h.append(partition, batches...)
	return batches
}

func (h *harness) append(partition int, batches ...record.Batch) {
	for _, b := range batches {
		_, err := h.replica(partition).Append(b, -1, time.Now())
		h.is(err, nil)
	}
	advance(100 * time.Millisecond)
}

// upload empties the local log of partition 0, and puts batches into the bucket.
func (h *harness) upload(batches ...record.Batch) {
	p := h.replica(0)
	h.is(p.RollIfDue(time.Now().Add(time.Hour), time.Millisecond), nil)
	advance(time.Second)
	_, _, err := p.Trim(p.Log().End())
	h.is(err, nil)
	h.equal(p.Log().LocalStart(), p.Log().End())
	h.with(func() { h.bucket = batches })
}

// join opens a session with the first n partitions.
func (h *harness) join(id string, n int) *Session {
	s, err := h.m.OpenSession(h.Context(), Member{"g", id}, h.tp[:n])
	h.is(err, nil)
	return s
}

// poll begins a fetch that waits for an hour. Its result is a text for each partition with records or an error:
// "partition:first-last*count@base offsets of the batches".
func (h *harness) poll(s *Session, maxRecords int, changes ...func(*FetchRequest)) chan string {
	req := &FetchRequest{Session: s, Superseded: s.Superseded(), Partitions: s.Partitions(), MinBytes: 1,
		MaxBytes: 50 << 20, MaxRecords: maxRecords, BatchSize: maxRecords, Deadline: time.Now().Add(time.Hour)}
	for _, change := range changes {
		change(req)
	}
	done := make(chan string, 1)
	go func() {
		results, _ := h.m.Fetch(h.Context(), req)
		var parts []string
		for i := range results {
			if r := &results[i]; r.Err != nil || r.Records.Bytes > 0 || len(r.Acquired) > 0 {
				parts = append(parts, describe(r))
			}
		}
		done <- strings.Join(parts, " ")
	}()
	synctest.Wait()
	return done
}

func describe(r *Result) string {
	defer r.Records.Release()
	var ranges []string
	for _, a := range r.Acquired {
		ranges = append(ranges, fmt.Sprintf("%d-%d*%d", a.First, a.Last, a.DeliveryCount))
	}
	var bases []int64
	data, err := r.Records.AppendTo(nil)
	for err == nil && len(data) > 0 {
		var b record.Batch
		if b, data, err = record.Split(data); err == nil && b.CheckCRC() {
			bases = append(bases, b.BaseOffset())
		}
	}
	if err = errors.Join(r.Err, err); err != nil {
		return strings.Split(err.Error(), ":")[0]
	}
	return fmt.Sprintf("%d:%s@%v", r.Partition, strings.Join(ranges, ","), bases)
}

// ready returns the result of a poll without letting time pass.
func ready(poll chan string) string {
	if synctest.Wait(); len(poll) == 0 {
		return "waits"
	}
	return <-poll
}

// fetch is a poll that does not wait.
func (h *harness) fetch(s *Session, maxRecords int, changes ...func(*FetchRequest)) string {
	return <-h.poll(s, maxRecords, append(changes, func(r *FetchRequest) { r.Deadline = time.Now() })...)
}

func (h *harness) ack(s *Session, first, last int64, as delivery.AckType) error {
	return h.m.Acknowledge(s.Member, h.tp[0], []delivery.Ack{{First: first, Last: last, Types: []int8{as}}}).
		Wait(h.Context())
}

func (*harness) AssignDirs(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	a []metadata.DirAssignment) ([]error, error) {
	return make([]error, len(a)), nil
}

func (h *harness) Claim(_ context.Context, key sharestate.Key, epoch int32, _ persister.Log) (sharestate.State, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	row, ok := h.rows[key]
	switch {
	case h.down:
		return row, errDown
	case !ok:
		return row, sharestate.ErrNotFound
	}
	row.LeaderEpoch = epoch
	h.rows[key] = row
	h.claims++
	return row, nil
}

func (h *harness) Write(state sharestate.State, done func(error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.hangs:
	case h.down:
		go done(errDown)
	case !state.SameClaim(h.rows[state.Key]):
		go done(sharestate.ErrFenced)
	default:
		h.rows[state.Key] = state
		go done(state.Validate())
	}
}

func (h *harness) Release(sharestate.State) { h.with(func() { h.claims-- }) }

func (h *harness) Reachable() (ok bool) {
	h.with(func() { ok = !h.down })
	return ok
}

func (h *harness) Archiving(context.Context, metadata.BrokerID) (keys []sharestate.Key, _ error) {
	if h.row().Count(sharestate.Archiving) > 0 {
		keys = append(keys, h.key(0))
	}
	return keys, nil
}

func (h *harness) Read(_ metadata.TopicPartition, offset, _ int64, maxBytes int, _ bool) (s commitlog.Slice,
	wait <-chan struct{}, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.reads++; h.pending != nil || h.bucketErr != nil {
		return s, h.pending, h.bucketErr
	}
	for _, b := range h.bucket {
		if s.Bytes > 0 && s.Bytes+len(b) > maxBytes {
			break
		}
		if b.LastOffset() >= offset {
			s.Pieces, s.Bytes = append(s.Pieces, commitlog.Piece{Mem: b, Len: len(b)}), s.Bytes+len(b)
		}
	}
	if h.readBytes += s.Bytes; s.Bytes > 0 {
		h.unreleased++
		s.OnRelease(func() { h.with(func() { h.unreleased-- }) })
	}
	return s, nil, nil
}

func (*harness) NewestTime(context.Context, metadata.TopicPartition, int64, int64) (int64, error) {
	return time.Now().UnixMilli(), nil
}

func (h *harness) OffsetForTimestamp(_ context.Context, _ metadata.TopicPartition, ts,
	_ int64) (commitlog.TimestampOffset, bool, error) {
	for _, b := range h.bucket {
		if b.MaxTimestamp() >= ts {
			return commitlog.TimestampOffset{Offset: b.BaseOffset()}, true, nil
		}
	}
	return commitlog.TimestampOffset{}, false, nil
}

func (h *harness) writeDeadLetters(ctx context.Context, _ sharestate.Key, _ config.ShareGroup,
	ranges []sharestate.Range, read deadletter.Read) ([]sharestate.Range, error) {
	data, err := read(ctx, ranges[0].First, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err = errors.Join(err, h.letterErr); err != nil {
		return nil, err
	}
	h.letters = append(h.letters, record.Batch(data).BaseOffset())
	return ranges[:1], nil
}
