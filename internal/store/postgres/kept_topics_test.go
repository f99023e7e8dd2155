package postgres_test

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// openKeeping opens a Store for which deleted topics can be restored for the time of keep.
func openKeeping(t *testing.T, url string, keep time.Duration) *postgres.Store {
	t.Helper()
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url, Undelete: func() time.Duration { return keep }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func deleteTopic(t *testing.T, s *postgres.Store, id metadata.TopicID) {
	t.Helper()
	errs, err := s.DeleteTopics(t.Context(), []metadata.TopicRef{{ID: id}})
	if err != nil || errs[0] != nil {
		t.Fatal(errs, err)
	}
}

// TestRestoreTopic: a topic that was deleted comes back with its segments, settings and offsets.
// Its epochs are later ones, so that no leader of before counts.
func TestRestoreTopic(t *testing.T) {
	t.Run("hidden", func(t *testing.T) { testRestoreTopic(t, false, 1, 2) })
	t.Run("archived", func(t *testing.T) { testRestoreTopic(t, true, metadata.NoBroker, metadata.EpochGap) })
}

func testRestoreTopic(t *testing.T, archived bool, leader metadata.BrokerID, minEpoch int32) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	hideDeleted(t, url)
	upload(t, s, tp, 0, 10)
	epoch := shardOwner(t, s)
	commit := metadata.OffsetCommit{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp, Offset: 7}}
	_, _, err := s.CommitOffsets(t.Context(), []metadata.ShardCommits{{Shard: 3, Epoch: epoch,
		Commits: []metadata.OffsetCommit{commit}}})
	if err != nil {
		t.Fatal(err)
	}

	deleteTopic(t, s, tp.TopicID)
	if archived {
		if err := s.ArchiveTopics(t.Context(), []metadata.TopicID{tp.TopicID}); err != nil {
			t.Fatal(err)
		}
	}
	doomed, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10)
	if err != nil || len(doomed) > 0 {
		t.Errorf("doomed although the topic can be restored: %v, %v", doomed, err)
	}
	kept, err := s.KeptTopics(t.Context())
	if err != nil || len(kept) != 1 || kept[0].Name != "flights" || kept[0].Groups != 1 || kept[0].Bytes != 110 {
		t.Errorf("%+v, %v", kept, err)
	}
	needed, err := s.NeededTopics(t.Context(), []metadata.TopicID{tp.TopicID, {1}})
	if err != nil || !slices.Equal(needed, []metadata.TopicID{tp.TopicID}) {
		t.Errorf("%v, %v", needed, err)
	}

	wantKafka(t, s.RestoreTopic(t.Context(), "boats", ""), kerr.UnknownTopicOrPartition)
	if err := s.RestoreTopic(t.Context(), "flights", ""); err != nil {
		t.Fatal(err)
	}
	im, err := s.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if p := im.ByName["flights"].Partitions[0]; p.TopicID != tp.TopicID || p.Leader != leader ||
		p.LeaderEpoch < minEpoch || p.PartitionEpoch < minEpoch || len(p.ISR) != 1 {
		t.Errorf("%+v", p)
	}
	offsets, err := s.FetchOffsets(t.Context(), "g", nil)
	if err != nil || len(offsets) != 1 || offsets[0].Offset != 7 {
		t.Errorf("%v, %v", offsets, err)
	}
	wantKafka(t, s.RestoreTopic(t.Context(), "flights", ""), kerr.UnknownTopicOrPartition)
}

// TestDeletedTwice: a client asks two brokers to delete a topic, because the first one has not
// answered yet. The second one finds the topic just before the first has deleted it. It can be
// restored all the same, whatever the second one keeps.
func TestDeletedTwice(t *testing.T) {
	for _, keep := range []time.Duration{time.Hour, 0} {
		url := testpg.URL(t)
		first := openKeeping(t, url, time.Hour)
		second := openKeeping(t, url, keep)
		tp, _ := led(t, first)
		upload(t, first, tp, 0, 10)
		deleteTopic(t, first, tp.TopicID)

		// The first broker's transaction, up to its end.
		conn := connect(t, url)
		exec(t, conn, `CREATE TABLE kept AS SELECT * FROM kept_topic`)
		if err := first.RestoreTopic(t.Context(), "flights", ""); err != nil {
			t.Fatal(err)
		}
		exec(t, conn, `BEGIN`)
		exec(t, conn, `LOCK TABLE kept_topic`)

		ended := make(chan error, 1)
		go func() {
			_, err := second.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "flights"}})
			ended <- err
		}()
		awaitWaiting(t, url, 1)
		exec(t, conn, `INSERT INTO kept_topic SELECT * FROM kept`)
		exec(t, conn, `DELETE FROM topic`)
		exec(t, conn, `COMMIT`)
		if err := <-ended; err != nil {
			t.Error(err)
		}

		if doomed, _, err := first.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(doomed) > 0 {
			t.Errorf("doomed although the topic can be restored: %v, %v", doomed, err)
		}
		if err := first.RestoreTopic(t.Context(), "flights", ""); err != nil {
			t.Error(err)
		}
	}
}

