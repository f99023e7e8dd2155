//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestDiskReplaced gives a broker an empty disk: it fills it from the other replicas and is in sync
// again. Then it leads, so that readers get what it has copied. Readers of committed records get
// the first transactions from the bucket, where the aborted ones have to be known, too.
func TestDiskReplaced(t *testing.T) {
	s := begin(t, 3)
	s.leaveTransactionsToTheBucket()
	s.perform(func(int) {
		id := 1 + s.random.IntN(3)
		s.Broker(id).Kill(t)
		if err := os.RemoveAll(s.LogDir(id)); err != nil {
			t.Fatal(err)
		}
		s.Broker(id).Start(t)
		s.awaitISR(3)
		s.electPreferred(id)
	})
	s.end()
}

// electPreferred has a broker lead the partitions whose first replica it is. Each topic has some.
func (s *scene) electPreferred(id int) {
	s.t.Helper()
	testcluster.Eventually(s.t, isrWait, func() error {
		// The metadata tells whether the election has succeeded.
		_, _ = kadm.NewClient(s.admin).ElectLeaders(s.t.Context(), kadm.ElectPreferredReplica, nil)

		led := map[string]bool{}
		for _, t := range s.metadata().Topics {
			for _, p := range t.Partitions {
				if int(p.Replicas[0]) != id {
					continue
				}
				if int(p.Leader) != id {
					return fmt.Errorf("%s-%d is led by %d, not by %d", *t.Topic, p.Partition, p.Leader, id)
				}
				led[*t.Topic] = true
			}
		}
		if len(led) != len(s.topics) {
			return fmt.Errorf("broker %d leads only partitions of %v", id, led)
		}
		return nil
	})
}

// TestSlowDisk lets every write and sync of one broker's disk take up to half a second, or hang for
// much longer than a follower may lag. The broker leads partitions and follows others: none loses a
// record, and a disk that hangs does not hold up what others can lead until it answers.
func TestSlowDisk(t *testing.T) {
	testenv.All(t)
	for name, hang := range map[string]struct{ least, most time.Duration }{
		"slow":  {100 * time.Millisecond, 500 * time.Millisecond},
		"hangs": {28 * time.Second, 32 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			s := begin(t, 3, testcluster.Disks())
			if name == "hangs" {
				s.excused = []string{"a log directory does not answer"}
			}
			s.perform(func(int) {
				id, led := s.aLeader()
				t.Logf("the disk of broker %d, which leads %v, is held up", id, led)

				s.history.Mark()
				for until := time.Now().Add(longForm(10*time.Second, time.Minute)); time.Now().Before(until); {
					s.Disk(id).Hang(t, hang.least+time.Duration(s.random.Int64N(int64(hang.most-hang.least))))
					s.pass(10 * time.Millisecond)
				}

				s.silences("held up, its partitions", led)
				s.silences("held up, all", allPartitions())
				for p, silence := range s.history.Silences() {
					if silence > 25*time.Second {
						t.Errorf("%s-%d acknowledged nothing for %v: nobody else led it", topic, p, silence)
					}
				}
			})
			s.end()
		})
	}
}
