package ingest

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/base/memory"
)

func TestARewriteWaitsForTheMemoryOfItsRecords(t *testing.T) {
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	pool := memory.NewPool(4 << 20)
	pool.Charge(1)
	for size, want := range map[int]error{1000: nil, 2 << 20: kerr.RequestTimedOut,
		measuredBytes + 1: kerr.RequestTimedOut} {
		b := record.NewBuilder()
		b.Codec = record.Gzip
		_, err := check{memory: pool}.rewrite(ended, b.Add(0, nil, make([]byte, size)).Build(), record.LZ4)
		if !errors.Is(err, want) || pool.Used() != 1 {
			t.Errorf("%d bytes: %v, want %v; %d bytes are held", size, err, want, pool.Used())
		}
	}
}

func TestARewriteRefusesWhatCannotBeStoredUncompressed(t *testing.T) {
	t.Parallel()
	b := record.NewBuilder().Add(0, nil, make([]byte, measuredBytes))
	b.Codec = record.LZ4
	_, err := check{cfg: topic(nil)}.rewrite(t.Context(), b.Build(), record.None)
	if !errors.Is(err, kerr.MessageTooLarge) {
		t.Fatal(err)
	}
}
