package main

import (
	"fmt"
	"os"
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
		bucketCodecsOperation(),

		// Compaction.
		amplificationOperation(),
		stateRestoreOperation(),
	} {
		all = append(all, op.measure())
	}
	return all
}

// An operation is a measure of Varve alone.
type operation struct {
	name, about string
	method      string   // a few sentences below the table; may be empty
	shown       []string // its rows
	sides       []string // its columns, whose figures are named by sideFigure; none: it has one
	// run makes o.pairs runs in the empty dir, and reports the figures of each.
	run func(o options, dir string, report func(figures)) error
}

func (op operation) measure() measure {
	return measure{name: op.name, about: op.about, systems: []string{"varve"}, operation: &op}
}

func sideFigure(side, figure string) string { return side + ": " + figure }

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
