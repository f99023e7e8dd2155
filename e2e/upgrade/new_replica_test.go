//go:build e2e

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestANewReplicaOfAReleasedLeader begins where the bucket ends, and leads at once without a local
// record. It must know the producer, and serve all history.
func TestANewReplicaOfAReleasedLeader(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	eachRelease(t, func(t *testing.T, r release) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := testcluster.StartCluster(t, t.TempDir(), 2, testcluster.Program(r.program(t)))
		cl, err := kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.MetadataMinAge(50*time.Millisecond))
		must(err)
		defer cl.Close()
		adm := kadm.NewClient(cl)
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		defer cancel()

		testcluster.Eventually(t, wait, func() error {
			_, err := adm.CreateTopic(ctx, 1, 2, map[string]*string{"varve.upload.max.age.ms": new("1000")}, "t")
			return err
		})
		must(cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr())
		testcluster.Eventually(t, wait, func() error {
			tiered, err := adm.ListLatestRemoteOffsets(ctx, "t")
			if err == nil && tiered["t"][0].Offset != 0 {
				err = errors.New("the record is not uploaded")
			}
			return err
		})

		b := c.Broker(2)
		b.Stop(t)
		must(os.RemoveAll(c.LogDir(2)))
		b.SetProgram(testcluster.Binary(t))
		b.Start(t)
		testcluster.Eventually(t, wait, func() error {
			topics, err := adm.ListTopics(ctx, "t")
			isr, bases := topics["t"].Partitions[0].ISR, b.Segments(t, "t", 0)
			if err == nil && (len(isr) != 2 || len(bases) != 1 || bases[0] != 1) {
				err = fmt.Errorf("ISR %v, and the new replica has the segments %v", isr, bases)
			}
			return err
		})

		c.Broker(1).Kill(t)
		testcluster.Eventually(t, wait, func() error {
			described, err := adm.DescribeProducers(ctx, kadm.TopicsSet{"t": {0: {}}})
			if err == nil && len(described.SortedProducers()) != 1 {
				err = fmt.Errorf("the new leader knows the producers %v", described)
			}
			return err
		})
		must(cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("new")}).FirstErr())
		cl.AddConsumeTopics("t")
		for read := ""; read != "oldnew"; {
			fetched := cl.PollFetches(ctx)
			if err := fetched.Err(); err != nil {
				t.Fatalf("after %q: %v", read, err)
			}
			fetched.EachRecord(func(r *kgo.Record) { read += string(r.Value) })
		}
	})
}
