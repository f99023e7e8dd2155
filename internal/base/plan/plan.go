// Package plan describes the consequences of an operation before it runs. A dry run prints the plan, a terminal or a
// form shows it before asking, and the real run checks it before the first change.
package plan

import (
	"fmt"
	"strings"
)

// A Plan lists what an operation changes and removes. The zero value changes nothing.
type Plan struct {
	Changes  []string  `json:"changes,omitempty"` // that remove nothing
	Removals []Removal `json:"removals,omitempty"`
}

// A Removal is a loss of records, rows, offsets, schemas or access.
type Removal struct {
	What string `json:"what"` // follows the word "removes", such as "40 records of topic orders"
	// SideEffect is set if the user has asked for something else, and may not expect the removal.
	SideEffect bool `json:"side_effect,omitempty"`
}

// Change adds a change that removes nothing.
func (p *Plan) Change(format string, args ...any) {
	p.Changes = append(p.Changes, fmt.Sprintf(format, args...))
}

// Remove adds a removal that the user has asked for.
func (p *Plan) Remove(format string, args ...any) {
	p.Removals = append(p.Removals, Removal{What: fmt.Sprintf(format, args...)})
}

// RemoveAsSideEffect adds a removal that Check refuses unless the user allows it.
func (p *Plan) RemoveAsSideEffect(format string, args ...any) {
	p.Removals = append(p.Removals, Removal{What: fmt.Sprintf(format, args...), SideEffect: true})
}

// Add appends another plan.
func (p *Plan) Add(other Plan) {
	p.Changes = append(p.Changes, other.Changes...)
	p.Removals = append(p.Removals, other.Removals...)
}

// Removes reports whether a person should confirm the plan.
func (p Plan) Removes() bool { return len(p.Removals) > 0 }

// Lines returns the plan for people. The removals come last, next to the question.
func (p Plan) Lines() []string {
	lines := append([]string(nil), p.Changes...)
	for _, r := range p.Removals {
		lines = append(lines, "removes "+r.What)
	}
	return lines
}

// maxNamed is how many side effects an error names.
const maxNamed = 3

// Check returns an error if the plan has side effects, unless the user allows them.
func (p Plan) Check(allowLoss bool) error {
	var lost []string
	for _, r := range p.Removals {
		if r.SideEffect {
			lost = append(lost, r.What)
		}
	}
	if allowLoss || len(lost) == 0 {
		return nil
	}

	if len(lost) > maxNamed {
		lost = append(lost[:maxNamed], fmt.Sprintf("and %d more", len(lost)-maxNamed))
	}
	return fmt.Errorf("nothing was changed, because this also removes %s. To accept that, add --allow-loss",
		strings.Join(lost, "; "))
}
