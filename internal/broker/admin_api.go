package broker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"golang.org/x/sync/semaphore"

	"varve/console"
	"varve/internal/admin"
	"varve/metadata/postgres"
)

// ErrStopping is what callers of the API hear while the broker stops.
var ErrStopping = errors.New("this broker is stopping: ask another one")

// An adminStore is the way of the API's calls to Postgres. It has connections of its own, because
// a call reads all metadata: on the broker's connections, any user could hold up new leaders, ACLs
// and uploads that way. It connects at the first call. All methods are safe for concurrent use.
type adminStore struct {
	cfg     postgres.Config
	life    context.Context // ends when close begins
	end     context.CancelFunc
	calls   *semaphore.Weighted // each call holds one unit, and close takes all
	opening *semaphore.Weighted // its holder owns store
	store   *postgres.Store     // nil: no call has connected yet
}

func NewAdminStore(url, application string) *adminStore {
	s := &adminStore{cfg: postgres.Config{URL: url, Application: application},
		calls: semaphore.NewWeighted(math.MaxInt64), opening: semaphore.NewWeighted(1)}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Use runs a call. The context of the call also ends when the broker stops.
func (s *adminStore) Use(ctx context.Context, call func(context.Context, *postgres.Store) (any, error)) (any, error) {
	if !s.calls.TryAcquire(1) {
		return nil, ErrStopping
	}
	defer s.calls.Release(1)

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()

	store, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	return call(ctx, store)
}

// open returns the store, and connects if no call has done so yet.
func (s *adminStore) open(ctx context.Context) (store *postgres.Store, err error) {
	if err := s.opening.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.opening.Release(1)

	if s.store == nil {
		s.store, err = postgres.Open(ctx, s.cfg)
	}
	return s.store, err
}

// Close ends the calls that run, waits for them, and refuses later ones.
func (s *adminStore) Close() {
	s.end()
	_ = s.calls.Acquire(context.Background(), math.MaxInt64) // fails only when its context ends
	if s.store != nil {
		s.store.Close()
	}
}

// adminCalls returns the calls of this broker's API.
func (b *broker) adminCalls() map[string]console.Call {
	calls := map[string]console.Call{}
	add := func(long bool, blank func() admin.Task) {
		answer := func(ctx context.Context, caller *console.Caller, body []byte, out io.Writer) (any, error) {
			t := blank()

			// A mistyped dry_run must not make a topic.
			decoder := json.NewDecoder(bytes.NewReader(body))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(t); err != nil {
				return nil, fmt.Errorf("the body is not as docs/admin-api.md says: %w", err)
			}
			return b.adminStore.Use(ctx, func(ctx context.Context, store *postgres.Store) (any, error) {
				return t.Do(ctx, admin.Environment{Cfg: b.cfg, Store: store, Log: b.log, Out: out, Caller: caller, Remote: true,
					Ask: b.slowPeers.Ask})
			})
		}
		calls[blank().Path()] = console.Call{Long: long, Answer: answer}
	}

	add(false, func() admin.Task { return &admin.DeletedTask{Price: admin.StandardPrice} })
	add(false, func() admin.Task { return &admin.RestoreTask{} })
	add(false, func() admin.Task { return &admin.ExplainTask{} })
	add(false, func() admin.Task { return &admin.OffsetsTask{} })
	add(true, func() admin.Task { return &admin.RecordsTask{} })
	add(true, func() admin.Task { return &admin.ForkTask{} })
	return calls
}
