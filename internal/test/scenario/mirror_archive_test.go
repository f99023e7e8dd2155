package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const promoteAtOnce = "mirror promote prod --quiet-for 0s "

func TestAnArchiveKeepsEveryValueThroughItsPromotion(t *testing.T) {
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create prices events -c unclean.leader.election.enable=true"+eagerCompaction, "")
	r.says("mirror create prod", "prices: 1 partition, retention.ms=-1, cleanup.policy=delete")
	r.awaitOutput("topic describe prices", `\nsegment.ms 604800000 .*\nunclean.leader.election.enable false`)

	const history = "0:a=1 1:a=2 2:b=1 3:b= 4:c=1"
	r.source.put("prices", "a=1 a=2 b=1 b= c=1")
	r.has("prices", history)
	r.source.compactTo("prices", "1:a=2 3:b= 4:c=1")

	// The source's change of policy loses nothing here.
	r.source.says("topic alter-config events --set cleanup.policy=delete", "")
	r.source.put("events", "k=1 k=2 =3")
	r.has("events", "0:k=1 1:k=2 2:=3")
	r.compact()
	r.has("prices", history)

	r.says(promoteAtOnce+"--all --dry-run --discard-history", "removes the overwritten.* of topic prices")
	r.says(promoteAtOnce+"--all --dry-run", "fork history.prices keeps.*nothing was changed")
	r.says(promoteAtOnce+"--all", "prices is promoted")
	r.awaitOutput("topic describe events", `cleanup.policy delete.*\nretention.ms -1`)
	r.awaitOutput("topic describe prices",
		`cleanup.policy compact.*\nsegment.ms 1 .*unclean.leader.election.enable true`)
	r.refuses("topic describe history.events", "")

	r.put("prices", "d=1")
	r.compactTo("prices", "1:a=2 3:b= 4:c=1 5:d=1")
	r.has("history.prices", history)
	r.has("events", "0:k=1 1:k=2 2:=3")
	r.awaitStatus(true, "promoted")
}

func TestAnInterruptedPromotionLosesNoHistory(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create prices chosen empty"+eagerCompaction, "")
	r.says("mirror create prod", "")
	r.pause()
	r.followAdvice(r.says("mirror alter prod --rate 1", "what is paused"), "mirror resume")
	r.source.put("prices", "a=1 a=2")
	r.has("prices", "0:a=1 1:a=2")

	// No upload has run since those records came, so the fork waits.
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- testcli.Execute(ctx, t, nil, nil, nil, words(promoteAtOnce+"prices", "--config", r.ConfigFile(1))...)
	}()
	r.await(func() error {
		if testpg.Count(t, r.DatabaseURL(), `SELECT count(*) FROM topic_config WHERE value = 'promoted'`) == 0 {
			return errors.New("no topic is promoted")
		}
		return nil
	})
	interrupt()
	if <-ended == nil {
		t.Fatal("the interrupted command succeeds")
	}

	r.awaitOutput("topic describe prices", "cleanup.policy delete")
	r.says("topic create history.prices", "") // is not the fork
	r.followAdvice(r.awaitStatus(false, "lacks its source's settings"), "mirror promote")
	r.awaitOutput("topic describe prices", "cleanup.policy compact")
	r.has("history.prices-2", "0:a=1 1:a=2")

	r.says("mirror failover prod empty", "")
	r.awaitOutput("topic describe empty", "cleanup.policy compact")

	// A policy that the user has chosen stays.
	r.says("mirror alter prod --set cleanup.policy=delete", "")
	r.followAdvice(r.says(promoteAtOnce+"chosen", "chosen stays uncompacted"), "topic alter-config")
	r.awaitOutput("topic describe chosen", "cleanup.policy compact")
}

