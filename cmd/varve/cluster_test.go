package main

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// state makes a cluster of brokers 1 to 3 with one topic of one partition; change spoils it.
func state(change func(s *clusterState, p *metadata.Partition)) clusterState {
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
	s := clusterState{image: im, controllerLive: true, minISR: func(map[string]string) int { return 2 },
		sessions: map[metadata.BrokerID]time.Time{1: ended, 2: ended, 3: ended}}
	change(&s, p)
	return s
}

// TestMistakesAreNotAnswers: scripts go by the exit status.
func TestMistakesAreNotAnswers(t *testing.T) {
	mistakes := map[string]int{"stauts": 1, "cluster status more": exitCannotTell,
		"cluster status --no-such": exitCannotTell}
	var addGroups func(path string, of *cobra.Command)
	addGroups = func(path string, of *cobra.Command) {
		for _, cmd := range of.Commands() {
			if inner := path + cmd.Name() + " "; cmd.HasSubCommands() {
				mistakes[inner+"stauts"] = 1
				addGroups(inner, cmd)
			}
		}
	}
	addGroups("", root())
	if mistakes["security user stauts"] == 0 {
		t.Errorf("the tree lacks commands: %v", mistakes)
	}

	for args, code := range mistakes {
		if _, err := runVarve(t, strings.Fields(args)...); err == nil || exitCode(err) != code {
			t.Errorf("varve %s: %v", args, err)
		}
	}
}

// TestUnregisterNamesTheSettingOnce: an error about the URL names the setting, as other commands
// do.
func TestUnregisterNamesTheSettingOnce(t *testing.T) {
	cmd := root()
	cmd.SetArgs([]string{"cluster", "unregister", "3", "--url",
		"postgres://varve@" + goneServer(t) + "/varve?default_query_exec_mode=exec"})
	if err := cmd.Execute(); err == nil || strings.Count(err.Error(), "varve.metadata.url") != 1 {
		t.Errorf("a URL that Varve refuses: %v", err)
	}
}

// TestUnregisterRefusesInASentence: the name of a Kafka error code means nothing to an operator.
func TestUnregisterRefusesInASentence(t *testing.T) {
	database := testpg.URL(t)
	_, err := runVarve(t, "cluster", "unregister", "3", "--url", database)
	if err == nil || err.Error() != "unregister broker: broker 3 is not registered" {
		t.Errorf("a broker that never joined: %v", err)
	}
}

func TestJudge(t *testing.T) {
	ids := func(list ...metadata.BrokerID) []metadata.BrokerID { return list }
	for _, test := range []struct {
		name   string
		change func(s *clusterState, p *metadata.Partition)
		state  string   // of the partition; empty: nothing is wrong with it
		why    []string // what is said, in order
		counts [3]int   // leaderless, under min ISR, under-replicated
	}{
		{"healthy", func(*clusterState, *metadata.Partition) {}, "", nil, [3]int{}},
		{"a fenced follower", func(s *clusterState, p *metadata.Partition) {
			s.image.Brokers[2].Fenced = true
			p.ISR = ids(1, 3)
		}, underReplicated, []string{"broker 2 is fenced since 2026-01-02T03:04:05Z: start it"}, [3]int{0, 0, 1}},
		{"a fenced follower whose session is not known", func(s *clusterState, p *metadata.Partition) {
			s.image.Brokers[2].Fenced = true
			p.ISR = ids(1, 3)
			s.sessions = nil
		}, underReplicated, []string{"broker 2 is fenced: start it"}, [3]int{0, 0, 1}},
		{"a stopped follower and one that stops", func(s *clusterState, p *metadata.Partition) {
			s.image.Brokers[2].Fenced = true
			s.image.Brokers[2].InShutdown = true
			s.image.Brokers[3].InShutdown = true
			p.ISR = ids(1)
		}, underMinISR, []string{"broker 2 is stopped since 2026-01-02T03:04:05Z: start it",
			"broker 3 is shutting down"}, [3]int{0, 1, 1}},
		{"a follower that was never there", func(s *clusterState, p *metadata.Partition) {
			delete(s.image.Brokers, 3)
			p.ISR = ids(1, 2)
		}, underReplicated, []string{"broker 3 is not live: start it"}, [3]int{0, 0, 1}},
		{"a lost directory", func(s *clusterState, p *metadata.Partition) {
			s.image.Brokers[3].Dirs = []metadata.DirID{{8}}
			p.ISR = ids(1, 2)
		}, underReplicated, []string{"log directory 03000000-0000-0000-0000-000000000000 of broker 3 is not online: " +
			"repair its disk and restart the broker, or let it come back with an empty one"}, [3]int{0, 0, 1}},
		{"a slow follower", func(_ *clusterState, p *metadata.Partition) { p.ISR = ids(1, 2) },
			underReplicated, []string{"broker 3 is live and not in sync: it is catching up with broker 1, or cannot " +
				"reach it (see its log)"}, [3]int{0, 0, 1}},
		{"no leader", func(s *clusterState, p *metadata.Partition) {
			s.image.Brokers[2].Fenced = true
			p.ISR = ids(2)
			p.Leader = metadata.NoBroker
		}, leaderless, []string{"broker 2 is fenced since 2026-01-02T03:04:05Z: start it",
			"no in-sync replica is live: ISR [2]; if none comes back, elect uncleanly with kafka-leader-election " +
				"--election-type unclean to rebuild from the bucket"}, [3]int{1, 1, 1}},
		{"a leader that is about to be", func(_ *clusterState, p *metadata.Partition) { p.Leader = metadata.NoBroker },
			leaderless, []string{"broker 1 can lead and is about to be elected; if it stays so, see the controller's " +
				"log"}, [3]int{1, 0, 0}},
		{"rebuilding", func(_ *clusterState, p *metadata.Partition) {
			p.ISR = ids(1)
			p.Recovery = metadata.Recovering
		},
			underMinISR, []string{"broker 1 rebuilds the partition from the bucket after an unclean election",
				"broker 2 is live and not in sync: it is catching up with broker 1, or cannot reach it (see its log)",
				"broker 3 is live and not in sync: it is catching up with broker 1, or cannot reach it (see its log)"},
			[3]int{0, 1, 1}},
		{"a reassignment under way is no fault", func(_ *clusterState, p *metadata.Partition) {
			p.Adding = ids(3)
			p.Removing = ids(1)
			p.ISR = ids(1, 2)
		}, "", nil, [3]int{}},
		{"one replica is enough for one", func(s *clusterState, p *metadata.Partition) {
			p.Replicas = ids(1)
			p.ISR = ids(1)
			p.Dirs = p.Dirs[:1]
		}, "", nil, [3]int{}},
	} {
		t.Run(test.name, func(t *testing.T) {
			checkVerdict(t, judge(state(test.change)), test.state, test.why, test.counts)
		})
	}
}

