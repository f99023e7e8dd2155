package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// TestAForkOfOldRecordsInTransactions: a job writes flights of half an hour ago in transactions,
// whose markers are of now. The bucket ends with such a marker. A fork at the time of a flight that
// is not uploaded yet has all flights before that one.
func TestAForkOfOldRecordsInTransactions(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create()
	job := c.newClient(kgo.TransactionalID("job"))

	began := time.Now().Add(-30 * time.Minute).Truncate(time.Second)
	minute := func(n int) time.Time { return began.Add(time.Duration(n) * time.Minute) }
	commit := func(first int, end int64) {
		t.Helper()
		check(t, job.BeginTransaction())
		c.write(job, &kgo.Record{Timestamp: minute(first)}, &kgo.Record{Timestamp: minute(first + 1)})
		c.endAt(job, kgo.TryCommit, end-1)
	}
	fork := func(name string, at time.Time, want string) {
		t.Helper()
		c.says("topic fork flights "+name+" --at "+at.UTC().Format(time.RFC3339), want)
	}

	// No record follows the last marker. So that one ends the fork, as a commit after the moment.
	commit(0, 3)
	commit(2, 6)
	fork("first", minute(5), " 0 to 4 ")

	commit(4, 9)
	fork("second", minute(5), " 0 to 6 ")
}

// The records of a transaction have their events' times, which lie before the moment in only one partition.
func TestAForkSplitsNoTransaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	_, err := c.admin.CreateTopic(t.Context(), 2, 1, nil, "flights")
	check(t, err)
	job := c.newClient(kgo.TransactionalID("job"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	for i, minutes := range [][]int{{0, 0}, {1, 1}, {2, 8}, {3, 9}, {10, 10}} {
		check(t, job.BeginTransaction())
		for p, m := range minutes {
			c.write(job, &kgo.Record{Partition: int32(p), Timestamp: began.Add(time.Duration(m) * time.Minute),
				Value: fmt.Append(nil, i)})
		}
		c.endAt(job, kgo.TryCommit, int64(2*i+1))
	}
	c.says("topic fork flights forked --at "+began.Add(5*time.Minute).UTC().Format(time.RFC3339),
		"partition 0 ends before offset 3 instead of")
	eventually(t, func() error { // the broker may not know the fork yet
		got, err := allOutput(t, words("topic consume forked --read-committed -o :end -f %v --brokers", c.addr)...)
		if err == nil && got != "00" {
			t.Errorf("the fork has %q, want the first transaction in both partitions", got)
		}
		return err
	})
}
