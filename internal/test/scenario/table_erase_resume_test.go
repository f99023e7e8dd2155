package scenario

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"varve/internal/table"
	"varve/internal/table/rewrite"
	"varve/internal/table/work"
	"varve/internal/test/testenv"
	"varve/tiering"
)

var errInterrupted = errors.New("interrupted")

// An interruptedBucket notes the keys of its reads, and fails at one.
type interruptedBucket struct {
	tiering.Bucket
	at   string
	read []string
}

func (b *interruptedBucket) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if b.read = append(b.read, key); key == b.at {
		return nil, errInterrupted
	}
	return b.Bucket.Get(ctx, key, offset, n)
}

func TestEraseResumesInATable(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	for _, key := range []string{"a", "b", erasedText, "c"} {
		c.add(0, key)
	}
	files, id := c.files(table.Live), c.ask(false)
	wantReads := func(want int) {
		t.Helper()
		b := &interruptedBucket{Bucket: c.Bucket, at: files[2]}
		r := rewrite.New(rewrite.Config{Store: c.Store, Erasures: c.store.TableErasures(), Bucket: b, Now: time.Now,
			Limits: &work.Limits{}})
		err := r.NewErasure(table.ErasureRequest{ID: id, Topic: c.Topic,
			Matches:  func(key, _ []byte) (bool, error) { return string(key) == erasedText, nil },
			Progress: func(context.Context, string, ...any) {}}).Erase(t.Context())
		if !errors.Is(err, errInterrupted) || len(b.read) != want {
			t.Fatalf("read %q, want %d files: %v", b.read, want, err)
		}
	}
	wantReads(3)
	wantReads(1)

	// As after a restore, or a failover of Postgres.
	c.sql.Exec(t, `UPDATE erasure
		SET table_checkpoint = table_checkpoint || jsonb_build_object('history', gen_random_uuid())`)
	wantReads(3)
	c.finish(id)
	c.wantRows("0/0:a 0/1:b 0/3:c")
}
