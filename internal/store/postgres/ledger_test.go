package postgres_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/blame"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestLedger: removals of one client in a row make one entry, and a request that removes nothing
// makes none. Entries outlive their topic, and go after a week.
func TestLedger(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp := metadata.TopicPartition{TopicID: uuid.New()}
	testpg.Exec(t, url, fmt.Sprintf(`INSERT INTO topic (topic_id, name, name_norm)
			VALUES ('%s', 'flights', 'flights');
		INSERT INTO partition (topic_id, partition, leader, replicas, isr, dirs)
			VALUES ('%[1]s', 0, 1, '{1}', '{1}', ARRAY[gen_random_uuid()]);
		INSERT INTO removal (topic_id, topic, partition, base_offset, end_offset, who, why, first_at)
			VALUES (gen_random_uuid(), 'flights', -1, 0, 0, 'long ago', '', now() - interval '9 days')`, tp.TopicID))

	remove := func(who string, offset int64) {
		t.Helper()
		ctx := blame.WithCause(t.Context(), blame.Cause{Who: who, Why: "DeleteRecords"})
		if _, err := s.RaiseLogStart(ctx, tp, 1, 0, offset); err != nil {
			t.Fatal(err)
		}
	}
	remove("streams", 10)
	remove("streams", 20)
	remove("too late", 15)
	remove("odd\x00\xff", 30)

	ctx := blame.WithCause(t.Context(), blame.Cause{Who: "admin", Why: "DeleteTopics"})
	if _, err := s.DeleteTopics(ctx, []metadata.TopicRef{{Name: "flights"}}); err != nil {
		t.Fatal(err)
	}

	ledger, err := s.LedgerOf(t.Context(), "flights")
	var got []string
	for _, e := range ledger {
		got = append(got, fmt.Sprintf("%s: %d [%d, %d)", e.Who, e.Partition, e.BaseOffset, e.EndOffset))
	}
	want := []string{"admin: -1 [0, 0)", "odd\uFFFD\uFFFD: 0 [20, 30)", "streams: 0 [0, 20)"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the ledger has %q, want %q: %v", got, want, err)
	}
}
