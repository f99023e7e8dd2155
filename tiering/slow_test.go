package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/tiering"
)

// A slowLine sends the bytes of segments in small pieces, each after a pause.
type slowLine struct {
	tiering.Bucket
	pause  time.Duration
	pieces int // of what is asked for
}

func (l slowLine) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, err := l.Bucket.Get(ctx, key, offset, length)
	if err != nil || !strings.HasSuffix(key, ".log") {
		return body, err
	}
	return &slowBody{ReadCloser: body, ctx: ctx, pause: l.pause, piece: int(length)/l.pieces + 1}, nil
}

type slowBody struct {
	io.ReadCloser
	ctx   context.Context
	pause time.Duration
	piece int
}

func (b *slowBody) Read(p []byte) (int, error) {
	select {
	case <-time.After(b.pause):
		return b.ReadCloser.Read(p[:min(len(p), b.piece)])
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
}

// TestASlowLineBringsHistory: a chunk may take longer than the store may be silent. One that falls
// silent is given up, and that is an error which operators see.
func TestASlowLineBringsHistory(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 0)
	r.append(t, 10, 1, 1000)
	r.seal(t)
	r.upload(t)
	want := r.local(t, 0, 10)

	// The bubble has its own clock, so a machine that stalls does not look like a silent store.
	synctest.Test(t, func(t *testing.T) { r.readOverSlowLines(t, want) })
}

// readOverSlowLines expects want over a slow line, and an error over a silent one.
func (r *rig) readOverSlowLines(t *testing.T, want []byte) {
	const silence = 200 * time.Millisecond
	reg := prometheus.NewRegistry()
	over := func(line slowLine) *tiering.Reader {
		line.Bucket = r.bucket
		reg = prometheus.NewRegistry()
		reader := tiering.NewReader(tiering.New(tiering.Config{Manifest: r.manifests}),
			tiering.ReaderConfig{Bucket: tiering.Counted(line, reg), Silence: silence,
				Registerer: prometheus.NewRegistry()})
		t.Cleanup(reader.Close)
		return reader
	}
	if got := replay(t, over(slowLine{pause: silence / 20, pieces: 60}), r.tp, 0, 10, 1<<20); !bytes.Equal(got,
		want) {
		t.Errorf("%d bytes came", len(got))
	}

	_, err := read(t, over(slowLine{pause: time.Hour, pieces: 1}), r.tp, 0, 10, 1<<20)
	if !errors.Is(err, tiering.ErrUnavailable) {
		t.Error("a store that sends nothing:", err)
	}
	if n := bucketSeries(t, reg)["errors_total get"]; n != 1 {
		t.Errorf("%v errors are counted", n)
	}
}
