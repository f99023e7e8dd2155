package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/planner"
	"varve/metadata"
)

const (
	// maxLoadAge is the age from which a broker's report of sizes no longer counts.
	maxLoadAge = 2 * time.Minute
	// maxExamples is how many partitions a Blocked names.
	maxExamples = 5
)

// LoadOf returns what the leader of p has recently reported of it, or nil for both.
func LoadOf(in planner.Input, p *metadata.Partition) (localBytes, moveBytes *int64) {
	broker := in.Loads[p.Leader]
	load, found := broker.Partitions[p.TopicPartition]
	if !found || broker.Age > maxLoadAge {
		return nil, nil
	}
	return &load.LocalBytes, &load.MoveBytes
}

// DescribeMove adds the topic's name and the size to a move in in.Image.
func DescribeMove(in planner.Input, m planner.Move) kafkaops.Move {
	out := kafkaops.Move{Topic: in.Image.Topics[m.TopicID].Name, Partition: m.Partition,
		From: convertIDs[int32](m.From), To: convertIDs[int32](m.To), Reason: cmp.Or(m.Reason, kafkaops.ManualMove),
		Bytes: new(int64)}
	_, each := LoadOf(in, in.Image.Partition(m.TopicPartition))
	if !m.Cancel {
		for range out.Adding() {
			out.Bytes = kafkaops.AddSizes(out.Bytes, each)
		}
	}
	return out
}

// RunningMoves returns the reassignments in in.Image, by topic and partition.
func RunningMoves(in planner.Input) []kafkaops.Move {
	moves := []kafkaops.Move{}
	for _, t := range metadata.TopicsByName(in.Image.Topics) {
		for i, p := range t.Partitions {
			if p.Reassigning() {
				moves = append(moves, DescribeMove(in, planner.Move{Reason: p.MoveReason, From: p.OriginalReplicas(),
					To:             kafkaops.Without(p.Replicas, p.Removing),
					TopicPartition: metadata.TopicPartition{TopicID: t.ID, Partition: int32(i)}}))
			}
		}
	}
	return moves
}

func convertIDs[To, From ~int32](ids []From) []To {
	out := make([]To, len(ids))
	for i, id := range ids {
		out[i] = To(id)
	}
	return out
}

// Blocked is one cause for which the controller does not move replicas.
type Blocked struct {
	Why        string   `json:"why"`
	Waiting    bool     `json:"waiting"`            // it may pass without an operator
	Partitions int      `json:"partitions"`         // 0: it is about a broker or the cluster
	Examples   []string `json:"examples,omitempty"` // some partitions or topics that the reader may describe
}

// String returns one line, which is not escaped.
func (b Blocked) String() string {
	text := "blocked"
	if b.Waiting {
		text = "waiting"
	}
	if b.Partitions > 0 {
		text += ", " + textfmt.Count(b.Partitions, "partition")
	}
	if len(b.Examples) > 0 {
		text += " such as " + strings.Join(b.Examples, ", ")
	}
	return text + ": " + b.Why
}

// GroupBlocked merges entries with the same cause. mayDescribe accepts the topics that may be named; nil: all.
func GroupBlocked(im *metadata.Image, entries []planner.Blocked, mayDescribe func(topic string) bool) []Blocked {
	type member struct {
		group int
		metadata.TopicPartition
	}
	groups, counted := []Blocked{}, map[member]bool{}
	for _, e := range entries {
		why := e.Why
		if e.Remaining > 0 {
			why += " (at most " + minutesText(e.Remaining) + " left)"
		}
		i := slices.IndexFunc(groups, func(b Blocked) bool { return b.Why == why })
		if i < 0 {
			i, groups = len(groups), append(groups, Blocked{Why: why, Waiting: e.Waits})
		}
		t := im.Topics[e.TopicID]
		if t == nil || counted[member{i, e.TopicPartition}] {
			continue
		}
		counted[member{i, e.TopicPartition}] = true

		name, partitions := fmt.Sprint(t.Name, "-", e.Partition), 1
		if e.Partition < 0 {
			name, partitions = t.Name+"-*", len(t.Partitions)
		}
		groups[i].Partitions += partitions
		if len(groups[i].Examples) < maxExamples && (mayDescribe == nil || mayDescribe(t.Name)) {
			groups[i].Examples = append(groups[i].Examples, name)
		}
	}
	return groups
}

// minutesText rounds up to minutes, so that --watch does not see a change each time.
func minutesText(d time.Duration) string { return textfmt.Count(int(math.Ceil(d.Minutes())), "minute") }

// MoveWarning says why the controller would undo a manual move or why it cannot finish, or nothing.
func (r Report) MoveWarning(m kafkaops.Move) string {
	used, usable := map[string]bool{}, map[string]bool{}
	for _, b := range r.Brokers {
		isTarget := slices.Contains(m.To, int32(b.ID))
		switch {
		case isTarget && b.Draining:
			return fmt.Sprintf("broker %d is draining, so the controller will move this replica away again", b.ID)
		case isTarget && b.IsDown():
			return fmt.Sprintf("broker %d is not live, so the move cannot finish until it is back", b.ID)
		case isTarget:
			used[b.Rack], usable[b.Rack] = true, true
		case !b.IsDown() && !b.Draining && !b.Cordoned:
			usable[b.Rack] = true
		}
	}
	const remedy = " after varve.balance.manual.hold.ms, unless the topic has varve.balance.enable=false"
	switch {
	case r.Balance == "" || r.Balance == planner.Off:
	case len(used) < min(len(m.To), len(usable)):
		return "replicas share a rack, so the controller will spread them again" + remedy
	case r.Balance == planner.Full:
		return "if the brokers are uneven, the controller may undo this" + remedy
	}
	return ""
}
