package postgres_test

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// Clients choose these bytes.
const awkward = "g\x00\xff'; DROP TABLE grp; --"

func shardOwner(t *testing.T, s *postgres.Store) (epoch int32) {
	t.Helper()
	pass(t, s, acquire(t, s, 1, time.Minute))
	return snapshot(t, s).GroupShards[3].Epoch
}

// TestGroups: the state of a group is loaded as it was saved, whatever bytes clients have chosen,
// while it goes from one protocol to the other and back.
func TestGroups(t *testing.T) {
	s := open(t)
	led(t, s)
	epoch := shardOwner(t, s)
	instance := "i\x00\xfe"
	g := metadata.GroupState{
		GroupID: awkward, Shard: 3, Generation: 7, ProtocolType: "consumer", Protocol: "range", Leader: "m\xff",
		Members: []metadata.GroupMember{
			{MemberID: "m\xff", InstanceID: &instance, ClientID: "c\x00", ClientHost: "/127.0.0.1",
				SessionTimeout: 45 * time.Second, RebalanceTimeout: time.Minute, Metadata: []byte{0, 1, 255},
				Assignment: []byte{9}},
			{MemberID: "n", Metadata: []byte{1}, Assignment: []byte{2}},
		},
		StateSince: time.UnixMilli(1_700_000_000_123).UTC(),
	}
	saveAndLoad := func() metadata.GroupState {
		t.Helper()
		if err := s.SaveGroup(t.Context(), epoch, g); err != nil {
			t.Fatal(err)
		}
		got, err := s.LoadShard(t.Context(), 3, epoch)
		if err != nil || len(got) != 1 {
			t.Fatal(got, err)
		}
		got[0].StateSince = got[0].StateSince.UTC()
		return got[0]
	}

	// What was saved last counts.
	saveAndLoad()
	g.Generation = 8
	if got := saveAndLoad(); !reflect.DeepEqual(got, g) {
		t.Errorf("got  %+v\nwant %+v", got, g)
	}

	g.Members = nil
	g.Consumer = awkwardConsumerGroup()
	if got := saveAndLoad(); !reflect.DeepEqual(got.Consumer, g.Consumer) {
		t.Errorf("got  %+v\nwant %+v", got.Consumer, g.Consumer)
	}

	// A broker of the version before makes it a classic group, and leaves the rest in its column.
	g.Members = []metadata.GroupMember{{MemberID: "classic"}}
	if got := saveAndLoad(); got.Consumer != nil || len(got.Members) != 1 {
		t.Errorf("%+v", got)
	}
	g.Members = nil
	g.Consumer = nil
	if got := saveAndLoad(); got.Consumer != nil {
		t.Errorf("%+v", got)
	}

	if other, err := s.LoadShard(t.Context(), 4, epoch); err != nil || len(other) != 0 {
		t.Error(other, err)
	}
	if err := s.DeleteGroups(t.Context(), epoch, 3, []string{awkward, "absent"}); err != nil {
		t.Fatal(err)
	}
	if got, err := s.LoadShard(t.Context(), 3, epoch); err != nil || len(got) != 0 {
		t.Error(got, err)
	}
}

// awkwardConsumerGroup returns a group with one member, which has all that a member can have but
// classic protocols.
func awkwardConsumerGroup() *metadata.ConsumerGroup {
	topic := uuid.New()
	instance := "i\x00\xfe"
	partition := func(p int32) metadata.TopicPartition { return metadata.TopicPartition{TopicID: topic, Partition: p} }
	return &metadata.ConsumerGroup{
		AssignmentEpoch: 6,
		Topics:          map[metadata.TopicID]int32{topic: 9},
		Members: []metadata.ConsumerMember{{
			MemberID: "m\xff", InstanceID: &instance, RackID: &instance, ClientID: "c\x00", ClientHost: "/127.0.0.1",
			RebalanceTimeout: time.Minute, Topics: []string{"a\xff"}, Regex: "\xfe", Assignor: "range",
			Epoch: -2, PreviousEpoch: 5, State: 1,
			Assigned: map[metadata.TopicPartition]int32{partition(1): 4},
			Revoking: map[metadata.TopicPartition]int32{partition(2): 3},
			Target:   []metadata.TopicPartition{partition(7)},
		}},
	}
}