// checkVerdict checks what judge says of a cluster with one partition.
func checkVerdict(t *testing.T, r clusterReport, state string, why []string, counts [3]int) {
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
	for name, change := range map[string]func(*clusterState, *metadata.Partition){
		"none":            func(s *clusterState, _ *metadata.Partition) { s.image.Controller = metadata.NoBroker },
		"an expired one":  func(s *clusterState, _ *metadata.Partition) { s.controllerLive = false },
		"(a healthy one)": func(*clusterState, *metadata.Partition) {},
	} {
		r := judge(state(change))
		if want := name == "(a healthy one)"; r.Healthy != want || (r.Controller != metadata.NoBroker) != want {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// TestJudgeTrouble: a broker whose heartbeats are all that reaches Postgres is not healthy, and the
// report says what keeps it from there.
func TestJudgeTrouble(t *testing.T) {
	r := judge(state(func(s *clusterState, _ *metadata.Partition) {
		s.trouble = map[metadata.BrokerID]string{2: "wrong password"}
	}))
	if r.Healthy || r.Brokers[0].State != brokerLive || !strings.Contains(r.Brokers[1].State, "wrong password") {
		t.Errorf("%+v", r)
	}
}

// TestPrintReport shows what people read, and that only the first partitions are explained unless
// all are asked for.
func TestPrintReport(t *testing.T) {
	// One broker of three is fenced, and 30 partitions lack it.
	r := judge(state(func(s *clusterState, p *metadata.Partition) {
		s.image.Brokers[2].Fenced = true
		p.ISR = []metadata.BrokerID{1, 3}
		t := s.image.Topics[uuid.UUID{9}]
		for i := int32(1); i < 30; i++ {
			next := *p
			next.TopicPartition.Partition = i
			t.Partitions = append(t.Partitions, &next)
		}
	}))

	var some, all bytes.Buffer
	if err := printReport(&some, r, false); err != nil {
		t.Fatal(err)
	}
	if err := printReport(&all, r, true); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"controller: broker 1\n",
		"2       host:9092  -     0      30        fenced since 2026-01-02T03:04:05Z\n",
		"partitions: 30, leaderless 0, under min ISR 0, under-replicated 30, being reassigned 0\n",
		"orders-0 is under-replicated (leader 1, ISR [1 3] of [1 2 3]): broker 2 is fenced since " +
			"2026-01-02T03:04:05Z: start it\n",
		"and 10 more: --all explains them\nnot healthy\n"} {
		if !strings.Contains(some.String(), want) {
			t.Errorf("no %q in\n%s", want, some.String())
		}
	}
	if n := strings.Count(all.String(), "orders-"); n != 30 {
		t.Errorf("--all explains %d of 30", n)
	}
}
