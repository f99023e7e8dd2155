package postgres_test

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestAManifestThatTakesLong: reading millions of segments takes longer than a broker's statement
// may. A restore reads them all the same.
func TestAManifestThatTakesLong(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url+"&statement_timeout=300ms")
	tp, _ := led(t, s)
	for i := range int64(5) {
		upload(t, s, tp, i, i+1)
	}
	testpg.Exec(t, url, `ALTER TABLE remote_segment RENAME TO many;
		CREATE VIEW remote_segment AS SELECT *, pg_sleep(0.1)::text AS slept FROM many`)

	n := 0
	err := s.EachSegment(t.Context(), func(_, _ uuid.UUID, _ metadata.SegmentState) { n++ })
	if err != nil || n != 5 {
		t.Errorf("%d segments, %v", n, err)
	}
}

// TestManyOffsetsAreSetBack: nearly every group had read more than the bucket has. Setting all of
// them back takes longer than a broker's statement may.
func TestManyOffsetsAreSetBack(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url+"&statement_timeout=300ms")
	tp, _ := led(t, s)
	upload(t, s, tp, 0, 10)
	testpg.Exec(t, url, `INSERT INTO grp (group_id, shard) SELECT i::text::bytea, 0 FROM generate_series(1, 5) i;
		INSERT INTO grp_offset SELECT group_id, topic_id, 0, 12, 0, '', now() FROM grp, topic;
		CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1); RETURN NEW; END';
		CREATE TRIGGER slowly BEFORE UPDATE ON grp_offset FOR EACH ROW EXECUTE FUNCTION slowly()`)

	back, err := s.SetBackOffsets(t.Context())
	if err != nil || len(back) != 5 || back[0].From != 12 || back[0].To != 10 {
		t.Errorf("%+v, %v", back, err)
	}
}

// TestAnOpenTransactionIsLostWithAllDisks: its records were on the disks alone. The producer is
// back and commits it after the restore: the group reads again what it had processed for nothing.
func TestAnOpenTransactionIsLostWithAllDisks(t *testing.T) {
	t.Parallel()
	s := newTxnScene(t)
	s.save(nil)
	if err := s.commit(s.row.Producer, 42); err != nil {
		t.Fatal(err)
	}
	if err := s.store.GiveUpDisks(t.Context()); err != nil {
		t.Fatal(err)
	}

	s.epoch = snapshot(t, s.store).GroupShards[3].Epoch
	s.save(&metadata.OffsetVerdict{Producer: s.row.Producer, Commit: true})
	if got := s.visible(); got != -1 {
		t.Errorf("the group goes on from %d", got)
	}
}

// TestAFoundTopicIsRemembered: a restore has found a topic in the bucket that the backup does not
// know. It has placed the topic anew, and a broker that has its disk remembers it: that counts.
func TestAFoundTopicIsRemembered(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url)
	cluster, err := s.ClusterID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id := metadata.BrokerID(1); id <= 3; id++ {
		newBroker(id).join(t, s)
	}
	id := topic(t, s, "orders", ids{3, 2})
	memory := snapshot(t, s)
	testpg.Exec(t, url, `DELETE FROM topic; UPDATE meta_version SET v = v - 1; UPDATE history SET server = 'restored'`)

	if made, err := s.AdoptPartitions(t.Context(), cluster, id, "orders", 1); err != nil || !made {
		t.Fatal(made, err)
	}
	for by := metadata.BrokerID(1); by <= 3; by++ {
		if _, err := s.Testify(t.Context(), metadata.Testimony{By: by, Memory: memory}); err != nil {
			t.Fatal(err)
		}
	}
	found := snapshot(t, s).Topics[id]
	if p := found.Partitions[0]; !slices.Equal(p.Replicas, ids{3, 2}) || p.Leader != 3 || len(p.ISR) != 2 ||
		p.Recovery != metadata.Recovered || len(found.Configs) != 0 {
		t.Errorf("%+v, %v", p, found.Configs)
	}
}