// commitOffsets commits offsets of one shard.
func commitOffsets(ctx context.Context, s *postgres.Store, shard, epoch int32, commits []metadata.OffsetCommit) error {
	refused, _, err := s.CommitOffsets(ctx, []metadata.ShardCommits{{Shard: shard, Epoch: epoch, Commits: commits}})
	if err != nil {
		return err
	}
	return refused[0]
}

// Many members fetch offsets at the same time: that is one statement each, without BEGIN and
// COMMIT.
func TestFetchOffsetsIsOneStatement(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	if _, err := s.FetchOffsets(t.Context(), "g", nil); err != nil {
		t.Fatal(err)
	}
	var n int
	if err := connect(t, url).QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> pg_backend_pid() AND query LIKE '%FROM grp_offset%'`).Scan(&n); err != nil {
		t.Fatal(err)
	}
	if n != 1 {
		t.Errorf("%d connections whose last statement was the SELECT", n)
	}
}

func TestOffsets(t *testing.T) {
	s := open(t)
	tp, _ := led(t, s)
	epoch := shardOwner(t, s)
	gone := metadata.TopicPartition{TopicID: uuid.New()}
	commit := func(group string, tp metadata.TopicPartition, offset int64, text string) metadata.OffsetCommit {
		return metadata.OffsetCommit{GroupID: group, Offset: metadata.Offset{TopicPartition: tp, Offset: offset,
			LeaderEpoch: -1, Metadata: text}}
	}

	// One call commits for several groups, twice for one key, and for a topic that is gone.
	before := snapshot(t, s).Version
	err := commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{
		commit(awkward, tp, 5, "first"), commit("b", tp, 1, ""), commit(awkward, gone, 4, ""),
		commit(awkward, tp, 6, "l\x00st"),
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.FetchOffsets(t.Context(), awkward, nil)
	if err != nil || len(got) != 1 || got[0].Offset != 6 || got[0].Metadata != "l\x00st" || got[0].LeaderEpoch != -1 ||
		got[0].CommittedAt.IsZero() {
		t.Fatal(got, err)
	}

	if err := commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{commit(awkward, tp, 2, "")}); err != nil {
		t.Fatal(err)
	}
	got, err = s.FetchOffsets(t.Context(), awkward, []metadata.TopicPartition{tp, gone,
		{TopicID: tp.TopicID, Partition: 1}})
	if err != nil || len(got) != 1 || got[0].Offset != 2 {
		t.Error("a later commit wins, also with a lower offset", got, err)
	}

	if groups, err := s.LoadShard(t.Context(), 3, epoch); err != nil || len(groups) != 2 || groups[0].Generation != 0 {
		t.Error("the groups exist now", groups, err)
	}

	// Whoever deletes an offset for its age must not delete one that was committed since.
	stale := got[0]
	stale.CommittedAt = stale.CommittedAt.Add(-time.Microsecond)
	for _, x := range []struct {
		what   string
		offset metadata.Offset
		left   int
	}{
		{"one that was committed again since", stale, 1},
		{"one as it was seen", got[0], 0},
	} {
		if err := s.DeleteOffsets(t.Context(), 3, epoch, awkward,
			[]metadata.Offset{x.offset, {TopicPartition: gone}}); err != nil {
			t.Fatal(err)
		}
		if left, err := s.FetchOffsets(t.Context(), awkward, nil); err != nil || len(left) != x.left {
			t.Errorf("deleting %s: %v, %v", x.what, left, err)
		}
	}

	long := commit(awkward, tp, 7, "")
	long.Retention = time.Hour
	if err := commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{long}); err != nil {
		t.Fatal(err)
	}
	if got, err := s.FetchOffsets(t.Context(), awkward, nil); err != nil ||
		got[0].ExpireAt.Sub(got[0].CommittedAt).Round(time.Minute) != time.Hour {
		t.Error("an offset with a retention of its own", got, err)
	}

	if v := snapshot(t, s).Version; v != before {
		t.Error("offsets are no metadata change")
	}
	if _, err := s.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "flights"}}); err != nil {
		t.Fatal(err)
	}
	if got, err := s.FetchOffsets(t.Context(), awkward, nil); err != nil || len(got) != 0 {
		t.Error("offsets go with their topic", got, err)
	}
}

// The first commit of a partition was given up by its client while Postgres still made it durable.
// What is committed after it counts.
func TestOffsetsAfterACommitOfUnknownOutcome(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	epoch := shardOwner(t, s)
	commit := func(partition int32, offset int64) error {
		o := metadata.Offset{TopicPartition: metadata.TopicPartition{TopicID: tp.TopicID, Partition: partition},
			Offset: offset}
		return commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{{GroupID: "g", Offset: o}})
	}
	if err := commit(0, 10); err != nil {
		t.Fatal(err)
	}

	// The first commit of partition 1 is not through yet when the next one comes.
	first := connect(t, url)
	exec(t, first, `BEGIN`)
	exec(t, first, `INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, 1, off, leader_epoch, metadata, committed_at FROM grp_offset`)
	done := make(chan error, 1)
	go func() { done <- commit(1, 20) }()
	awaitWaiting(t, url, 1)
	exec(t, first, `COMMIT`)
	if err := <-done; err != nil {
		t.Fatal(err)
	}

	got, err := s.FetchOffsets(t.Context(), "g", []metadata.TopicPartition{{TopicID: tp.TopicID, Partition: 1}})
	if err != nil || len(got) != 1 {
		t.Fatal(got, err)
	}
	if got[0].Offset != 20 {
		t.Errorf("offset %d", got[0].Offset)
	}
}

// Commits of several shards do not wait together for a topic that is being changed: whoever makes
// them tries each shard by itself.
func TestCommitsForABusyTopic(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	epoch := shardOwner(t, s)
	shards := []metadata.ShardCommits{{Shard: 3, Epoch: epoch}, {Shard: 4, Epoch: snapshot(t, s).GroupShards[4].Epoch}}
	shards[0].Commits = []metadata.OffsetCommit{{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp, Offset: 1}}}
	shards[1].Commits = []metadata.OffsetCommit{{GroupID: "h",
		Offset: metadata.Offset{TopicPartition: metadata.TopicPartition{TopicID: uuid.New()}}}}
	conn := connect(t, url)
	exec(t, conn, `BEGIN`)
	exec(t, conn, `SELECT * FROM topic FOR UPDATE`)
	var away *postgres.UnavailableError
	if _, _, err := s.CommitOffsets(t.Context(), shards); err == nil || errors.As(err, &away) {
		t.Errorf("commits of two shards: %v", err)
	}
	if refused, _, err := s.CommitOffsets(t.Context(), shards[1:]); err != nil || refused[0] != nil {
		t.Errorf("the shard that has nothing to do with the topic: %v, %v", refused, err)
	}
	exec(t, conn, `ROLLBACK`)
	if refused, _, err := s.CommitOffsets(t.Context(), shards); err != nil || refused[0] != nil || refused[1] != nil {
		t.Errorf("both, when the topic is free: %v, %v", refused, err)
	}
}

// A coordinator that lost its shard writes nothing and loads nothing.
func TestShardFence(t *testing.T) {
	s := open(t)
	tp, b := led(t, s)
	stale := shardOwner(t, s)
	if err := s.Unregister(t.Context(), 1, b.epoch); err != nil { // takes the shards away
		t.Fatal(err)
	}
	_, err := s.LoadShard(t.Context(), 3, stale)
	wantKafka(t, err, kerr.NotCoordinator)
	wantKafka(t, s.SaveGroup(t.Context(), stale, metadata.GroupState{GroupID: "g", Shard: 3}), kerr.NotCoordinator)
	wantKafka(t, s.DeleteGroups(t.Context(), stale, 3, []string{"g"}), kerr.NotCoordinator)
	c := metadata.OffsetCommit{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp, Offset: 1}}
	wantKafka(t, commitOffsets(t.Context(), s, 3, stale, []metadata.OffsetCommit{c}), kerr.NotCoordinator)
	wantKafka(t, s.DeleteOffsets(t.Context(), 3, stale, "g", nil), kerr.NotCoordinator)
	if got, err := s.FetchOffsets(t.Context(), "g", nil); err != nil || len(got) != 0 {
		t.Error(got, err)
	}
}
