package postgres_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/losses"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A lossRig has a partition that broker 1 leads.
type lossRig struct {
	*postgres.Store
	t   *testing.T
	sql *testpg.Session
	tp  metadata.TopicPartition
}

func newLossRig(t *testing.T) lossRig {
	url := testpg.URL(t)
	r := lossRig{Store: openURL(t, url), t: t, sql: testpg.Connect(t, url)}
	r.tp, _ = led(t, r.Store)
	return r
}

func (r lossRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// elect puts all partitions into the state after an unclean election.
func (r lossRig) elect() {
	r.sql.Exec(r.t, `UPDATE partition SET recovery = 1, leader_epoch = leader_epoch + 1`)
}

func (r lossRig) rebuild(end int64) {
	r.t.Helper()
	p := snapshot(r.t, r.Store).Partition(r.tp)
	r.must(r.SetRecoveredAt(r.t.Context(), r.tp, p.Leader, p.LeaderEpoch, end))
}

func (r lossRig) want(want string) []losses.Loss {
	r.t.Helper()
	list, err := r.Losses(r.t.Context())
	r.must(err)
	var got []string
	for _, l := range list {
		got = append(got, fmt.Sprintf("%s at %d", l.Cause, l.First))
	}
	if fmt.Sprint(got) != want {
		r.t.Fatalf("got %v, want %s", got, want)
	}
	return list
}

func TestLossesAtOneOffsetAreAcceptedSeparately(t *testing.T) {
	t.Parallel()
	r := newLossRig(t)
	r.elect()
	r.rebuild(7)
	r.rebuild(9) // a retry after a lost response
	seen := r.want("[unclean election at 7]")
	r.elect()
	r.rebuild(7)
	r.must(r.MarkAccepted(t.Context(), seen))
	r.must(r.RecordLosses(t.Context(), seen...))
	r.want("[unclean election at 7]")

	deleteTopic(t, r.Store, r.tp.TopicID)
	_, err := r.NeededTopics(t.Context(), nil)
	r.must(err)
	if n := testpg.Value[int](t, r.sql, `SELECT count(*) FROM partition_loss`); n != 0 {
		t.Errorf("%d rows outlive their topic", n)
	}
}

func TestLossesAreNotStoredForPlannedRebuilds(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(r *lossRig){
		"a fork whose first leader is replaced": func(r *lossRig) {
			r.tp = fork(r.t, r.Store, "fork", upload(r.t, r.Store, r.tp, 0, 10))[0].TopicPartition
			r.elect()
		},
		"a clone": func(r *lossRig) {
			r.elect()
			r.must(r.PlanRestoredLogs(r.t.Context(), false, nil))
		},
		"a restore that is accepted before brokers start": func(r *lossRig) {
			r.elect()
			r.must(r.PlanRestoredLogs(r.t.Context(), true, nil))
			_, err := r.HoldObjects(r.t.Context(), nil)
			r.must(err)
			_, err = r.AcceptRestore(r.t.Context())
			r.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newLossRig(t)
			_, err := r.ClusterID(t.Context())
			r.must(err)
			prepare(&r)
			r.rebuild(10)
			r.want("[]")
			r.elect()
			r.rebuild(10)
			r.want("[unclean election at 10]")
		})
	}
}

func TestLossesAreNotStoredForTheOffsetsTopic(t *testing.T) {
	t.Parallel()
	r := newLossRig(t)
	r.sql.Exec(t, `UPDATE topic SET name = $1`, metadata.OffsetsTopic)
	r.elect()
	r.rebuild(1) // still a user's topic
	r.sql.Exec(t, `INSERT INTO topic_config (topic_id, name, value) SELECT $1, * FROM jsonb_each_text($2)`,
		r.tp.TopicID, metadata.OffsetsTopicConfigs())
	r.elect()
	r.rebuild(2)
	r.want("[unclean election at 1]")
}

func TestLossesOfSegments(t *testing.T) {
	t.Parallel()
	r, ctx := newLossRig(t), t.Context()
	segment := upload(t, r.Store, r.tp, 0, 10)
	_, err := r.ReportDamage(ctx, segment.ID, "missing")
	r.must(err)
	r.want("[]") // a replica may have it
	r.must(r.SettleDamage(ctx, segment.ID, "no replica has it"))
	r.want("[damaged object at 0]")
	r.must(r.AcceptLoss(ctx, []metadata.RemoteSegment{segment}))
	r.must(r.RecordGap(ctx, r.tp, 1, 0, 0, 10))
	wantKafka(t, r.RecordGap(ctx, r.tp, 1, 5, 20, 30), kerr.FencedLeaderEpoch)
	r.want("[]")

	r.must(r.RecordGap(ctx, r.tp, 1, 0, 20, 30))
	r.must(r.MarkAccepted(ctx, r.want("[missing segment at 20]")))
	r.must(r.RecordGap(ctx, r.tp, 1, 0, 25, 30))
	r.want("[]")
}

// testifyLate has a broker come late. The only replica that it remembers as in sync is not one of the partition's any
// more.
func (r lossRig) testifyLate() {
	memory := snapshot(r.t, r.Store)
	p := memory.Partition(r.tp)
	p.ISR, p.PartitionEpoch = ids{9}, p.PartitionEpoch+1
	r.sql.Exec(r.t, `UPDATE history SET before_id = history_id, history_id = gen_random_uuid()`)
	r.sql.Exec(r.t, `INSERT INTO settled_partition SELECT topic_id, partition, partition_epoch FROM partition`)
	_, err := r.Testify(r.t.Context(), metadata.Testimony{By: 9, Memory: memory})
	r.must(err)
}

func TestLossesOfAFailover(t *testing.T) {
	t.Parallel()
	r := newLossRig(t)
	r.testifyLate()
	r.want("[Postgres failover at 0]")
}
