package postgres_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
	"varve/metadata/postgres"
)

// manyPartitions creates topics with 10,000 partitions in all, on three brokers, and returns the
// topics' ids.
func manyPartitions(t *testing.T, s *postgres.Store, topics int) []metadata.TopicID {
	t.Helper()
	for id := range 3 {
		newBroker(metadata.BrokerID(id)).join(t, s)
	}
	assignment := make([][]metadata.BrokerID, 10_000/topics)
	for i := range assignment {
		first := metadata.BrokerID(i % 3)
		assignment[i] = []metadata.BrokerID{first, (first + 1) % 3, (first + 2) % 3}
	}
	ids := make([]metadata.TopicID, topics)
	for i := range ids {
		ids[i] = topic(t, s, fmt.Sprintf("flights-%d", i), assignment...)
	}
	return ids
}

// commitVersion ends a transaction of metadata as the Store does, and returns the version and when
// COMMIT was sent.
func commitVersion(t *testing.T, conn *pgx.Conn) (version int64, committed time.Time) {
	t.Helper()
	if err := conn.QueryRow(t.Context(), `UPDATE meta_version SET v = v + 1 RETURNING v`).Scan(&version); err != nil {
		t.Fatal(err)
	}
	exec(t, conn, `SELECT pg_notify('varve_meta', (SELECT v::text FROM meta_version))`)
	committed = time.Now()
	exec(t, conn, `COMMIT`)
	return version, committed
}

// From the commit of a change among 10,000 partitions to the callbacks. The bound is many times
// what a quiet machine needs, and less than a publisher takes that waits for its poll.
func TestChangeToCallbackLatency(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	ids := manyPartitions(t, s, 10)
	p := membership.NewPublisher(s, nil, nil)

	type arrival struct {
		version int64
		at      time.Time
	}
	arrivals := make(chan arrival, 1000)
	p.OnImage(func(im *metadata.Image) { arrivals <- arrival{im.Version, time.Now()} })
	follow(t, p)

	conn := connect(t, url)
	for _, c := range []struct {
		name  string
		where string
		args  []any
	}{
		{"1 partition", `topic_id = $1 AND partition = 7`, []any{ids[3]}},
		{"3333 partitions", `partition % 3 = 0 AND (topic_id, partition) <> ($1, 0)`, []any{ids[0]}},
	} {
		var took []time.Duration
		for range 15 {
			exec(t, conn, `BEGIN`)
			exec(t, conn, `UPDATE partition SET isr = replicas, partition_epoch = partition_epoch + 1 WHERE `+c.where,
				c.args...)
			version, committed := commitVersion(t, conn)
			for a := range arrivals {
				if a.version >= version {
					took = append(took, a.at.Sub(committed))
					break
				}
			}
		}

		slices.Sort(took)
		t.Logf("%s: median %v, least %v, most %v", c.name, took[len(took)/2], took[0], took[len(took)-1])
		if median := took[len(took)/2]; median > time.Second {
			t.Errorf("%s: %v to the callback", c.name, median)
		}
	}
}

// With 160 ms to Postgres and back, a broker joins, becomes the controller and stays a member.
func TestFarFromPostgres(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	l := newLink(t, url, 80*time.Millisecond)
	m := startMember(t, l.url, newBroker(1).Registration)
	m.eventually(t, "the controller's work", func(im *metadata.Image) bool { return ownsShards(im, 1) })
	s := openURL(t, url)
	until := sessionEnd(t, s, 1)
	await(t, "two more heartbeats", func() bool { return sessionEnd(t, s, 1).Sub(until) > 3*time.Second })
}
