//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestTwins has a leader's machine cloned while it runs: a second process takes its place in the
// cluster, and its name in DNS. The first one still hears clients that know its address, must lead
// nothing from then on, and sends its clients away. When the second one has ended the first comes
// back.
func TestTwins(t *testing.T) {
	testenv.All(t)
	s := begin(t, 3, testcluster.Proxies())
	// what the first one says when it is replaced, and when it comes back: its twin has gone on
	s.excused = []string{"another process is registered as this broker", staleDisk}
	s.perform(func(int) {
		id, _ := s.aLeader()
		awaitNextGeneration(t, s.LogDir(id))
		led := s.leaders()[id]
		if len(led) == 0 {
			t.Fatalf("broker %d has lost its leaderships without a fault", id)
		}

		t.Logf("broker %d, which leads %v, gets a twin", id, led)
		s.history.Mark()
		first := connect(t, s.Broker(id).Addr)
		twin := s.Twin(t, id)
		testcluster.Eventually(t, wait, func() error { return leadsNothing(t, first, led) })
		s.awaitAcks("a second process took a broker's place")
		s.silences("a second process took a broker's place", led)

		// Until the session of the twin is over, the metadata shows that one in sync, and alive.
		was := timesActive(t, s.Broker(id))
		twin.Kill(t)
		s.Listener(id).Forward(s.Broker(id).Addr)
		testcluster.Eventually(t, wait, func() error {
			if timesActive(t, s.Broker(id)) == was {
				return errors.New("the first process is not registered again")
			}
			return nil
		})
	})
	s.end()
}

// timesActive returns how often a broker has become a member of the cluster.
func timesActive(t *testing.T, b *testcluster.Broker) int {
	t.Helper()
	return strings.Count(b.LogText(t), `"msg":"this broker is active"`)
}

// leadsNothing asks the broker that cl knows for the ends of partitions, which only their leader
// tells.
func leadsNothing(t *testing.T, cl *kgo.Client, led []int32) error {
	req := kmsg.NewPtrListOffsetsRequest()
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic
	for _, p := range led {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition = p
		rp.Timestamp = -1
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	resp, err := cl.SeedBrokers()[0].Request(t.Context(), req)
	if err != nil {
		return err
	}
	answers := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions
	if i := slices.IndexFunc(answers, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
		return p.ErrorCode != kerr.NotLeaderForPartition.Code
	}); i >= 0 {
		return fmt.Errorf("the first process answers for %s-%d with error %d, leader epoch %d", topic,
			answers[i].Partition, answers[i].ErrorCode, answers[i].LeaderEpoch)
	}
	return nil
}

// awaitNextGeneration returns when a log directory has just begun a generation, which lasts 20 to 60 s. If one ended
// between the copy and the twin's registration, the twin would have an older copy of the disk, and be refused.
func awaitNextGeneration(t *testing.T, logDir string) {
	t.Helper()
	read := func() string {
		text, err := os.ReadFile(filepath.Join(logDir, "varve-generation"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}

	before := read()
	testcluster.Eventually(t, time.Minute+wait, func() error {
		if read() == before {
			return fmt.Errorf("%s is still in generation %s", logDir, before)
		}
		return nil
	})
}
