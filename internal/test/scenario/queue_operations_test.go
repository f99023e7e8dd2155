package scenario

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

func TestRedriveOfSeveralPartitionsDrains(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	q := deadQueue{startTiered(t)}
	q.awaitVerdict("topic create flights -p 3", 0, "OK")
	q.awaitVerdict("topic create dlq.flights -p 2 -c "+acceptsDeadLetters, 0, "OK")
	q.configure()
	q.write(q.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner())),
		&kgo.Record{}, &kgo.Record{Partition: 1}, &kgo.Record{Partition: 2})
	q.reject(3)
	q.awaitLetters(3)
	q.redrive(true, "-p 2", "sent 1 record ")
	q.redrive(true, "", `flights +0 +1 +0\nflights +1 +1 +0\nflights +2 +0 +1\n`)
	q.awaitVerdict("topic consume flights --share-group workers -n 3", 0, "")
	q.awaitVerdict("group describe workers", 0, `BACKLOG +0\n`)
}
