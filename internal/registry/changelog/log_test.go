package changelog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"varve/internal/registry/changelog/logstore"
	"varve/internal/test/testpg"
)

// TestTrapOneIDTwoSchemas: three brokers recover and register at the same time.
func TestTrapOneIDTwoSchemas(t *testing.T) {
	r := newRig(t)
	r.save()
	r.start().register("a")
	brokers := []broker{r.restore(), r.start(), r.start()}
	var g errgroup.Group
	ids := make([]int32, 18)
	for i := range ids {
		g.Go(func() (err error) {
			ids[i], err = brokers[i%3].try(fmt.Sprint(i))
			return err
		})
	}
	must(t, g.Wait())
	for _, b := range brokers {
		b.has(1, "a")
		for i, id := range ids {
			b.has(id, fmt.Sprint(i))
		}
	}
}

func TestOnePutAndNothingWhileIdle(t *testing.T) {
	r := newRig(t)
	a, b := r.start(), r.start()
	must(t, b.Job().RunOnce(t.Context()))
	if first, second := a.register("a"), a.register("b"); first != 1 || second != 2 {
		t.Errorf("ids %d and %d", first, second)
	}
	b.Notify()
	must(t, b.Job().RunOnce(t.Context()))
	b.store.Close() // any query fails now
	must(t, b.Job().RunOnce(t.Context()))
	if b.State().Stats().Versions != 2 {
		t.Error("the job has not followed")
	}
	if p, g, l := r.bucket.puts.Load(), r.bucket.gets.Load(), r.bucket.lists.Load(); p != 2 || g != 0 || l != 2 {
		t.Errorf("%d PUTs, %d GETs, %d LISTs", p, g, l)
	}
}

func TestNothingIsVisibleOrLockedDuringThePut(t *testing.T) {
	r := newRig(t)
	a := r.start()
	a.register("a")
	r.bucket.onPut = func(land func() error) error {
		a.lists("a")
		r.start().lists("a")
		r.sql(`SELECT FROM registry_head FOR UPDATE NOWAIT`)
		return land()
	}
	a.register("b")
	a.lists("ab")
}

func TestNextWriterCompletesAFailedPut(t *testing.T) {
	r := newRig(t)
	r.save()
	r.delayPut()
	a := r.start()
	a.has(a.fails("a"), "")
	r.abandonPending()
	r.start().register("b")
	r.restore().lists("ab")
}

type lostResponse struct{ logstore.Store }

func (s lostResponse) Append(ctx context.Context, h logstore.Head, row *logstore.Row) (bool, error) {
	_, err := s.Store.Append(ctx, h, row)
	return false, errors.Join(err, errors.New("connection reset"))
}

func TestJobCompletesACommitOfUnknownOutcome(t *testing.T) {
	r := newRig(t)
	r.save()
	a := r.start()
	must(t, a.Job().RunOnce(t.Context()))
	a.cfg.Store = lostResponse{a.cfg.Store}
	a.fails("a")
	r.abandonPending()
	must(t, a.Job().RunOnce(t.Context()))
	a.lists("a")
	r.restore().lists("a")
}

func TestDamagedRowIsReadFromTheBucket(t *testing.T) {
	r := newRig(t)
	r.start().register("a")
	r.sql(`UPDATE registry_entry SET data = set_byte(data, 9, 77)`)
	r.start().lists("a")
}

// fill stores n registrations as n entries, in Postgres only.
func (r *rig) fill(n int) {
	var rows [][]byte
	for i := range n {
		name := fmt.Sprintf("%036d", i)
		e := entry{position: position{Epoch: 1, Seq: int64(i + 1)},
			changes: registration(fmt.Sprint("s", i/10), int32(i%10+1), int32(i+1), strings.Repeat(name, 10))}
		e.changes[0].Schema.GUID, e.changes[0].Schema.Normalized = name, name
		row, err := e.encode()
		must(r.t, err)
		rows = append(rows, []byte(row.Data))
	}
	db := testpg.Connect(r.t, r.url)
	db.Exec(r.t, `INSERT INTO registry_entry SELECT 1, n, d FROM unnest($1::bytea[]) WITH ORDINALITY u (d, n)`, rows)
	db.Exec(r.t, `UPDATE registry_head SET last_epoch = 1, published_epoch = 1, last_seq = $1, published_seq = $1`, n)
}

func TestLoadReadsAllPages(t *testing.T) {
	r := newRig(t)
	r.fill(5001)
	if n := r.start().State().Stats().Versions; n != 5001 {
		t.Errorf("%d versions", n)
	}
}

func BenchmarkLoad(b *testing.B) {
	r := rigOn(b, testpg.URL(b))
	cfg := r.start().cfg
	r.fill(100_000)
	for b.Loop() {
		must(b, New(cfg).Load(b.Context()))
	}
}
