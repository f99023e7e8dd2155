package main

import (
	_ "embed"
	"fmt"
	"os"
	"strings"
	"text/template"
)

// operations are the measures of the page's last table, in its order.
func operations() (all []measure) {
	for _, op := range []operation{
		// Scaling.
		scalingOperation(),

		// Planning.
		planOperation(),

		// Losing everything.
		disasterOperation(),

		// Replacing all brokers.
		statelessOperation(),

		// Losing brokers of topics with one replica.
		takeoverOperation(),

		// Requests for tails.
		tailPutsOperation(),

		// Compression.
		compressionOperation(),

		// Compaction.
		amplificationOperation(),
		stateRestoreOperation(),
	} {
		all = append(all, measure{name: op.name, about: op.about, systems: []string{"varve"}, operation: &op})
	}
	return all
}

// An operation is a measure of Varve alone.
type operation struct {
	name, about string
	method      string   // a few sentences below the table; may be empty
	shown       []string // its rows
	// run makes o.pairs runs in the empty dir, and reports the figures of each.
	run func(o options, dir string, report func(figures)) error
}

func (o options) measureOperation(base string, m measure) (result, error) {
	r := result{measure: m, bySystem: map[string][]figures{}}
	dir, err := tempDir(base, m.name)
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	err = m.operation.run(o, dir, func(f figures) {
		r.bySystem["varve"] = append(r.bySystem["varve"], f)
		fmt.Printf("%s %d/%d %v\n", m.name, len(r.bySystem["varve"]), o.pairs, f)
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", m.name, err)
	}
	return r, err
}

const operationsHeading = "\n## Operations\n"

//go:embed operations.tmpl
var operationsText string

// renderOperations returns what follows operationsHeading.
func (p *page) renderOperations() (string, error) {
	var rows, methods []string
	for _, r := range p.operations {
		op := r.measure.operation
		title := fmt.Sprintf("`%s`: %s", op.name, op.about)
		for _, figure := range op.shown {
			rows = append(rows,
				fmt.Sprintf("| %s | %s | %s |", title, figure, r.series("varve", figure)))
			title = ""
		}
		if op.method != "" {
			methods = append(methods, fmt.Sprintf("**`%s`.** %s", op.name, op.method))
		}
	}
	var b strings.Builder
	err := template.Must(template.New("").Parse(operationsText)).Execute(&b, map[string]any{
		"Run": p.facts, "Rows": rows, "Methods": methods, "Failures": failuresOf(p.operations)})
	return b.String(), err
}
