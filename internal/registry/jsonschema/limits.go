package jsonschema

import (
	"time"

	"varve/internal/registry/schema"
)

// The limits of a schema with its dependencies.
const (
	maxSubschemas    = 10_000  // the library's time is quadratic in them
	maxPathBytes     = 8 << 20 // of all subschemas' paths, which the library keeps
	maxIDBytes       = 2048
	maxPatternWeight = 1 << 18 // of all patterns, as package regex counts

	// The library copies its index of subschemas for each target of a reference that is not in it.
	maxIndexCopies = 4_000_000 // such targets times subschemas
)

// The limits of a number, which is expanded for exact arithmetic.
const (
	maxNumberBytes = 1000
	maxExponent    = 999
)

// The limits of one validation or comparison. A step is about one map look-up.
const (
	baseValidationSteps    = 100_000
	validationStepsPerByte = 25
	maxProductSteps        = 20_000_000 // of those that the schema's size adds for each byte
	comparisonSteps        = 20_000_000
	bytesPerStep           = 32
	maxRecursion           = 10 * schema.MaxDepth
)

// The limits of patterns that need backtracking, whose steps the library does not count.
const (
	maxBacktrackingBytes = 4096        // of one pattern
	maxBacktrackingStack = 1 << 20     // ints
	maxBacktrackingTime  = time.Second // of one validation
)

// A budget bounds time and stack. Once it is exhausted it stays so, and all results are void.
type budget struct {
	steps, depth int

	backtracks  bool // false in comparisons, whose results must not depend on time
	backtracked time.Duration
	unsupported *pattern // the last one that could not be run
}

func (b *budget) exhausted() bool { return b.steps < 0 }

// spend reports whether work may go on.
func (b *budget) spend(steps int) bool {
	b.steps -= steps
	return !b.exhausted()
}

// enter is spend for a recursive call, which has to call leave in any case.
func (b *budget) enter(steps int) bool {
	if b.depth++; b.depth > maxRecursion {
		b.steps = -1
	}
	return b.spend(steps)
}

func (b *budget) leave() { b.depth-- }
