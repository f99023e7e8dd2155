package jsonschema

import (
	"crypto/sha256"
	"encoding/json"
	"math/big"
	"strings"
)

// A node is a subschema, in one spelling for all drafts. A nil node accepts everything.
type node struct {
	types      typeSet
	enum       map[string]any // with const, by appendKey; nil: any value
	hasDefault bool

	annotations *annotated // may be nil

	// For the changes of type that Confluent's registry allows.
	impliedTypes   typeSet // an object if there are properties, an array if there are items
	isConnectBytes bool

	minimum, maximum bound
	multipleOf       *big.Rat
	length           span
	pattern          *pattern

	properties                           map[string]*node
	patterns                             []patternProperty
	names, required                      []string // sorted; names are those of properties
	additionalProperties, propertyNames  *node
	dependencies                         []dependency
	propertyCount, itemCount, matchCount span // matchCount is of contains

	prefixItems     []*node
	items, contains *node
	uniqueItems     bool

	allOf, anyOf, oneOf                     []*node
	ref, not, condition, then, otherwise    *node
	unevaluatedProperties, unevaluatedItems *node

	anyOfSelector, oneOfSelector *selector

	dynamicRef    *node            // the target, unless an outer resource has dynamicAnchor
	dynamicAnchor string           // empty: the target is fixed
	anchors       map[string]*node // the dynamic anchors of the node's resource

	// Nodes are equal if these three fields are.
	digest   [sha256.Size]byte // of all keywords but those that arity counts
	arity    [4]int            // of allOf, anyOf, oneOf and ref
	children []*node

	steps int // that a pass over the node's own keywords takes
}

type patternProperty struct {
	*pattern
	schema *node
}

// A dependency applies to objects that have a property.
type dependency struct {
	name     string
	required []string
	schema   *node
}

// A span is an inclusive range of counts.
type span struct{ min, max int }

// A bound is a minimum or maximum. Its zero value is none.
type bound struct {
	value     *big.Rat
	exclusive bool
}

// The sides of a bound.
const (
	lower = -1
	upper = 1
)

// admits reports whether b is at least as loose as other.
func (b bound) admits(other bound, side int) bool {
	if b.value == nil || other.value == nil {
		return b.value == nil
	}
	order := b.value.Cmp(other.value)
	return order == side || order == 0 && (!b.exclusive || other.exclusive)
}

func (b bound) tighter(other bound, side int) bound {
	if b.admits(other, side) {
		return other
	}
	return b
}

// String describes the bound in a message.
func (b bound) String() string {
	switch {
	case b.value == nil:
		return "none"
	case b.exclusive:
		return formatNumber(b.value) + " (exclusive)"
	}
	return formatNumber(b.value)
}

type typeSet uint8

const (
	nullType typeSet = 1 << iota
	booleanType
	integerType
	fractionType
	stringType
	arrayType
	objectType

	numberType = integerType | fractionType
	anyType    = objectType<<1 - 1
)

var typeNames = []string{"null", "boolean", "integer", "number", "string", "array", "object"}

// String lists the types in a message.
func (t typeSet) String() string {
	if t&fractionType != 0 {
		t &^= integerType
	}
	var names []string
	for i, name := range typeNames {
		if t&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return "no value"
	}
	return strings.Join(names, " or ")
}

func typeOf(value any) typeSet {
	switch value := value.(type) {
	case bool:
		return booleanType
	case json.Number:
		if _, exponent := decimal(value); exponent < 0 {
			return fractionType
		}
		return integerType
	case string:
		return stringType
	case []any:
		return arrayType
	case map[string]any:
		return objectType
	}
	return nullType
}

func (n *node) isFalse() bool { return n != nil && n.types == 0 }

func (n *node) item(i int) *node {
	if i < len(n.prefixItems) {
		return n.prefixItems[i]
	}
	return n.items
}

// propertySchemas appends the subschemas that are known to apply to a property. certain is false if a pattern
// cannot be run.
func (b *budget) propertySchemas(to []*node, n *node, name string) (schemas []*node, certain bool) {
	schemas, certain = to, true
	if !b.spend(1 + len(name)/bytesPerStep) {
		return schemas, certain
	}
	if declared := n.properties[name]; declared != nil {
		schemas = append(schemas, declared)
	}
	for _, p := range n.patterns {
		certain = certain && b.canRun(p.pattern)
		if b.match(p.pattern, name) {
			schemas = append(schemas, p.schema)
		}
	}
	if len(schemas) == len(to) && certain && n.additionalProperties != nil {
		schemas = append(schemas, n.additionalProperties)
	}
	return schemas, certain
}
