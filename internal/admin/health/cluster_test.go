package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// state makes a cluster of brokers 1 to 3 with one topic of one partition; change spoils it.
func state(change func(s *State, p *metadata.Partition)) State {
	im := &metadata.Image{Version: 7, Controller: 1, Brokers: map[metadata.BrokerID]*metadata.Broker{},
		Topics: map[metadata.TopicID]*metadata.Topic{}}
	p := &metadata.Partition{Leader: 1, Replicas: []metadata.BrokerID{1, 2, 3}, ISR: []metadata.BrokerID{1, 2, 3}}
	for id := metadata.BrokerID(1); id <= 3; id++ {
		dir := uuid.UUID{byte(id)}
		im.Brokers[id] = &metadata.Broker{ID: id, Host: "host", Port: 9092, Dirs: []metadata.DirID{dir}}
		p.Dirs = append(p.Dirs, dir)
	}
	t := &metadata.Topic{ID: uuid.UUID{9}, Name: "orders", Partitions: []*metadata.Partition{p}}
	im.Topics[t.ID] = t
	ended := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s := State{Image: im, ControllerLive: true, MinISR: func(map[string]string) int { return 2 },
		Sessions: map[metadata.BrokerID]time.Time{1: ended, 2: ended, 3: ended}}
	change(&s, p)
	return s
}

func TestJudge(t *testing.T) {
	ids := func(list ...metadata.BrokerID) []metadata.BrokerID { return list }
	for _, test := range []struct {
		name   string
		change func(s *State, p *metadata.Partition)
		state  string   // of the partition; empty: nothing is wrong with it
		why    []string // what is said, in order
		counts [3]int   // leaderless, under min ISR, under-replicated
	}{
		{"healthy", func(*State, *metadata.Partition) {}, "", nil, [3]int{}},
		{"a fenced follower", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[2].Fenced = true
			p.ISR = ids(1, 3)
		}, UnderReplicated, []string{"broker 2 is fenced since 2026-01-02T03:04:05Z: start it"}, [3]int{0, 0, 1}},
		{"a fenced follower whose session is not known", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[2].Fenced = true
			p.ISR = ids(1, 3)
			s.Sessions = nil
		}, UnderReplicated, []string{"broker 2 is fenced: start it"}, [3]int{0, 0, 1}},
		{"a stopped follower and one that stops", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[2].Fenced = true
			s.Image.Brokers[2].InShutdown = true
			s.Image.Brokers[3].InShutdown = true
			p.ISR = ids(1)
		}, UnderMinISR, []string{"broker 2 is stopped since 2026-01-02T03:04:05Z: start it",
			"broker 3 is shutting down"}, [3]int{0, 1, 1}},
		{"a follower that was never there", func(s *State, p *metadata.Partition) {
			delete(s.Image.Brokers, 3)
			p.ISR = ids(1, 2)
		}, UnderReplicated, []string{"broker 3 is not live: start it"}, [3]int{0, 0, 1}},
		{"a lost directory", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[3].Dirs = []metadata.DirID{{8}}
			p.ISR = ids(1, 2)
		}, UnderReplicated, []string{"log directory 03000000-0000-0000-0000-000000000000 of broker 3 is not online: " +
			"repair its disk and restart the broker, or let it come back with an empty one"}, [3]int{0, 0, 1}},
		{"the lost directory of the last in-sync replica", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[3].Dirs = []metadata.DirID{{8}}
			p.ISR = ids(3)
			p.Leader = metadata.NoBroker
		}, Leaderless, []string{"log directory 03000000-0000-0000-0000-000000000000 of broker 3 is not online: " +
			"repair its disk and restart the broker, and do not wipe that disk, which may have the only copy of the " +
			"last records",
			"no in-sync replica is live: ISR [3]; if none comes back, give up the records that the bucket lacks " +
				"with `varve cluster partitions elect orders -p 0 --unclean`"}, [3]int{1, 1, 1}},
		{"a slow follower", func(_ *State, p *metadata.Partition) { p.ISR = ids(1, 2) },
			UnderReplicated, []string{"broker 3 is live and not in sync: it is catching up with broker 1, or cannot " +
				"reach it (see its log)"}, [3]int{0, 0, 1}},
		{"no leader", func(s *State, p *metadata.Partition) {
			s.Image.Brokers[2].Fenced = true
			p.ISR = ids(2)
			p.Leader = metadata.NoBroker
		}, Leaderless, []string{"broker 2 is fenced since 2026-01-02T03:04:05Z: start it",
			"no in-sync replica is live: ISR [2]; if none comes back, give up the records that the bucket lacks " +
				"with `varve cluster partitions elect orders -p 0 --unclean`"}, [3]int{1, 1, 1}},
		{"a leader that is about to be", func(_ *State, p *metadata.Partition) { p.Leader = metadata.NoBroker },
			Leaderless, []string{"broker 1 can lead and is about to be elected; if it stays so, see the controller's " +
				"log"}, [3]int{1, 0, 0}},
		{"rebuilding", func(_ *State, p *metadata.Partition) {
			p.ISR = ids(1)
			p.Recovery = metadata.Recovering
		},
			UnderMinISR, []string{"broker 1 rebuilds the partition from the bucket",
				"broker 2 is live and not in sync: it is catching up with broker 1, or cannot reach it (see its log)",
				"broker 3 is live and not in sync: it is catching up with broker 1, or cannot reach it (see its log)"},
			[3]int{0, 1, 1}},
		{"a reassignment under way is no fault", func(_ *State, p *metadata.Partition) {
			p.Adding = ids(3)
			p.Removing = ids(1)
			p.ISR = ids(1, 2)
		}, "", nil, [3]int{}},
		{"one replica is enough for one", func(s *State, p *metadata.Partition) {
			p.Replicas = ids(1)
			p.ISR = ids(1)
			p.Dirs = p.Dirs[:1]
		}, "", nil, [3]int{}},
	} {
		t.Run(test.name, func(t *testing.T) {
			checkVerdict(t, Evaluate(state(test.change)), test.state, test.why, test.counts)
		})
	}
}

