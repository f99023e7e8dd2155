package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testshare"
)

// join returns when a new member of a group has its assignment. It commits nothing.
func (s *mirrorSide) join(group string, topics ...string) (leave func()) {
	assigned := make(chan struct{}, 1)
	member := s.newClient(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topics...), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			select {
			case assigned <- struct{}{}:
			default:
			}
		}))
	<-assigned
	return member.Close
}

func TestAPromotionGivesGroupsTheirOffsetsOrRefuses(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create a b c", "")
	r.source.put("b", "=0 =1 =2 =3")
	for _, group := range []string{"both", "trial", "moved", "reading", "deleted"} {
		r.source.commit(group, "b", 1)
	}
	r.says("mirror create prod", "")
	r.awaitOffset("deleted", "b", 1)
	r.awaitOffset("reading", "b", 1)

	// One group has moved with topic a, and goes on in b at the source.
	r.says(promoteAtOnce+"a", "promoted")
	r.join("both", "a")
	r.source.commit("both", "b", 2)
	r.awaitOffset("both", "b", 2)
	r.source.commit("both", "b", 3)

	r.commit("trial", "b", 4)
	r.commit("moved", "b", 3)
	r.commit("analytics", "b", 4)
	r.commit("unborn", "b", 4) // a trial of a group that has yet to start
	leave := r.join("reading", "b")
	r.source.commit("reading", "b", 2)
	r.source.says("group delete deleted", "")

	r.refuses(promoteAtOnce+"b --dry-run", `"moved" has 3 here and 1 at the source.*"reading" has 1 here and 2 at the `+
		`source.*"trial" has 4 here and 1 at the source.*--source-offsets moved or --local-offsets moved`)
	const choice = "b --local-offsets moved --source-offsets * --source-offsets unborn"
	r.refuses(promoteAtOnce+choice, `"reading" has members here`)
	r.awaitStatus(true, "b following")
	leave()
	r.says(promoteAtOnce+choice, `get their offsets from the source: \["both" "reading".*keep their own offsets`)
	for group, want := range map[string]int64{"both": 3, "trial": 1, "moved": 3, "reading": 2, "deleted": -1,
		"analytics": 4, "unborn": -1} {
		if got := r.offsetOf(group, "b"); got != want {
			t.Errorf("group %s is at %d, want %d", group, got, want)
		}
	}

	// The progress of a share group is not copied.
	r.source.put("c", "=job")
	r.source.says("group seek workers --share --to start --topics c --allow-new-topics", "")
	ctx, stop := context.WithCancel(t.Context())
	worker, err := testshare.Join(ctx, r.source.client, "workers", "c")
	check(t, err)
	r.refuses(promoteAtOnce+"c", `share group "workers" still has members`)
	stop()
	check(t, worker.Leave(t.Context(), r.source.client))
	r.refuses(promoteAtOnce+"c", `the progress of share group "workers".*--allow-loss`)
	r.says(promoteAtOnce+"c --allow-loss", "promoted")
}

