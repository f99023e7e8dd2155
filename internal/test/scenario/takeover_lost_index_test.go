package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// stopWithTail uploads 100 records, writes 50 more that only tails get, stops the broker and wipes its disk. It
// returns their values, and the path of the newest segment without its extension.
func (c takeoverCluster) stopWithTail() (values []string, newest string) {
	var records []*kgo.Record
	for i := range 150 {
		values = append(values, strconv.Itoa(i))
		records = append(records, &kgo.Record{Topic: "events", Value: []byte(values[i])})
	}

	c.create("events", 1, 1, "varve.upload.max.age.ms=1")
	client := c.client()
	c.check(client.ProduceSync(c.ctx, records[:100]...).FirstErr())
	c.await(1, "remote_segment WHERE state = 1 AND end_offset = 100")

	_, err := kadm.NewClient(client).AlterTopicConfigs(c.ctx,
		[]kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "varve.upload.max.age.ms"}}, "events")
	c.check(err)
	c.create("later", 1, 1)
	c.produce(client, "later", "the broker has applied the setting")
	c.check(client.ProduceSync(c.ctx, records[100:]...).FirstErr())

	c.StopAll(c.t)
	c.wipe(1)
	c.await(0, "remote_segment WHERE end_offset > 100")
	indexes, err := filepath.Glob(filepath.Join(c.BucketDir(), "*", "*", "0", fmt.Sprintf("*-%020d-*.idx", 100)))
	if err != nil || len(indexes) != 1 {
		c.t.Fatalf("the newest indexes are %v (%v)", indexes, err)
	}
	return values, strings.TrimSuffix(indexes[0], ".idx")
}

// expectTakeover fails at once if the broker gives the partition up.
func (c takeoverCluster) expectTakeover(values []string) {
	testcluster.Eventually(c.t, takeoverTimeout, func() error {
		if strings.Contains(c.Broker(1).LogText(c.t), "the bucket lacks records") {
			c.t.Fatal("the takeover has left out the tail")
		}
		if testpg.Count(c.t, c.DatabaseURL(), "SELECT count(*) FROM remote_segment WHERE end_offset = 150") == 0 {
			return errors.New("the tail is no segment yet")
		}
		return nil
	})
	c.awaitLeadersWithoutLoss()
	c.expect(c.reader("events"), values...)
}

func TestATakeoverNeedsNoNewestIndex(t *testing.T) {
	c := startTakeoverCluster(t, testcluster.Set("remote.log.manager.task.interval.ms", "100"))
	values, newest := c.stopWithTail()
	c.check(os.Remove(newest + ".idx"))

	c.StartAll(t)
	c.expectTakeover(values)
}

func TestATakeoverKeepsTheTailWhileItWaitsForTheNewestSegment(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Set("remote.log.manager.task.interval.ms", "100"))
	values, newest := c.stopWithTail()
	aside := filepath.Join(c.Dir, "aside")
	c.check(os.Remove(newest + ".idx"))
	c.check(os.Rename(newest+".log", aside))

	c.StartAll(t)
	c.awaitLog(1, "the bucket lacks the state of producers")
	c.check(os.Rename(aside, newest+".log"))
	c.expectTakeover(values)
}
