package queues

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

const deliveryLimit = 5 // the default

// A delivery is noted before its acknowledgement is sent. Its times are of one logical clock.
//
// Arrival says nothing about order: a consumer may see a record long after losing its lock. So
// requested is no later than when the fetch was sent, and confirmed is no earlier than the response
// to the acknowledgement, or 0 if the outcome is unknown.
type delivery struct {
	value                string
	count                int
	consumer             string
	requested, confirmed int64
}

// ack is how all consumers acknowledge the delivery; see testdata/clients/README.md.
func (d *delivery) ack() kgo.AckStatus {
	switch kind := kindOf(d.value); {
	case kind == "invalid":
		return kgo.AckReject
	case kind == "poison", kind == "flaky" && d.count < 2:
		return kgo.AckRelease
	}
	return kgo.AckAccept
}

func (d *delivery) isFinal() bool { return d.confirmed != 0 && d.ack() != kgo.AckRelease }

func (d *delivery) String() string {
	return fmt.Sprintf("delivery %d of %q to %s, requested at %d, confirmed at %d",
		d.count, d.value, d.consumer, d.requested, d.confirmed)
}

func kindOf(value string) string {
	kind, _, _ := strings.Cut(value, "-")
	return kind
}

type deadLetter struct {
	value string
	count int
}

// A history is what happened to one record.
type history struct {
	value       string // as produced
	deliveries  []*delivery
	deadLetters []deadLetter
}

// violation returns the rule that is broken, if any, once the group has passed the record.
func (h *history) violation() string {
	var accepted, rejected bool // the broker may have got such an acknowledgement
	var final *delivery
	for _, d := range h.deliveries {
		switch {
		case d.value != h.value:
			return "delivered with a wrong value"
		case d.count < 1 || d.count > deliveryLimit:
			return "delivery count out of range"
		case !d.isFinal():
		case final != nil:
			return "confirmed twice"
		default:
			final = d
		}
		accepted = accepted || d.ack() == kgo.AckAccept
		rejected = rejected || d.ack() == kgo.AckReject
	}
	if final != nil && slices.ContainsFunc(h.deliveries,
		func(d *delivery) bool { return d.requested > final.confirmed }) {
		return "delivered after its confirmation"
	}
	for _, letter := range h.deadLetters {
		switch {
		case letter.value != h.value:
			return "dead letter with a wrong value"
		case final != nil && final.ack() == kgo.AckAccept:
			return "accepted and dead-lettered"
		case !rejected && letter.count < deliveryLimit:
			return "dead-lettered without cause"
		}
	}
	if !accepted && len(h.deadLetters) == 0 {
		return "lost"
	}
	return ""
}

func TestChecker(t *testing.T) {
	t.Parallel()
	type events = [][3]int64 // delivery count, requested, confirmed
	for name, c := range map[string]struct {
		value, delivered string
		events           events
		dead             []deadLetter
		want             string
	}{
		"accepted":          {"a", "a", events{{1, 1, 2}}, nil, ""},
		"response lost":     {"a", "a", events{{1, 1, 0}}, nil, ""},
		"request lost":      {"a", "a", events{{1, 1, 0}, {1, 2, 3}}, nil, ""},
		"seen late":         {"a", "a", events{{2, 2, 3}, {1, 1, 0}}, nil, ""},
		"retried":           {"flaky", "flaky", events{{1, 1, 2}, {2, 3, 4}}, nil, ""},
		"rejected":          {"invalid", "invalid", events{{1, 1, 2}}, []deadLetter{{"invalid", 1}}, ""},
		"exhausted unseen":  {"a", "a", nil, []deadLetter{{"a", 5}, {"a", 5}}, ""},
		"skipped":           {"a", "a", nil, nil, "lost"},
		"not retried":       {"flaky", "flaky", events{{1, 1, 2}}, nil, "lost"},
		"rejection dropped": {"invalid", "invalid", events{{1, 1, 2}}, nil, "lost"},
		"poison dropped":    {"poison", "poison", events{{5, 1, 2}}, nil, "lost"},
		"two holders":       {"a", "a", events{{1, 1, 3}, {1, 2, 4}}, nil, "confirmed twice"},
		"forgotten":         {"a", "a", events{{1, 3, 0}, {1, 1, 2}}, nil, "delivered after its confirmation"},
		"never produced":    {"", "a", events{{1, 1, 2}}, nil, "delivered with a wrong value"},
		"beyond the limit":  {"a", "a", events{{6, 1, 2}}, nil, "delivery count out of range"},
		"wrong letter":      {"a", "a", nil, []deadLetter{{"b", 5}}, "dead letter with a wrong value"},
		"both":              {"a", "a", events{{5, 1, 2}}, []deadLetter{{"a", 5}}, "accepted and dead-lettered"},
		"given up early":    {"a", "a", events{{1, 1, 0}}, []deadLetter{{"a", 1}}, "dead-lettered without cause"},
	} {
		h := history{value: c.value, deadLetters: c.dead}
		for _, e := range c.events {
			h.deliveries = append(h.deliveries,
				&delivery{value: c.delivered, count: int(e[0]), requested: e[1], confirmed: e[2]})
		}
		if got := h.violation(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
