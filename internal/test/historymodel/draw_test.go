package historymodel

import (
	"fmt"
	"math/rand/v2"
	"strconv"
)

// Arguments are drawn from few values, so that steps meet. Steps name a topic by its label, t1 or
// t2, which stays when the topic gets another name.

// A drawer draws the arguments of a step.
type drawer struct {
	*rand.Rand
	w *world
}

func (d drawer) oneOf(values ...string) string { return values[d.IntN(len(values))] }

func (d drawer) name() string   { return d.oneOf("a", "b", "c") }
func (d drawer) key() string    { return d.oneOf("x", "y", "z") }
func (d drawer) broker() string { return d.oneOf("1", "2") }

// keys returns those of a batch. One that begins with a minus gets a tombstone.
func (d drawer) keys() string {
	keys := d.oneOf("", "", "-") + d.key()
	if d.IntN(4) == 0 {
		keys += "," + d.keys()
	}
	return keys
}

func (d drawer) newLabel() string { return fmt.Sprint("t", len(d.w.model.topics)+1) }

// topic returns the label of a topic in one of the states.
func (d drawer) topic(states ...topicState) string {
	var labels []string
	for _, state := range states {
		for _, t := range d.w.model.in(state) {
			labels = append(labels, t.label)
		}
	}
	if len(labels) == 0 {
		return "t0"
	}
	return d.oneOf(labels...)
}

func noArguments(drawer) []string { return nil }

// topic returns the topic with a label. The step needs it to be in one of the states.
func (w *world) topic(label string, states ...topicState) *topic {
	for _, state := range states {
		if t := w.model.find(func(t *topic) bool { return t.label == label && t.state == state }); t != nil {
			return t
		}
	}
	panic(errImpossible)
}

func (w *world) node(id string) *node { return w.nodes[number(id)-1] }

func number(text string) int {
	n, err := strconv.Atoi(text)
	must(err)
	return n
}