// TestManyTopicsAreDeletedAtOnce: keeping the offsets of all of them takes longer than a statement
// may.
func TestManyTopicsAreDeletedAtOnce(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url+"&statement_timeout=300ms", time.Hour)
	newBroker(1).join(t, s)
	var refs []metadata.TopicRef
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		refs = append(refs, metadata.TopicRef{ID: topic(t, s, name, ids{1})})
	}
	testpg.Exec(t, url, `INSERT INTO grp (group_id, shard) VALUES ('g', 0);
		INSERT INTO grp_offset SELECT group_id, topic_id, 0, 7, 0, '', now() FROM grp, topic;
		CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.1); RETURN NEW; END';
		CREATE TRIGGER slowly BEFORE INSERT ON kept_offset FOR EACH ROW EXECUTE FUNCTION slowly()`)

	if errs, err := s.DeleteTopics(t.Context(), refs); err != nil || errors.Join(errs...) != nil {
		t.Fatal(errs, err)
	}
	if kept, err := s.KeptTopics(t.Context()); err != nil || len(kept) != 5 || kept[0].Groups != 1 {
		t.Errorf("%+v, %v", kept, err)
	}
}

// TestEndOfUndelete: when a deleted topic can no longer be restored, its segments go. Those of a
// topic that exists never do, although Postgres has forgotten that it was restored.
func TestEndOfUndelete(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	upload(t, s, tp, 0, 10)
	deleteTopic(t, s, tp.TopicID)

	conn := connect(t, url)
	exec(t, conn, `CREATE TABLE forgotten AS SELECT * FROM kept_topic`)
	if err := s.RestoreTopic(t.Context(), "flights", ""); err != nil {
		t.Fatal(err)
	}
	exec(t, conn, `INSERT INTO kept_topic SELECT * FROM forgotten`)
	exec(t, conn, `UPDATE kept_topic SET ends_at = clock_timestamp()`)
	exec(t, conn, `INSERT INTO deleted_topic SELECT topic_id FROM topic`)
	for range 2 {
		if doomed, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(doomed) > 0 {
			t.Fatalf("segments of a topic that exists are doomed: %v, %v", doomed, err)
		}
	}

	deleteTopic(t, s, tp.TopicID)
	exec(t, conn, `UPDATE kept_topic SET ends_at = clock_timestamp()`)
	testwait.Until(t, 10*time.Second, "a doomed segment", func() bool {
		doomed, _, err := s.SegmentsToDelete(t.Context(), 0, time.Hour, 10)
		return err == nil && len(doomed) == 1
	})
}

// TestRestoreWithoutALostDisk: brokers lose their disks, or are removed, while a topic is deleted.
// Their replicas must not count when it is back.
func TestRestoreWithoutALostDisk(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	newBroker(1).join(t, s)
	two := newBroker(2).join(t, s)
	id := topic(t, s, "flights", ids{2, 1})
	if err := assignDir(t, s, metadata.TopicPartition{TopicID: id}, 2, two.Dirs[0]); err != nil {
		t.Fatal(err)
	}
	deleteTopic(t, s, id)

	two.Incarnation = uuid.New()
	two.Dirs = []metadata.DirID{uuid.New()}
	testpg.Exec(t, url, `UPDATE broker_lease SET expires_at = '-infinity' WHERE broker_id = 2`)
	two.join(t, s)
	if err := s.RestoreTopic(t.Context(), "flights", ""); err != nil {
		t.Fatal(err)
	}
	if p := snapshot(t, s).ByName["flights"].Partitions[0]; !slices.Equal(p.ISR, ids{1}) || p.Leader != 1 {
		t.Errorf("%+v", p)
	}
}