// Release 0.4.0 gave an archive its source's policy, and noted nothing about deferred settings.
func TestAnOlderArchiveKeepsItsPolicy(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create prices"+eagerCompaction, "")
	r.says("mirror create prod", "")
	testpg.Exec(t, r.DatabaseURL(), `UPDATE topic_config SET value = CASE name WHEN 'cleanup.policy' THEN 'compact'
		ELSE jsonb_set(value::jsonb - 'deferred' - 'initial', '{followed,cleanup.policy}', '"compact"')::text END
		WHERE name IN ('cleanup.policy', 'varve.mirror.origin')`)
	r.StopAll(t)
	r.StartAll(t)

	r.source.says("topic alter-config prices --set cleanup.policy=delete", "")
	r.source.put("prices", "k=1 k=2")
	status := r.awaitStatus(true, "prices following 0 .*it is compacted here")
	refusal := r.refuses(promoteAtOnce+"prices", "compacted here, but not at the source")

	r.followAdvice(status, "topic alter-config")
	r.refuses(promoteAtOnce+"prices", "compacted here, but not at the source")
	r.followAdvice(refusal, "mirror resync")
	r.has("prices", "0:k=1 1:k=2")
	r.says(promoteAtOnce+"prices", "promoted")
	r.awaitOutput("topic describe prices", "cleanup.policy delete")
}

func TestAnArchiveGoesOnBehindItsSourcesCompaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create prices -c delete.retention.ms=1"+eagerCompaction, "")
	r.source.put("prices", "a=1 a=2 b=1")
	r.source.compactTo("prices", "1:a=2 2:b=1")
	r.says("mirror create prod", "")
	r.has("prices", "1:a=2 2:b=1")
	r.awaitStatus(true, "following 0 ") // what was compacted before is no loss

	producer := r.source.newClient(kgo.TransactionalID("till"), kgo.TransactionTimeout(10*time.Minute))
	check(t, producer.BeginTransaction())
	r.source.send(producer, "prices", 0, "t=1")
	r.awaitStatus(true, "following 0 ")
	r.await(func() error { return r.checkEnd("prices", 4) })
	r.pause()

	// The source removes a tombstone, and the marker of a transaction that is open here.
	check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	r.source.has("prices", "1:a=2 2:b=1 3:t=1")
	r.source.put("prices", "a= t=2 c=1")
	r.source.await(func() error {
		r.source.put("prices", "c=1")
		r.source.compact()
		return r.source.checkMarkerGone("prices", 4)
	})
	r.source.put("prices", "last=1")

	r.says("mirror resume prod", "")
	status := r.awaitStatus(false, `following 0 .*lost some of the offsets \d+ to \d+ \(compacted at the source`)

	// The loss is stored before the append, and the lag beside it may be that of the report before the pause.
	r.await(func() error {
		records, err := r.read("prices", true)
		if err != nil {
			return err
		}
		got := strings.Join(records[0], " ")
		if !strings.HasPrefix(got, "1:a=2 2:b=1 6:t=2 ") || !strings.HasSuffix(got, "last=1") {
			return fmt.Errorf("the archive has %s", got)
		}
		return nil
	})
	r.followAdvice(status, "tier accept-loss")

	refusal := r.refuses(promoteAtOnce+"prices", "tombstones of topic prices")
	r.source.says("topic alter-config prices --set delete.retention.ms=86400000", "")
	r.followAdvice(refusal, "mirror resync")
	r.awaitStatus(true, "prices following 0 ")

	// A resync does not hide what was compacted while the old copy stood still.
	r.pause()
	r.source.put("prices", "late=1 late=2 end=1")
	r.source.await(func() error {
		r.source.compact()
		records, err := r.source.read("prices", true)
		if err == nil && strings.Contains(strings.Join(records[0], " "), "late=1") {
			return errors.New("the source has not compacted")
		}
		return err
	})
	r.says("mirror resync prod prices", "")
	r.awaitStatus(false, "prices following 0 .*prices problem: partition 0 lost some of the offsets")
	r.says("mirror resume prod", "")
	r.says(promoteAtOnce+"prices --discard-history", "promoted")
}

