//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestPause stops a broker by SIGSTOP and lets it go on: it wakes up believing what was so before.
func TestPause(t *testing.T) {
	testenv.All(t)
	// The long form goes on for more than a session, and than clients' and followers' time-outs.
	pauses := []time.Duration{5 * time.Second}
	if *long > 0 {
		pauses = append(pauses, 30*time.Second, 60*time.Second)
	}

	for name, choose := range map[string]func(s *scene) int{
		"leader":                  func(s *scene) int { id, _ := s.aLeader(); return id },
		"controller":              func(s *scene) int { return s.controller() },
		"transaction coordinator": func(s *scene) int { return s.transactionCoordinator() },
	} {
		t.Run(name, func(t *testing.T) {
			s := begin(t, 3)
			s.perform(func(round int) {
				id := choose(s)
				pause := pauses[round%len(pauses)]
				led := s.leaders()[id]
				s.history.Mark()
				s.Broker(id).Pause(t)
				begun := time.Now()
				s.awaitOtherLeaders(id)
				s.pass(pause - time.Since(begun))
				s.Broker(id).Resume(t)
				s.awaitAcks("a broker was stopped for a while")
				s.silences("SIGSTOP of "+pause.String(), led)
			})
			s.end()
		})
	}
	t.Run("all", func(t *testing.T) { testPauseAll(t, pauses) })
}

// beyondSession is more than the 9 s of broker.session.timeout.ms.
const beyondSession = 10 * time.Second

// testPauseAll: nobody is left to take over. All brokers wake up with sessions that have ended, in
// the middle of transactions.
func testPauseAll(t *testing.T, pauses []time.Duration) {
	s := begin(t, 3)
	s.perform(func(round int) {
		pause := max(pauses[round%len(pauses)], beyondSession)
		s.history.Mark()
		for _, b := range s.Brokers() {
			b.Pause(t)
		}
		s.pass(pause)
		for _, b := range s.Brokers() {
			b.Resume(t)
		}

		s.awaitAcks("all brokers were stopped for a while")
		s.silences("SIGSTOP of all brokers for "+pause.String(), allPartitions())
	})
	s.end()
}

// awaitOtherLeaders waits until a broker that answers shows nothing led by broker id, and prints
// how long the cluster took: clients take longer, for they wait for an answer of the stopped
// broker, and may then ask that very one who leads.
func (s *scene) awaitOtherLeaders(id int) {
	s.t.Helper()
	begun := time.Now()
	other := id%len(s.Brokers()) + 1
	testcluster.Eventually(s.t, isrWait, func() error {
		m, err := s.metadataOf(other)
		if err != nil {
			return err
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if int(p.Leader) == id {
					return fmt.Errorf("broker %d still leads %s-%d", id, *t.Topic, p.Partition)
				}
			}
		}
		return nil
	})
	s.t.Logf("new leaders %v after the pause of broker %d began", time.Since(begun).Round(10*time.Millisecond), id)
}
