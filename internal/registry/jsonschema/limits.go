package jsonschema

import "varve/internal/registry/schema"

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
	comparisonSteps        = 20_000_000
	bytesPerStep           = 32
	maxRecursion           = 10 * schema.MaxDepth
)

// A budget bounds time and stack. Once it is exhausted it stays so, and all results are void.
type budget struct{ steps, depth int }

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
