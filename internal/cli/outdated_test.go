package cli_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestAcknowledgedRecordsSurviveFailover: a leader is cut off from Postgres alone, and the next one
// acknowledges records. Then a standby takes over that lacks the election. The outdated broker is
// the first to reach it, and must not decide for the others.
func TestAcknowledgedRecordsSurviveFailover(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	links, seeds := startLinkedBrokers(t, pg)
	ctx, cancel := context.WithTimeout(t.Context(), 3*processTime)
	defer cancel()
	client := newClient(t, seeds[0], kgo.SeedBrokers(seeds...), kgo.UnknownTopicRetries(-1))

	settings := map[string]*string{"min.insync.replicas": kadm.StringPtr("2")}
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, settings, "t"); err != nil {
		t.Fatal(err)
	}
	var acknowledged []string
	produce := func(value string) {
		t.Helper()
		check(t, client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
		acknowledged = append(acknowledged, value)
	}
	number := func(query string) int { return testpg.Count(t, pg.URL(), query) }

	produce("before")
	pg.Save() // the standby gets this far
	outdated := 0
	testwait.Until(t, processTime, "a leader", func() bool {
		outdated = number(`SELECT leader FROM partition`)
		return outdated > 0
	})
	links[outdated].Cut(testcluster.Refused)
	testwait.Until(t, processTime, "the next leader", func() bool {
		return number(fmt.Sprintf(`SELECT count(*) FROM partition WHERE leader NOT IN (-1, %d)`, outdated)) == 1
	})
	produce("to the next leader")

	for _, link := range links {
		link.Cut(testcluster.Refused)
	}
	pg.FailOver()
	links[outdated].Heal()
	testwait.Until(t, processTime, "the outdated broker's testimony", func() bool {
		return number(fmt.Sprintf(`SELECT count(*) FROM history WHERE %d = ANY (heard)`, outdated)) == 1
	})
	for _, link := range links {
		link.Heal()
	}

	// When all are in sync again, any of them has cut off what it would.
	testwait.Until(t, processTime, "three in sync in the new history", func() bool {
		return number(`SELECT count(*) FROM partition WHERE leader_epoch >= 1000 AND cardinality(isr) = 3`) == 1
	})
	produce("last")
	client.AddConsumeTopics("t")
	var seen []string
	for !slices.Contains(seen, "last") && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen = append(seen, string(r.Value)) })
	}
	if !slices.Equal(seen, acknowledged) {
		t.Errorf("acknowledged %q, and consumers see %q", acknowledged, seen)
	}
}

// startLinkedBrokers runs three brokers. It returns their links to Postgres by broker id, and their
// addresses.
func startLinkedBrokers(t *testing.T, pg *testpg.Private) (links map[int]*testcluster.Proxy, seeds []string) {
	t.Helper()
	links = map[int]*testcluster.Proxy{}
	for id := 1; id <= 3; id++ {
		link, database := testcli.ProxiedDatabase(t, pg.URL())
		links[id] = link
		_, addr, _ := startBroker(t, map[string]string{"node.id": fmt.Sprint(id),
			"varve.metadata.url": database, "varve.metadata.standby.lag.ms": "600000",
			"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"})
		seeds = append(seeds, addr)
	}
	return links, seeds
}
