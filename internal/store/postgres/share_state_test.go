package postgres_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/share/sharestate"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A queueRig is a share group in shard 3, with the stores of its coordinator and of its partition's leader.
type queueRig struct {
	*testing.T
	url                 string
	coordinator, leader *postgres.Store
	epoch               int32
	key                 sharestate.Key
}

func newQueueRig(t *testing.T, url string) *queueRig {
	r := &queueRig{T: t, url: url, coordinator: openKeeping(t, url, time.Hour), leader: openURL(t, url)}
	tp, _ := led(t, r.coordinator)
	r.key, r.epoch = sharestate.Key{Group: "queue\xff", TopicPartition: tp}, shardOwner(t, r.coordinator)
	return r
}

func (r *queueRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *queueRig) sql(statements string) { testpg.Exec(r, r.url, statements) }

func (r *queueRig) create() {
	r.must(r.coordinator.CreateShareStates(r.Context(), 3, r.epoch, r.key.Group,
		[]metadata.TopicPartition{r.key.TopicPartition, {Partition: 7}}))
}

func (r *queueRig) reset(offset int64) error {
	return r.coordinator.ResetShareStates(r.Context(), 3, r.epoch, r.key.Group,
		map[metadata.TopicPartition]int64{r.key.TopicPartition: offset})
}

func (r *queueRig) deleteState() error {
	return r.coordinator.DeleteShareStates(r.Context(), 3, r.epoch, r.key.Group, []metadata.TopicID{r.key.TopicID})
}

func (r *queueRig) deleteGroup() error {
	return r.coordinator.DeleteGroups(r.Context(), r.epoch, 3, []string{r.key.Group})
}

// tryClaim claims the row with a log that has these pairs of leader epoch and start offset.
func (r *queueRig) tryClaim(log ...int32) (sharestate.State, error) {
	c := sharestate.Claim{Key: r.key}
	for pair := range slices.Chunk(log, 2) {
		c.LeaderEpoch = pair[0]
		c.Epochs = append(c.Epochs, sharestate.EpochEntry{Epoch: pair[0], StartOffset: int64(pair[1])})
	}
	states, refused, err := r.leader.ClaimShareStates(r.Context(), []sharestate.Claim{c})
	if err != nil {
		return sharestate.State{}, err
	}
	return states[0], refused[0]
}

func (r *queueRig) claim(log ...int32) sharestate.State {
	r.Helper()
	state, err := r.tryClaim(log...)
	r.must(err)
	return state
}

// write sends write number n of a claim.
func (r *queueRig) write(state sharestate.State, n, start int64, ranges ...sharestate.Range) bool {
	state.Sequence += n
	state.Progress = sharestate.Progress{StartOffset: start, Ranges: ranges}
	written, err := r.leader.WriteShareStates(r.Context(), []sharestate.State{state})
	r.must(err)
	return written[r.key]
}

func (r *queueRig) consume(start int64, ranges ...sharestate.Range) {
	r.create()
	if !r.write(r.claim(0, 0), 1, start, ranges...) {
		r.Fatal("the write is fenced")
	}
}

const noShareState = -2

func (r *queueRig) want(start int64, ranges ...sharestate.Range) sharestate.State {
	r.Helper()
	states, err := r.leader.ShareStates(r.Context(), r.key.Group)
	r.must(err)
	got := append(states, sharestate.State{Progress: sharestate.Progress{StartOffset: noShareState}})[0]
	if len(states) > 1 || got.StartOffset != start || !slices.Equal(got.Ranges, ranges) {
		r.Fatalf("the group has %+v, want start offset %d and %+v", states, start, ranges)
	}
	return got
}

func archiving(first, last int64) sharestate.Range {
	return sharestate.Range{First: first, Last: last, State: sharestate.Archiving, Cause: sharestate.Rejected}
}