func TestARecreatedTopicIsArchivedBesideItsPredecessor(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t)
	r.source.says("topic create orders", "")
	r.says("mirror create prod", "")
	r.source.put("orders", "=a")
	r.has("orders", "0:=a")
	testpg.Exec(t, r.DatabaseURL(), `INSERT INTO acl (id, resource_type, pattern_type, name, principal, host, operation,
		allow) VALUES (sha256('eve'), 2, 3, 'orders', 'User:eve', '*', 3, false)`)
	r.StopAll(t)
	r.StartAll(t)
	r.source.put("orders", "=b")
	r.has("orders", "0:=a 1:=b")

	// The copy is complete, so nothing is lost.
	r.source.says("topic delete orders", "")
	r.source.says("topic create orders", "")
	r.source.put("orders", "=anew")
	r.has("orders", "0:=anew")
	status := r.awaitStatus(true, "orders following 0 .*orders-until-.* detached")
	old := status[strings.Index(status, "orders-until-"):][:len("orders-until-2027-01-01")]
	r.has(old, "0:=a 1:=b")
	if n := testpg.Count(t, r.DatabaseURL(), `SELECT count(*) FROM acl WHERE name = '`+old+`' AND NOT allow`); n != 1 {
		t.Errorf("the old copy has %d denials", n)
	}

	// While it is paused, a topic goes with its last record, and a new one loses its first.
	r.pause()
	r.source.put("orders", "=missed")
	r.source.says("topic delete orders", "")
	r.source.says("topic create young", "")
	r.source.put("young", "=missed =kept")
	r.source.says("topic trim-prefix young --offset 1", "")
	r.says("mirror resume prod", "")
	r.has("young", "1:=kept")
	r.awaitStatus(false, `orders problem: partition 0 [^\n]*offsets? (from )?1 [^\n]*topic deleted at the source`+
		`.*young problem: partition 0 lost offsets 0 to 0`)
}

func TestChangingAMirrorLosesNothingUnasked(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startMirrorRig(t, testcluster.Set("varve.table.commit.interval.ms", "100"))
	r.source.says("topic create orders payments personal salaries logs", "")
	r.source.put("orders", "=1 =2 =3")
	r.source.put("personal", "=1")
	const table = " --set varve.table.enable=true"
	said := r.says("mirror create prod --include orders --include p.*l --include salaries --include logs "+
		"--exclude salaries --exclude logs"+table, "has 2 topics")
	if strings.Contains(said, "salaries") {
		t.Errorf("the first --exclude is lost: %s", said)
	}
	r.says("mirror status prod --wait", "following")
	r.says("table describe orders --format json", `"rows": ?3`)

	const update = "mirror create prod --update --include orders|payments|personal"
	r.refuses(update+" --dry-run", "removes the table of topic orders, with 3 rows")
	r.refuses(update, "nothing was changed.*the table of topic orders.*--allow-loss")
	r.refuses("topic describe payments", "")
	r.refuses("mirror create prod --update --include orders"+table, "topic personal from the mirror")
	r.says("mirror alter prod --add-include payments", "has 3 topics")
	r.says("mirror alter prod --add-include payments", "has 3 topics")
	r.says("table describe orders --format json", `"rows": ?3`)

	r.source.says("topic trim-prefix orders --offset 2", "")
	r.refuses("mirror alter prod --follow-deletes", "the records at 2 offsets of topic orders")
	r.has("orders", "0:=1 1:=2 2:=3")

	r.says("mirror alter prod --add-exclude personal", "topic personal is excluded")
	r.awaitImage()
	r.source.put("personal", "=2")
	r.says("mirror pause prod", "")
	r.says("mirror resume prod", "personal stays paused")
	r.source.put("orders", "=4")
	r.has("orders", "0:=1 1:=2 2:=3 3:=4")
	r.has("personal", "0:=1")
	r.says("mirror alter prod --exclude salaries|logs", "personal is selected again")
	r.has("personal", "0:=1 1:=2")

	// A script that asks for a removal gets it.
	r.says("mirror alter prod --unset varve.table.enable", "removes the table of topic orders")
	r.says("mirror alter prod --follow-deletes --allow-loss", "")
	r.has("orders", "2:=3 3:=4")
}