// checkVerdict checks what judge says of a cluster with one partition.
func checkVerdict(t *testing.T, r Report, state string, why []string, counts [3]int) {
	t.Helper()
	if have := [3]int{r.Leaderless, r.UnderMinISR, r.UnderReplicated}; have != counts {
		t.Errorf("leaderless, under min ISR, under-replicated %v, want %v", have, counts)
	}
	if r.Healthy != (state == "") {
		t.Errorf("healthy %v with %v", r.Healthy, r.Findings)
	}
	if state == "" {
		return
	}
	if len(r.Findings) != 1 || r.Findings[0].State != state || !slices.Equal(r.Findings[0].Why, why) {
		t.Errorf("findings %+v\nwant %s because %q", r.Findings, state, why)
	}
}

// TestJudgeController: without a controller the cluster is not healthy, whatever its partitions
// are.
func TestJudgeController(t *testing.T) {
	for name, change := range map[string]func(*State, *metadata.Partition){
		"none":            func(s *State, _ *metadata.Partition) { s.Image.Controller = metadata.NoBroker },
		"an expired one":  func(s *State, _ *metadata.Partition) { s.ControllerLive = false },
		"(a healthy one)": func(*State, *metadata.Partition) {},
	} {
		r := Evaluate(state(change))
		if want := name == "(a healthy one)"; r.Healthy != want || (r.Controller != metadata.NoBroker) != want {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// TestJudgeTrouble: a broker whose heartbeats are all that reaches Postgres is not healthy, and the
// report says what keeps it from there.
func TestJudgeTrouble(t *testing.T) {
	r := Evaluate(state(func(s *State, _ *metadata.Partition) {
		s.Trouble = map[metadata.BrokerID]string{2: "wrong password"}
	}))
	if r.Healthy || r.Brokers[0].State != BrokerLive || !strings.Contains(r.Brokers[1].State, "wrong password") {
		t.Errorf("%+v", r)
	}
}