func TestShareWritesAreFenced(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.create()
	state := r.claim(0, 0)
	if !state.ResetAt.IsZero() || !r.write(state, 2, 20) || r.write(state, 1, 10) || !r.write(state, 2, 20) {
		t.Fatal("a late write counts, or a repeated one does not")
	}
	r.create()
	r.want(20)

	for name, change := range map[string]func() error{
		"a reset": func() error { return r.reset(5) }, "a deletion": r.deleteState, "the group's end": r.deleteGroup,
	} {
		state, before := r.claim(0, 0), snapshot(t, r.leader).Version
		r.must(change())
		if r.write(state, 1, 30) || snapshot(t, r.leader).Version == before {
			t.Errorf("%s does not fence the leader, or does not notify it", name)
		}
		if r.create(); r.write(state, 1, 30) {
			t.Errorf("after %s, a new row takes the old one's writes", name)
		}
	}

	state = r.claim(0, 0)
	if r.claim(0, 0); r.write(state, 1000, 30) {
		t.Error("a claim in the same leader epoch does not fence")
	}
	r.sql(`UPDATE partition SET leader_epoch = 1`)
	if _, err := r.tryClaim(0, 0); !errors.Is(err, sharestate.ErrFenced) {
		t.Errorf("the claim of a former leader: %v", err)
	}
	wantKafka(t, r.reset(-5), kerr.InvalidRequest)

	r.sql(`UPDATE share_partition SET ranges = '\x09'`)
	if _, err := r.tryClaim(1, 0); err == nil {
		t.Error("a damaged row is claimed")
	}
	r.must(r.reset(0))
	r.claim(1, 0)
	r.epoch--
	wantKafka(t, r.reset(0), kerr.NotCoordinator)
}

func TestShareOffsetsDoNotSkipDeadLetters(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.consume(3, archiving(5, 6))
	for i, err := range []error{r.reset(6), r.reset(9), r.reset(sharestate.Uninitialized), r.deleteState(),
		r.deleteGroup()} {
		if e, ok := errors.AsType[*kerr.Error](err); !ok || !strings.Contains(e.Description, "dead letters") {
			t.Errorf("change %d: %v", i, err)
		}
	}
	r.want(3, archiving(5, 6))
	r.must(r.reset(5))
	r.want(5)
}

func TestShareStateIsCutToTheLog(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.create()
	r.sql(`UPDATE partition SET leader_epoch = 2`)
	r.write(r.claim(0, 0, 2, 50), 1, 10, archiving(20, 99))
	r.sql(`UPDATE partition SET leader_epoch = 4`)
	r.claim(0, 0, 1, 30, 3, 120, 4, 200)
	r.want(10, archiving(20, 29))

	r.must(r.reset(20))
	r.must(r.reset(250))
	r.sql(`UPDATE partition SET leader_epoch = 6`)
	state := r.claim(4, 200, 5, 210, 6, 300)
	r.want(210)

	back, err := r.coordinator.SetBackOffsets(t.Context())
	if want := []postgres.SetBack{{Group: r.key.Group, Topic: "flights", From: 210}}; !reflect.DeepEqual(back, want) {
		t.Errorf("set back: %+v, %v", back, err)
	}
	r.write(state, 1, 220)
	r.want(0)
}

