//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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
					if program == testcluster.Binary(t) {
						awaitHighWatermark(t, b, int64(len(want)))
					}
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

// awaitHighWatermark waits until every broker knows that the notes below end are committed. Followers hear of that
// later than clients. At a low feature level, a broker that is left alone before then cannot upload the last note, and
// rightly stops with status 3.
func awaitHighWatermark(t *testing.T, b *testcluster.Broker, end int64) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(b.Addr, ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), notes)
	if err != nil {
		t.Fatal(err)
	}

	for _, id := range topics[notes].Partitions[0].Replicas {
		testcluster.Eventually(t, wait, func() error {
			req := kmsg.NewPtrFetchRequest()
			req.Topics = []kmsg.FetchRequestTopic{{Topic: notes, TopicID: topics[notes].ID,
				Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
			resp, err := req.RequestWith(t.Context(), cl.Broker(int(id)))
			if err != nil {
				return err
			}
			if p := resp.Topics[0].Partitions[0]; p.HighWatermark < end {
				return fmt.Errorf("broker %d has high watermark %d, error %d", id, p.HighWatermark, p.ErrorCode)
			}
			return nil
		})
	}
}