// TestPostgresForgetsARestore: the brokers remember that the topic exists. Its groups have their
// offsets again, and it can be deleted once more.
func TestPostgresForgetsARestore(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	commit := metadata.OffsetCommit{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp, Offset: 7}}
	_, _, err := s.CommitOffsets(t.Context(), []metadata.ShardCommits{{Shard: 3, Epoch: shardOwner(t, s),
		Commits: []metadata.OffsetCommit{commit}}})
	if err != nil {
		t.Fatal(err)
	}

	deleteTopic(t, s, tp.TopicID)
	testpg.Exec(t, url, `CREATE TABLE topics AS SELECT * FROM kept_topic`)
	testpg.Exec(t, url, `CREATE TABLE offsets AS SELECT * FROM kept_offset`)
	if err := s.RestoreTopic(t.Context(), "flights", ""); err != nil {
		t.Fatal(err)
	}
	memory := snapshot(t, s)
	for _, forget := range []string{`DELETE FROM topic`, `INSERT INTO kept_topic SELECT * FROM topics`,
		`INSERT INTO kept_offset SELECT * FROM offsets`, `UPDATE meta_version SET v = v - 1`,
		`UPDATE history SET server = 'the one before'`} {
		testpg.Exec(t, url, forget)
	}

	if settled, err := s.Testify(t.Context(), metadata.Testimony{By: 1, Memory: memory}); err != nil || !settled {
		t.Fatal(settled, err)
	}
	offsets, err := s.FetchOffsets(t.Context(), "g", nil)
	if err != nil || len(offsets) != 1 || offsets[0].Offset != 7 {
		t.Errorf("%v, %v", offsets, err)
	}
	if kept, err := s.KeptTopics(t.Context()); err != nil || len(kept) > 0 {
		t.Errorf("deleted, and exists: %v, %v", kept, err)
	}
	deleteTopic(t, s, tp.TopicID)
}

// TestPostgresForgetsNewNames: topics were restored under other names, which had been those of
// other topics, and new topics have got theirs. The brokers remember who has which name.
func TestPostgresForgetsNewNames(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := openKeeping(t, pg.URL(), time.Hour)
	newBroker(1).join(t, s)
	names := map[string]metadata.TopicID{}
	for _, name := range []string{"left", "right", "my.orders", "gone"} {
		names[name] = topic(t, s, name, ids{1})
	}

	// The standby has what was there until now.
	pg.Save()
	for _, id := range names {
		deleteTopic(t, s, id)
	}
	for name, as := range map[string]string{"left": "right", "right": "left", "my.orders": "gone"} {
		if err := s.RestoreTopic(t.Context(), name, as); err != nil {
			t.Fatal(err)
		}
	}
	anew := topic(t, s, "my_orders", ids{1})
	memory := snapshot(t, s)
	failOver(t, pg)

	if settled, err := s.Testify(t.Context(), metadata.Testimony{By: 1, Memory: memory}); err != nil || !settled {
		t.Fatal(settled, err)
	}
	want := map[string]metadata.TopicID{"left": names["right"], "right": names["left"], "gone": names["my.orders"],
		"my_orders": anew}
	got := map[string]metadata.TopicID{}
	for name, topic := range snapshot(t, s).ByName {
		got[name] = topic.ID
	}
	if !maps.Equal(got, want) {
		t.Errorf("the topics are %v, want %v", got, want)
	}
}

// TestUndeleteEndsWithoutABucket: nobody sweeps one. The brokers' logs go all the same.
func TestUndeleteEndsWithoutABucket(t *testing.T) {
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	id := topic(t, s, "flights")
	deleteTopic(t, s, id)
	testpg.Exec(t, url, `UPDATE kept_topic SET ends_at = clock_timestamp()`)
	if needed, err := s.NeededTopics(t.Context(), []metadata.TopicID{id}); err != nil || len(needed) > 0 {
		t.Errorf("%v, %v", needed, err)
	}
}

// TestUndeleteIsOff: with a time of 0, nobody can restore a topic, and its segments go at once.
func TestUndeleteIsOff(t *testing.T) {
	t.Parallel()
	s := openKeeping(t, testpg.URL(t), 0)
	tp, _ := led(t, s)
	seg := upload(t, s, tp, 0, 10)
	deleteTopic(t, s, tp.TopicID)

	if kept, err := s.KeptTopics(t.Context()); err != nil || len(kept) > 0 {
		t.Errorf("%+v, %v", kept, err)
	}
	wantKafka(t, s.RestoreTopic(t.Context(), "flights", ""), kerr.UnknownTopicOrPartition)
	if gone := toDelete(t, s, time.Hour); !slices.Equal(segmentIDs(gone...), segmentIDs(seg)) {
		t.Errorf("to be deleted: %+v", gone)
	}
}