func TestLateWritesAndTheWayBackDoubleNothing(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create late back failed", "")
	for _, topic := range []string{"late", "back", "failed"} {
		r.source.put(topic, "=a =b")
	}
	r.says("mirror create prod", "")
	r.awaitStatus(true, "back following 0 .*failed following 0 .*late following 0 ")

	r.says(promoteAtOnce+"late", "promoted")
	r.put("late", "=here")
	r.source.put("late", "=c =d")
	status := r.awaitStatus(false, "at offsets 2 to 3 of partition 0")
	r.followAdvice(status, "topic copy")
	r.followAdvice(status, "topic copy")
	r.has("late", "0:=a 1:=b 2:=here 3:=c 4:=d")
	r.awaitStatus(true, "late promoted")

	promoted := r.says(promoteAtOnce+"back", "to go back")
	r.put("back", "=here")
	r.followAdvice(promoted, "topic copy")
	r.source.has("back", "0:=a 1:=b 2:=here")
	r.awaitStatus(true, "back promoted")

	// A failover pauses the link, which still reports what only the source has, aborted transactions too.
	producer := r.source.newClient(kgo.TransactionalID("till"), kgo.TransactionTimeout(10*time.Minute))
	check(t, producer.BeginTransaction())
	r.source.send(producer, "failed", 0, "=c")
	r.await(func() error { return r.checkEnd("failed", 3) })
	r.pause()
	r.source.send(producer, "failed", 0, "=d")
	r.StopAll(t) // a new leader looks at the source at once
	r.StartAll(t)
	r.await(func() error {
		const seen = `SELECT count(*) FROM source_checkpoint JOIN topic USING (topic_id)
			WHERE name = 'failed' AND checkpoint->>'source_end' = '4'`
		if testpg.Count(t, r.DatabaseURL(), seen) == 0 {
			return errors.New("the leader has not seen the source's end")
		}
		return nil
	})
	r.says("mirror failover prod --all", "failed is promoted.*lacks 1 offsets.*aborted 1 open")

	check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	r.source.has("failed", "0:=a 1:=b 2:=c 3:=d")
	status = r.awaitStatus(false, "topic failed has moved.* offsets 2 to 4 of partition 0.*failover of a mirror")
	r.followAdvice(status, "topic copy")
	r.has("failed", "0:=a 1:=b 4:=c 5:=d")
	r.awaitStatus(true, "failed promoted")
}

// An older value must not replace a newer one.
func TestLateWritesOverwriteNoNewerValue(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create prices -c cleanup.policy=compact", "")
	r.source.put("prices", "a=1")
	r.says("mirror create prod", "")
	r.has("prices", "0:a=1")
	promoted := r.says(promoteAtOnce+"prices --discard-history", "promoted")

	r.source.put("prices", "a=late b=late")
	r.clock = r.source.clock
	r.put("prices", "a=new")
	if said := r.followAdvice(r.awaitStatus(false, "has moved"), "topic copy"); !strings.Contains(said, "left out 1 ") {
		t.Errorf("the copy says %s", said)
	}
	r.has("prices", "0:a=1 1:a=new 2:b=late")
	r.followAdvice(promoted, "topic copy")
	r.source.has("prices", "0:a=1 1:a=late 2:b=late 3:a=new")
}

func TestAPromotionDoesNotOverlookHiddenGroups(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	source, dir := testcli.StartSafeCluster(t), t.TempDir()
	atSource := func(line string) {
		t.Helper()
		mustSay(t, "", words(line, "--brokers", source.Addr, "--command-config", source.Settings)...)
	}
	const allow = "security acl create --allow-principal User:alice --operation "
	atSource("topic create orders")
	atSource(allow + "read,describe_configs --topic orders")
	atSource(allow + "describe --group visible")
	check(t, source.Client(t).ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	for _, group := range []string{"secret", "visible"} {
		atSource("group seek " + group + " --to end --topics orders --allow-new-topics")
	}

	login, err := os.ReadFile(strings.Replace(source.Settings, "/admin/", "/alice/", 1))
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "prod.properties"),
		fmt.Appendf(login, "\nbootstrap.servers=%s\n", source.Addr), 0o600))
	r := startMirrorSide(t, testcluster.Set("varve.mirror.sources.dir", dir))
	r.says("mirror create prod --include orders", "lacks Describe on the cluster")
	r.awaitOffset("visible", "orders", 1)
	r.refuses(promoteAtOnce+"orders", `offsets from the source: \["visible"\].*groups that it does not list`)

	// Now the group is listed. That its offsets cannot be read stops no other group.
	atSource(allow + "describe --cluster")
	atSource("group seek visible --to start --topics orders --save " + filepath.Join(dir, "before.csv"))
	r.awaitStatus(false, `may not read the offsets of the groups \["secret"\]`)
	r.awaitOffset("visible", "orders", 0)
	r.refuses(promoteAtOnce+"orders", `groups \["secret"\]: its user lacks Describe`)

	atSource(allow + "describe --group secret")
	r.says(promoteAtOnce+"orders", `\["secret" "visible"\]`)
	r.awaitOffset("secret", "orders", 1)
}
