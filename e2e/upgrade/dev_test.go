//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestDev opens the directory of a release's `varve dev`, with its Postgres and bucket, with the
// new build's, and then with the release's again.
func TestDev(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		for _, brokers := range []string{"1", "3"} {
			t.Run("brokers-"+brokers, func(t *testing.T) {
				b := testcluster.StartDevOf(t, r.program(t), t.TempDir(), "--brokers", brokers)
				want := readNotes(t, b, writeNote(t, b, "of the release"))
				for _, program := range []string{testcluster.Binary(t), r.program(t)} {
					b.Stop(t)
					b.SetProgram(program)
					b.Start(t)
					compare(t, program, want, readNotes(t, b, int64(len(want)-1)))
					want = readNotes(t, b, writeNote(t, b, "of "+program))
				}
			})
		}
	})
}

const notes = "notes"

// writeNote appends a record and returns its offset.
func writeNote(t *testing.T, b *testcluster.Broker, text string) int64 {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(b.Addr, ",")...), kgo.DefaultProduceTopic(notes),
		kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	written, err := cl.ProduceSync(ctx, kgo.StringRecord(text)).First()
	if err != nil {
		t.Fatal(err)
	}
	return written.Offset
}

// readNotes reads from the first record up to an offset.
func readNotes(t *testing.T, b *testcluster.Broker, last int64) state {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(b.Addr, ",")...), kgo.ConsumeTopics(notes),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	s := state{}
	for len(s) <= int(last) {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d records read, of %d", len(s), last+1)
		}
		fetches.EachRecord(func(r *kgo.Record) { s[fmt.Sprintf("record %d", r.Offset)] = describe(r) })
	}
	return s
}