func TestShareStateStaysWithADeletedTopic(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.consume(5, archiving(5, 6))
	for leader, want := range map[metadata.BrokerID]int{1: 1, 2: 0} {
		if states, err := r.leader.ArchivingShareStates(t.Context(), leader); err != nil || len(states) != want {
			t.Errorf("broker %d finds %+v, %v", leader, states, err)
		}
	}
	purge := func() { r.must(errorOf(r.coordinator.NeededTopics(t.Context(), nil))) }

	deleteTopic(t, r.coordinator, r.key.TopicID)
	purge()
	r.want(noShareState)
	if _, err := r.tryClaim(0, 0); !errors.Is(err, sharestate.ErrNotFound) {
		t.Errorf("a claim in a deleted topic: %v", err)
	}
	if kept, err := r.coordinator.KeptTopics(t.Context()); err != nil || kept[0].Groups != 1 {
		t.Errorf("deleted topics: %+v, %v", kept, err)
	}
	r.must(r.coordinator.RestoreTopicIf(t.Context(), "flights", "", func(_ metadata.TopicID, groups []string) error {
		if len(groups) != 1 {
			return fmt.Errorf("permissions are checked for the groups %q", groups)
		}
		return nil
	}))
	r.want(5, archiving(5, 6))

	deleteTopic(t, r.coordinator, r.key.TopicID)
	r.sql(`UPDATE kept_topic SET ends_at = now()`)
	if purge(); testpg.Count(t, r.url, `SELECT count(*) FROM share_partition`) > 0 {
		t.Error("the state outlives its topic")
	}
}

func TestShareStateIsCreatedInATopicThatCanBeRestored(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	deleteTopic(t, r.coordinator, r.key.TopicID)
	r.create()
	r.want(noShareState)
	r.must(r.coordinator.RestoreTopicIf(t.Context(), "flights", "",
		func(metadata.TopicID, []string) error { return nil }))
	r.want(sharestate.Uninitialized)
	r.claim(snapshot(t, r.leader).Partition(r.key.TopicPartition).LeaderEpoch, 0)
}

// TestShareRowsAreLockedInKeyOrder: who waits for the first row holds no other, so nobody deadlocks.
func TestShareRowsAreLockedInKeyOrder(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.key.TopicID = topic(t, r.coordinator, "two", ids{1}, ids{1})
	var states []sharestate.State
	for name, change := range map[string]func() error{
		"write": func() error { return errorOf(r.leader.WriteShareStates(t.Context(), states)) },
		"reset": func() error {
			return r.coordinator.ResetShareStates(t.Context(), 3, r.epoch, r.key.Group,
				map[metadata.TopicPartition]int64{states[0].TopicPartition: 0, states[1].TopicPartition: 0})
		},
		"delete": r.deleteState, "delete the group": r.deleteGroup,
	} {
		states = nil
		for _, r.key.Partition = range []int32{1, 0} {
			r.create()
			states = append(states, r.claim(0, 0))
		}
		other := connect(t, r.url)
		exec(t, other, `BEGIN`)
		exec(t, other, `SELECT FROM share_partition WHERE partition = 0 FOR UPDATE`)
		done := make(chan error, 1)
		go func() { done <- change() }()
		awaitWaiting(t, r.url, 1)
		if _, err := other.Exec(t.Context(), `SELECT FROM share_partition FOR UPDATE NOWAIT`); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		exec(t, other, `ROLLBACK`)
		r.must(<-done)
	}
}

func TestShareWritesAreHOT(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.consume(5)
	session := testpg.Connect(t, r.url)
	session.Exec(t, `BEGIN`)
	session.Exec(t, `UPDATE share_partition SET leader_epoch = 9, sequence = 9, start_offset = 9, ranges = 'x',
		archiving = true`)
	if testpg.Value[int](t, session, `SELECT pg_stat_get_xact_tuples_hot_updated('share_partition'::regclass)`) != 1 {
		t.Error("an index covers a column that leaders change")
	}
}

// forget undoes what lost does to share groups, as a standby would that lacks it.
func (r *queueRig) forget(lost func()) (memory *metadata.Image) {
	var save, undo string
	for _, table := range []string{"grp", "share_partition", "share_deletion", "meta_version"} {
		save += fmt.Sprintf(`CREATE TABLE old_%[1]s AS TABLE %[1]s;`, table)
		undo += fmt.Sprintf(`DELETE FROM %[1]s; INSERT INTO %[1]s TABLE old_%[1]s;`, table)
	}
	r.sql(save)
	lost()
	memory = snapshot(r.T, r.leader)
	r.sql(undo + `UPDATE history SET server = 'the one before'`)
	return memory
}

