package scenario

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin"
	"varve/internal/admin/fork"
	"varve/internal/config"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
)

// TestAForkUndoesAMistakenCompactionOfAQuietTopic: no record follows the moment of the fork.
func TestAForkUndoesAMistakenCompactionOfAQuietTopic(t *testing.T) {
	c := startEagerLog(t)
	c.putAt(0, "flights", "a=1", "b=1", "a=2", "b=2")
	if said := c.refuses("topic restore flights --records --dry-run", "has nothing"); strings.Contains(said, "fork") {
		t.Errorf("before any compaction the command says:\n%s", said)
	}
	c.set("flights", "cleanup.policy=compact")
	c.awaitClean("flights", 4)
	advice := c.refuses("topic restore flights --records --dry-run", "set it back first")
	command := strings.Join(testcli.Advice(t, advice, "topic fork flights NEW-TOPIC --at"), " ")
	c.says(strings.NewReplacer("NEW-TOPIC", "earlier", " --at TIME", c.at(5)).Replace(command))

	// What a reader may have does not depend on later records either.
	cfg, err := config.NewBroker(map[string]string{"varve.bucket.url": "file://" + c.bucket})
	check(t, err)
	service := &admin.Service{Config: cfg, Store: testfault.OpenCluster(t, c.url, nil).Store}
	_, err = service.Fork(t.Context(), withoutDelete{}, fork.Request{Topic: "flights", As: "state"}, nil)
	check(t, err)
	c.set("flights", "cleanup.policy=delete")
	for _, at := range []*time.Time{nil, new(c.second(5))} {
		_, err = service.Fork(t.Context(), withoutDelete{}, fork.Request{Topic: "flights", As: "no", At: at}, nil)
		if !errors.Is(err, errNoDelete) {
			t.Errorf("at %v a reader gets: %v", at, err)
		}
	}

	var said []string
	_, err = service.Fork(t.Context(), withoutDelete{}, fork.Request{Topic: "flights", As: "left", AllowGaps: true},
		func(e admin.Event) { said = append(said, e.Text) })
	check(t, err)
	if !slices.ContainsFunc(said, func(line string) bool { return strings.Contains(line, "lacks overwritten") }) {
		t.Errorf("of a fork with gaps the command says %q", said)
	}
	c.wantAll("left", "2:a=2 3:b=2")

	advice = c.refuses("topic restore flights --records --dry-run", "brings those records back")
	command = strings.Join(testcli.Advice(t, advice, "topic fork flights NEW-TOPIC"), " ")
	for name, cut := range map[string]string{"all": "", "before": c.at(5)} {
		if said := c.says(strings.Replace(command, "NEW-TOPIC", name, 1) + cut); strings.Contains(said, "lacks") {
			t.Errorf("fork %s has all records, but the command says:\n%s", name, said)
		}
		c.wantAll(name, "0:a=1 1:b=1 2:a=2 3:b=2")
	}
}

// TestAForkOfAQuietCopyMayLackKeys: compaction may have removed the records that followed the moment, too.
func TestAForkOfAQuietCopyMayLackKeys(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startChangelog(t)
	c.put(c.client, "flights", "a=1")
	c.says("topic fork flights later --at "+time.Now().Add(time.Hour).UTC().Format(time.RFC3339), keysMayBeMissing)
}

// TestACutOfAForkSplitsNoTransaction: the partition without a cut ends in a shared segment, which has no producers.
func TestACutOfAForkSplitsNoTransaction(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastRetention)
	_, err := c.admin.CreateTopic(t.Context(), 2, 1, nil, "flights")
	check(t, err)
	writer := c.newClient(kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, writer.BeginTransaction())
	c.write(writer, &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1})
	mustEnd(t, writer, kgo.TryCommit)
	awaitCommit := func(topic string) {
		t.Helper()
		for partition := range int32(2) {
			eventually(t, func() error {
				ends, err := c.admin.ListCommittedOffsets(t.Context(), topic)
				if end, _ := ends.Lookup(topic, partition); err != nil || end.Offset < 2 {
					return errors.Join(err, errors.New("the commit is missing"))
				}
				return nil
			})
		}
	}
	awaitCommit("flights")

	c.says("topic fork flights first")
	awaitCommit("first")
	c.says("topic fork first second --offset 0:1", "partition 1 ends before offset 1 instead of 2")
}
