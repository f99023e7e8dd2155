package postgres_test

import (
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A deletedRig has the topic flights, of which group g has read 7 records.
type deletedRig struct {
	*postgres.Store
	t   *testing.T
	url string
	id  metadata.TopicID

	epoch int32 // of the coordinator of g
}

// hideDeleted makes the registered brokers such that can hide deleted topics.
func hideDeleted(t *testing.T, url string) {
	t.Helper()
	testpg.Exec(t, url, `UPDATE broker SET endpoints_epoch = epoch,
		endpoints = '[{"listener": "PLAINTEXT", "host": "localhost", "port": 9092}]'`)
}

func startDeletedRig(t *testing.T) deletedRig {
	t.Helper()
	url := testpg.URL(t)
	s := openKeeping(t, url, time.Hour)
	tp, _ := led(t, s)
	hideDeleted(t, url)
	upload(t, s, tp, 0, 10)
	r := deletedRig{s, t, url, tp.TopicID, shardOwner(t, s)}
	r.commit(7)
	return r
}

// commit sends an offset of g, whatever the topic is called by now.
func (r deletedRig) commit(offset int64) (stored bool) {
	r.t.Helper()
	commit := metadata.OffsetCommit{GroupID: "g",
		Offset: metadata.Offset{TopicPartition: metadata.TopicPartition{TopicID: r.id}, Offset: offset}}
	_, gone, err := r.CommitOffsets(r.t.Context(), []metadata.ShardCommits{{Shard: 3, Epoch: r.epoch,
		Commits: []metadata.OffsetCommit{commit}}})
	r.must(err)
	return !gone[r.id]
}

func (r deletedRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r deletedRig) ask() {
	r.t.Helper()
	_, _, err := r.AskErasure(r.t.Context(), postgres.ErasureRequest{Topic: r.id, Keys: [][]byte{{1}}})
	r.must(err)
}

func (r deletedRig) endErasure() {
	r.t.Helper()
	testpg.Exec(r.t, r.url, `UPDATE erasure SET done_at = now()`)
	r.must(r.PutAwayErased(r.t.Context()))
}

// wantDeleted fails the test unless flights is among the deleted topics, exists only as hidden
// says, and shows no offsets to its group.
func (r deletedRig) wantDeleted(hidden bool) {
	r.t.Helper()
	if got := snapshot(r.t, r.Store).Topics[r.id]; (got != nil) != hidden || hidden && !metadata.IsHidden(got.Name) {
		r.t.Fatalf("the topic is %+v", got)
	}
	if kept, err := r.KeptTopics(r.t.Context()); err != nil || len(kept) != 1 || kept[0].Name != "flights" {
		r.t.Fatalf("deleted: %+v, %v", kept, err)
	}
	if offsets, err := r.FetchOffsets(r.t.Context(), "g", nil); err != nil || len(offsets) > 0 {
		r.t.Fatalf("offsets: %v, %v", offsets, err)
	}
}

// wantBack fails the test unless flights exists with its offsets, in later epochs than those of
// the hidden topic.
func (r deletedRig) wantBack() {
	r.t.Helper()
	r.must(r.PutAwayErased(r.t.Context()))
	got := snapshot(r.t, r.Store).ByName["flights"]
	if got == nil || got.Partitions[0].LeaderEpoch < 2 {
		r.t.Fatalf("the topic is %+v", got)
	}
	if offsets, err := r.FetchOffsets(r.t.Context(), "g", nil); err != nil || len(offsets) != 1 ||
		offsets[0].Offset != 7 {
		r.t.Errorf("offsets: %v, %v", offsets, err)
	}
}

// forget has Postgres lose what change does, and a broker remember it.
func (r deletedRig) forget(change func()) {
	r.t.Helper()
	tables := []string{"topic", "partition", "grp_offset", "kept_topic", "kept_offset"}
	for _, table := range tables {
		testpg.Exec(r.t, r.url, `CREATE TABLE old_`+table+` AS SELECT * FROM `+table)
	}
	change()
	memory := snapshot(r.t, r.Store)

	testpg.Exec(r.t, r.url, `DELETE FROM topic; DELETE FROM kept_topic`)
	for _, table := range tables {
		testpg.Exec(r.t, r.url, `INSERT INTO `+table+` SELECT * FROM old_`+table)
	}
	testpg.Exec(r.t, r.url, `UPDATE meta_version SET v = v - 1; UPDATE history SET server = 'the one before'`)
	if settled, err := r.Testify(r.t.Context(), metadata.Testimony{By: 1, Memory: memory}); err != nil || !settled {
		r.t.Fatal(settled, err)
	}
}

// TestADeletedTopicOutlastsItsErasure: whatever happens while keys are erased in a deleted topic,
// it comes back under its name, with the offsets of its group.
func TestADeletedTopicOutlastsItsErasure(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	begin := func(r deletedRig) {
		deleteTopic(r.t, r.Store, r.id)
		r.ask()
	}
	archive := func(r deletedRig) {
		errs, err := r.DeleteTopics(r.t.Context(), []metadata.TopicRef{{Name: metadata.HiddenName(r.id)}})
		r.must(err)
		r.must(errs[0])
	}
	restore := func(r deletedRig) { r.must(r.RestoreTopic(r.t.Context(), "flights", "")) }
	finish := func(r deletedRig) {
		r.must(r.PutAwayErased(r.t.Context()))
		r.wantDeleted(true)
		r.endErasure()
		r.wantDeleted(true)
		restore(r)
	}

	for name, story := range map[string]func(deletedRig){
		"it is restored": func(r deletedRig) {
			begin(r)
			restore(r)
			if open, err := r.OpenErasures(r.t.Context(), 1); err != nil || len(open) != 1 {
				r.t.Errorf("the erasure does not go on: %v, %v", open, err)
			}
		},
		"the hidden topic is deleted, and the command is repeated": func(r deletedRig) {
			begin(r)
			archive(r)
			r.wantDeleted(false)
			r.ask()
			r.ask()
			finish(r)
		},
		"Postgres forgets the hiding": func(r deletedRig) {
			deleteTopic(r.t, r.Store, r.id)
			archive(r)
			r.forget(r.ask)
			finish(r)
		},
		"Postgres forgets the deletion, too": func(r deletedRig) {
			r.forget(func() { begin(r) })
			finish(r)
		},
		"Postgres forgets the restore": func(r deletedRig) {
			begin(r)
			r.forget(func() { restore(r) })
		},
		"a coordinator with an old image commits, and Postgres forgets the restore": func(r deletedRig) {
			begin(r)
			if r.commit(9) {
				r.t.Error("a deleted topic has taken an offset")
			}
			r.forget(func() { restore(r) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := startDeletedRig(t)
			story(r)
			r.wantBack()
		})
	}
}

// TestUndeleteEndsDuringAnErasure: the topic goes for good when the erasure has ended.
func TestUndeleteEndsDuringAnErasure(t *testing.T) {
	r := startDeletedRig(t)
	deleteTopic(t, r.Store, r.id)
	r.ask()
	testpg.Exec(t, r.url, `UPDATE kept_topic SET ends_at = now() - interval '1 minute'`)
	if doomed, _, err := r.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(doomed) > 0 {
		t.Errorf("doomed during the erasure: %v, %v", doomed, err)
	}

	r.endErasure()
	if doomed, _, err := r.SegmentsToDelete(t.Context(), 0, time.Hour, 10); err != nil || len(doomed) != 1 {
		t.Errorf("doomed afterwards: %v, %v", doomed, err)
	}
}
