package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestAForkOfOldRecordsInTransactions: a job writes flights of half an hour ago in transactions,
// whose markers are of now. The bucket ends with such a marker. A fork at the time of a flight that
// is not uploaded yet has all flights before that one.
func TestAForkOfOldRecordsInTransactions(t *testing.T) {
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100"})
	client := newClient(t, addr, kgo.TransactionalID("job"), kgo.DefaultProduceTopic("flights"))
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "flights"); err != nil {
		t.Fatal(err)
	}

	began := time.Now().Add(-30 * time.Minute).Truncate(time.Second)
	minute := func(n int) time.Time { return began.Add(time.Duration(n) * time.Minute) }
	commit := func(first int, end int64) {
		t.Helper()
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		flights := []*kgo.Record{{Timestamp: minute(first)}, {Timestamp: minute(first + 1)}}
		if err := client.ProduceSync(t.Context(), flights...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := client.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		eventually(t, func() error { // the marker may come after the answer
			ends, err := admin.ListCommittedOffsets(t.Context(), "flights")
			if at, _ := ends.Lookup("flights", 0); err != nil || at.Offset != end {
				return fmt.Errorf("the stable offset is %+v (%v), want %d", at, err, end)
			}
			return nil
		})
	}
	fork := func(name string, at time.Time, want string) {
		t.Helper()
		said, err := forkFlights(t, filepath.Join(filepath.Dir(logDir), "varve.properties"), name, "--at",
			at.UTC().Format(time.RFC3339))
		if err != nil || !strings.Contains(said, want) {
			t.Fatalf("%v, want offsets %s\n%s", err, want, said)
		}
	}

	// No record follows the last marker. So that one ends the fork, as a commit after the moment.
	commit(0, 3)
	commit(2, 6)
	fork("first", minute(5), " 0 to 4 ")

	commit(4, 9)
	fork("second", minute(5), " 0 to 6 ")
}
