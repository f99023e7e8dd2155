package health

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/client/kafkaops"
	"varve/internal/cluster/planner"
	"varve/internal/config/feature"
	"varve/metadata"
)

func checkNamed(r Report, name string) Check {
	return r.Checks[slices.IndexFunc(r.Checks, func(c Check) bool { return c.Name == name })]
}

func TestAtRiskIsNeverAFalseZero(t *testing.T) {
	t.Parallel()
	lagOf2 := func(lag metadata.TailLag) func(*State) { return func(s *State) { s.Tails.Lags[2] = lag } }
	for name, c := range map[string]struct {
		state, atRisk string
		change        func(*State)
	}{
		"idle":         {OK, "0 bytes", func(*State) {}},
		"busy":         {OK, "7 bytes", lagOf2(metadata.TailLag{Bytes: 7, Age: time.Second})},
		"behind":       {Warning, "7 bytes", lagOf2(metadata.TailLag{Bytes: 7, Age: time.Hour})},
		"stale":        {Unknown, Unknown, lagOf2(metadata.TailLag{ReportAge: time.Minute})},
		"missing":      {Unknown, Unknown, func(s *State) { delete(s.Tails.Lags, 2) }},
		"unread":       {Unknown, Unknown, func(s *State) { s.Tails = nil }},
		"off":          {Off, Unknown, func(s *State) { s.Tails.Interval = 0 }},
		"not upgraded": {Off, Unknown, func(s *State) { s.Image.BrokerConfigs = nil }},
		"local topic":  {Warning, Unknown, func(s *State) { s.Tails.LocalTopics = 1 }},
		"leaderless":   {Unknown, Unknown, func(s *State) { s.Image.Topics[uuid.UUID{9}].Partitions[0].Leader = -1 }},
		"partial": {Unknown, "at least 7 bytes",
			func(s *State) { s.Tails.Lags = map[metadata.BrokerID]metadata.TailLag{1: {Bytes: 7}} }},
		"dead follower": {OK, "0 bytes", func(s *State) {
			s.Image.Brokers[2].Fenced, s.Tails.Lags[2] = true, metadata.TailLag{Bytes: 7, ReportAge: time.Hour}
		}},
	} {
		s := reported()
		s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: "3"}}
		s.Tails = &Tails{Interval: time.Second, Lags: map[metadata.BrokerID]metadata.TailLag{1: {}, 2: {}, 3: {}}}
		c.change(&s)
		if r := Evaluate(s); checkNamed(r, "tail").State != c.state || r.AtRisk.String() != c.atRisk {
			t.Errorf("%s: %s; %s", name, r.AtRisk, checkNamed(r, "tail"))
		}
	}
}

func TestMovesAndWaitsInAReport(t *testing.T) {
	t.Parallel()
	s := state(func(s *State, p *metadata.Partition) {
		p.TopicID, p.MoveReason = uuid.UUID{9}, planner.Drain
		p.ISR, p.Adding, p.Removing = p.ISR[:2], p.Replicas[2:], p.Replicas[:1]
		b := s.Image.Brokers
		b[1].Draining, b[2].Cordoned, b[4] = true, b[2].Dirs, &metadata.Broker{ID: 4, Fenced: true}
		stuck := planner.Blocked{TopicPartition: p.TopicPartition, Why: "no room"}
		s.Planning = &Planning{planner.Input{Mode: planner.Full, Loads: map[metadata.BrokerID]metadata.BrokerLoad{
			1: {Partitions: map[metadata.TopicPartition]metadata.PartitionLoad{p.TopicPartition: {MoveBytes: 9}}}}},
			[]planner.Blocked{stuck, stuck,
				{Broker: 4, Reason: planner.DeadBroker, Waits: true, Remaining: 61 * time.Second}}}
	})
	r := Evaluate(s)
	const want = "warning: varve.balance is full, 1 move running; broker 1 is draining; broker 2 is cordoned; " +
		"broker 4 is replaced in 2 minutes; some moves are blocked"
	if got := checkNamed(r, "balance"); got.String() != want || !r.Healthy || *r.Moves[0].Bytes != 9 ||
		r.Blocked[0].String() != "blocked, 1 partition such as orders-0: no room" {
		t.Errorf("%s in %+v", got, r)
	}

	s.MayDescribe = func(string) bool { return false }
	if text, err := json.Marshal(Evaluate(s)); err != nil || strings.Contains(string(text), "orders") {
		t.Errorf("%v: a hidden topic is named: %s", err, text)
	}
}

func TestMoveWarning(t *testing.T) {
	t.Parallel()
	r := Report{Brokers: []BrokerStatus{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"},
		{ID: 4, Draining: true}}}
	for _, c := range []struct {
		mode   planner.Mode
		second int32
		want   string
	}{
		{planner.Off, 2, ""}, {planner.Off, 4, "draining"}, {planner.Repair, 2, "share a rack"},
		{planner.Repair, 3, ""}, {planner.Full, 3, "may undo"},
	} {
		r.Balance = c.mode
		got := r.MoveWarning(kafkaops.Move{To: []int32{1, c.second}})
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
