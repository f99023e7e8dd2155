package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// aWeekBehind has new connections to a database see a clock that is a week behind.
const aWeekBehind = `CREATE SCHEMA late;
	CREATE FUNCTION late.clock_timestamp() RETURNS timestamptz LANGUAGE sql VOLATILE AS $$ SELECT pg_catalog.clock_timestamp() - interval '7 days' $$;
	CREATE FUNCTION late.transaction_timestamp() RETURNS timestamptz LANGUAGE sql STABLE AS $$ SELECT pg_catalog.transaction_timestamp() - interval '7 days' $$;
	DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = late, public, pg_catalog', current_database()); END $$`

// TestABrokerAWeekAhead: it keeps records and offsets of groups that are new by all other clocks.
// What goes for its size goes on.
func TestABrokerAWeekAhead(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	database := testpg.URL(t)
	testpg.Exec(t, database, aWeekBehind)
	p, addr, _ := startBroker(t, map[string]string{"varve.metadata.url": database,
		"log.retention.check.interval.ms": "20",
		"offsets.retention.minutes":       "1440", "offsets.retention.check.interval.ms": "20"})
	client := newClient(t, addr)
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()

	for topic, settings := range map[string]map[string]*string{"aged": {"retention.ms": new("86400000")},
		"sized": {"retention.bytes": new("0"), "segment.ms": new("1")}} {
		if _, err := admin.CreateTopic(ctx, 1, 1, settings, topic); err != nil {
			t.Fatal(err)
		}
	}
	produce := func(topic string, at time.Time) {
		t.Helper()
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v"),
			Timestamp: at}).FirstErr(); err != nil {
			t.Fatalf("%v\n%s", err, p.Said())
		}
	}
	rightTime := time.Now().Add(-7 * 24 * time.Hour)
	produce("aged", rightTime)
	var offsets kadm.Offsets
	offsets.AddOffset("aged", 0, 1, -1)
	check(t, admin.CommitAllOffsets(ctx, "idle", offsets))
	p.Await(t, "nothing is deleted for its age")

	for i := range 5 { // runs of retention
		produce("sized", rightTime.Add(time.Duration(2*i)*time.Second))
		produce("sized", rightTime.Add(time.Duration(2*i+1)*time.Second))
		testwait.Until(t, processTime, "a run of retention", func() bool {
			starts, err := admin.ListStartOffsets(ctx, "sized")
			check(t, err)
			o, _ := starts.Lookup("sized", 0)
			return o.Offset > int64(2*i)
		})
	}
	starts, err := admin.ListStartOffsets(ctx, "aged")
	if o, ok := starts.Lookup("aged", 0); err != nil || !ok || o.Offset != 0 {
		t.Errorf("the log begins at %d, %v", o.Offset, err)
	}
	kept, err := admin.FetchOffsets(ctx, "idle")
	if o, ok := kept.Lookup("aged", 0); err != nil || !ok || o.At != 1 {
		t.Errorf("the group's offset: %+v, %v", o, err)
	}
}
