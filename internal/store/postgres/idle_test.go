package postgres_test

import (
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// transactions counts those that Postgres has ended in the test's database.
func transactions(t *testing.T, url string) (ended int) {
	t.Helper()
	return testpg.Count(t, url, `SELECT xact_commit + xact_rollback FROM pg_stat_database
		WHERE datname = current_database()`)
}

// An idle cluster leaves Postgres alone: two transactions per broker and second at most.
func TestIdle(t *testing.T) {
	testenv.All(t) // it counts for 21 s
	t.Parallel()
	const brokers, seconds = 2, 10
	// A connection that does nothing any more reports what it did after 10 s at the latest.
	const reported = 11 * time.Second

	// What Postgres does of its own accord is no broker's.
	pg := testpg.Server(t)
	pg.Set("autovacuum", "off")
	url := pg.URL()
	var members []*member
	for id := range metadata.BrokerID(brokers) {
		members = append(members, startMember(t, url, newBroker(id+1).Registration))
	}

	gone := newBroker(9).join(t, members[0].store)
	topic(t, members[0].store, "flights", ids{1, 2}, ids{9})
	unregister(t, gone, members[0].store) // a partition without a leader is nothing to look at again and again
	for i, m := range members {
		m.eventually(t, "settled", func(im *metadata.Image) bool {
			return ownsShards(im, metadata.BrokerID(i+1)) && im.ByName["flights"] != nil
		})
	}

	// Postgres 13 counts an idle connection's last transactions only when it is used again, or ends.
	for _, m := range members {
		m.store.DB().Reset()
	}
	<-time.After(reported)
	before := transactions(t, url)
	<-time.After(seconds * time.Second)
	n := transactions(t, url) - before
	t.Logf("%d transactions of %d brokers in %d s: %.2f per broker and second", n, brokers, seconds,
		float64(n)/brokers/seconds)
	if n > 2*brokers*seconds {
		t.Error("too many")
	}
}