// report has a store report as a broker. Broker 1 is the only one that is awaited.
func (r *queueRig) report(s *postgres.Store, by metadata.BrokerID, memory *metadata.Image) {
	r.must(errorOf(s.Testify(r.Context(), metadata.Testimony{By: by, Memory: memory})))
}

func TestPostgresForgetsShareState(t *testing.T) {
	t.Parallel()
	type step = func(*queueRig)
	nothing, consume := func(*queueRig) {}, func(r *queueRig) { r.consume(10) }
	stories := map[string]struct {
		kept, lost step
		want       int64
	}{
		"the group":          {nothing, consume, 10},
		"an acknowledgement": {consume, func(r *queueRig) { r.consume(20) }, 20},
		"a reset":            {consume, func(r *queueRig) { r.must(r.reset(3)) }, 3},
		"deleted offsets":    {consume, func(r *queueRig) { r.must(r.deleteState()) }, noShareState},
		"a deleted group":    {consume, func(r *queueRig) { r.must(r.deleteGroup()) }, noShareState},
		"a recreated group":  {consume, func(r *queueRig) { r.must(r.deleteGroup()); r.consume(4) }, 4},
		"nothing":            {func(r *queueRig) { consume(r); r.must(r.deleteGroup()) }, nothing, noShareState},
	}
	for _, leaderFirst := range []bool{true, false} {
		r := newQueueRig(t, testpg.URL(t))
		for name, story := range stories {
			r.key.Group = name
			story.kept(r)
		}
		memory := r.forget(func() {
			for name, story := range stories {
				r.key.Group = name
				story.lost(r)
			}
		})
		if errorOf(r.leader.WriteShareStates(t.Context(), nil)) == nil ||
			errorOf2(r.leader.ClaimShareStates(t.Context(), nil)) == nil {
			t.Error("a database that may lack commits takes writes or claims")
		}

		first, second := r.coordinator, r.leader
		if leaderFirst {
			first, second = second, first
		}
		r.report(first, 2, memory)
		r.report(second, 1, memory)
		for name, story := range stories {
			r.key.Group = name
			r.want(story.want)
		}
		wantGroups(t, r.url, len(stories)-2)
	}
}

func errorOf2[A, B any](_ A, _ B, err error) error { return err }

func TestAShareLeaderReportsLate(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	memory := r.forget(func() { r.consume(10) })
	r.report(r.coordinator, 1, memory)
	if r.want(sharestate.Uninitialized).ResetAt.IsZero() {
		t.Error("the next leader would choose a later offset for latest")
	}
	r.report(r.leader, 2, memory)
	r.want(10)
}

func TestShareStateSurvivesAFailover(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	r := newQueueRig(t, pg.URL())
	pg.Save()
	r.consume(10, archiving(12, 13))
	memory := snapshot(t, r.leader)
	failOver(t, pg)
	r.report(r.leader, 1, memory)
	r.claim(0, 0, snapshot(t, r.leader).Partition(r.key.TopicPartition).LeaderEpoch, 20)
	r.want(10, archiving(12, 13))
}

func TestOffsetResetAppliesOncePerTopic(t *testing.T) {
	t.Parallel()
	r := newQueueRig(t, testpg.URL(t))
	r.key.TopicID = topic(t, r.coordinator, "two", ids{1}, ids{1})
	r.consume(5)
	r.key.Partition = 1
	r.create()
	if state := r.claim(0, 0); state.StartOffset != sharestate.Uninitialized || state.ResetAt.IsZero() {
		t.Errorf("a partition that is not new, and is fetched later: %+v", state)
	}

	r.sql(`DELETE FROM share_partition WHERE partition = 1; UPDATE share_partition SET initial_partitions = NULL`)
	if r.create(); r.claim(0, 0).StartOffset != 0 {
		t.Error("a group of an earlier release skips the records of an added partition")
	}
}
