package jsonschema

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// A validator checks one value. A pattern that cannot be run never fails it: a violation is certain, and its
// absence is certain if guesses has not grown.
type validator struct {
	*budget
	guesses int
	scope   []map[string]*node // the dynamic anchors of the nodes entered, outermost first
}

// A violation is formatted late, because those of alternatives are mostly dropped.
type violation struct {
	path   []string // innermost first
	format string
	args   []any
}

func violated(format string, args ...any) *violation { return &violation{format: format, args: args} }

func (e *violation) below(name string) *violation {
	e.path = append(e.path, name)
	return e
}

// Error implements error. It has no values of the payload, since it may be logged.
func (e *violation) Error() string {
	var path strings.Builder
	for _, name := range slices.Backward(e.path) {
		path.WriteString(pathSegment(name))
	}
	return fmt.Sprintf("at %q: ", cmp.Or(path.String(), "/")) + fmt.Sprintf(e.format, e.args...)
}

// evaluated has the names or indexes that subschemas have covered. It is nil unless a keyword needs it.
type evaluated map[any]bool

func (v *validator) validate(n *node, value any, outer evaluated) *violation {
	if n == nil {
		return nil
	}
	defer v.leave()
	number, _ := value.(json.Number)
	if !v.enter(1 + len(number)/bytesPerStep) {
		return violated("too many steps")
	}
	if t := typeOf(value); n.types&t == 0 {
		return violated("got %v, but the schema allows %v", t, n.types)
	}
	if n.enum != nil {
		if _, ok := n.enum[v.key(value)]; !ok {
			return violated("the value is not one of those that enum or const allows")
		}
	}
	if len(n.anchors) > 0 {
		v.scope = append(v.scope, n.anchors)
		defer func() { v.scope = v.scope[:len(v.scope)-1] }()
	}
	var seen evaluated
	if outer != nil || n.unevaluatedProperties != nil || n.unevaluatedItems != nil {
		seen = evaluated{}
	}

	guesses := v.guesses
	var failure *violation
	switch value := value.(type) {
	case string:
		failure = v.text(n, value)
	case json.Number:
		failure = v.number(n, value)
	case []any:
		failure = v.array(n, value, seen)
	case map[string]any:
		failure = v.object(n, value, seen)
	}
	if failure == nil {
		failure = v.combinators(n, value, seen)
	}
	if failure == nil && seen != nil && v.guesses == guesses {
		failure = v.unevaluated(n, value, seen)
	}
	if failure == nil && outer != nil {
		maps.Copy(outer, seen)
	}
	return failure
}

// matches reports whether a value may fit, and whether it certainly does.
func (v *validator) matches(n *node, value any, seen evaluated) (maybe, certainly bool) {
	guesses := v.guesses
	maybe = v.validate(n, value, seen) == nil
	return maybe, maybe && v.guesses == guesses
}

func (b *budget) key(value any) string {
	key := appendKey(nil, value)
	b.spend(1 + len(key)/4)
	return string(key)
}

func (s span) check(count int, keyword string) *violation {
	switch {
	case count < s.min:
		return violated("min%s is %d, but got %d", keyword, s.min, count)
	case count > s.max:
		return violated("max%s is %d, but got %d", keyword, s.max, count)
	}
	return nil
}

func (v *validator) text(n *node, text string) *violation {
	v.spend(len(text) / bytesPerStep)
	if n.pattern != nil && !v.canRun(n.pattern) {
		v.guesses++
	} else if n.pattern != nil && !v.match(n.pattern, text) {
		return violated("the string does not match the pattern %.200q", n.pattern.text)
	}
	return n.length.check(utf8.RuneCountInString(text), "Length")
}

func (v *validator) number(n *node, number json.Number) *violation {
	if cmp.Or(n.minimum.value, n.maximum.value, n.multipleOf) == nil {
		return nil
	}
	r, _ := new(big.Rat).SetString(string(number)) // checkText has bounded it
	v.spend(2*n.steps + (r.Num().BitLen()+r.Denom().BitLen())/8)
	switch {
	case !n.minimum.admits(bound{value: r}, lower):
		return violated("the minimum is %v", n.minimum)
	case !n.maximum.admits(bound{value: r}, upper):
		return violated("the maximum is %v", n.maximum)
	case n.multipleOf != nil && !isMultiple(r, n.multipleOf):
		return violated("the number is not a multiple of %v", bound{value: n.multipleOf})
	}
	return nil
}

func (v *validator) array(n *node, items []any, seen evaluated) *violation {
	v.spend(len(items))
	keys := map[string]bool{}
	possible, certain := 0, 0
	for i, item := range items {
		if failure := v.validate(n.item(i), item, nil); failure != nil {
			return failure.below(strconv.Itoa(i))
		}
		if n.uniqueItems {
			if keys[v.key(item)] = true; len(keys) <= i {
				return violated("the item is a duplicate").below(strconv.Itoa(i))
			}
		}
		maybe, certainly := v.matches(n.contains, item, nil)
		if maybe {
			possible++
		}
		if certainly {
			certain++
		}
		if seen != nil && (n.item(i) != nil || n.contains != nil && maybe) {
			seen[i] = true
		}
	}
	if n.contains != nil && (possible < n.matchCount.min || certain > n.matchCount.max) {
		return n.matchCount.check(possible, "Contains")
	}
	return n.itemCount.check(len(items), "Items")
}

func (v *validator) object(n *node, object map[string]any, seen evaluated) *violation {
	failure := cmp.Or(v.require(n.required, object), n.propertyCount.check(len(object), "Properties"))
	if failure != nil {
		return failure
	}
	// Scalars go first: a tag then rules out an alternative before its subtrees are visited.
	var scalars, nested []string
	for name, value := range object {
		v.spend(2 + len(name)/bytesPerStep)
		switch value.(type) {
		case map[string]any, []any:
			nested = append(nested, name)
		default:
			scalars = append(scalars, name)
		}
	}
	slices.Sort(scalars)
	slices.Sort(nested)
	for _, name := range append(scalars, nested...) {
		if failure := v.property(n, name, object[name], seen); failure != nil {
			return failure.below(name)
		}
	}
	for _, d := range n.dependencies {
		v.spend(1 + len(d.name)/bytesPerStep)
		if _, ok := object[d.name]; ok {
			if failure := cmp.Or(v.require(d.required, object), v.validate(d.schema, object, seen)); failure != nil {
				return failure
			}
		}
	}
	return nil
}

func (v *validator) require(names []string, object map[string]any) *violation {
	for _, name := range names {
		v.spend(1 + len(name)/bytesPerStep)
		if _, ok := object[name]; !ok {
			return violated("the required property %.200q is missing", name)
		}
	}
	return nil
}

func (v *validator) property(n *node, name string, value any, seen evaluated) *violation {
	if n.propertyNames != nil && v.validate(n.propertyNames, name, nil) != nil {
		return violated("the name does not match propertyNames")
	}
	schemas, certain := v.propertySchemas(make([]*node, 0, 2), n, name)
	if !certain {
		v.guesses++
	}
	for _, subschema := range schemas {
		if subschema.isFalse() {
			return violated("the schema does not allow this property")
		}
		if failure := v.validate(subschema, value, nil); failure != nil {
			return failure
		}
		if seen != nil {
			seen[name] = true
		}
	}
	return nil
}

func (v *validator) combinators(n *node, value any, seen evaluated) *violation {
	var branch *node
	if n.condition != nil {
		if maybe, certainly := v.matches(n.condition, value, seen); certainly {
			branch = n.then
		} else if !maybe {
			branch = n.otherwise
		}
	}
	for _, parts := range [][]*node{{n.ref, v.dynamicTarget(n), branch}, n.allOf} {
		for _, part := range parts {
			if failure := v.validate(part, value, seen); failure != nil {
				return failure
			}
		}
	}
	if _, certainly := v.matches(n.not, value, nil); n.not != nil && certainly {
		return violated(`the value matches the schema under "not"`)
	}
	return cmp.Or(v.alternatives("anyOf", n.anyOf, n.anyOfSelector, value, seen),
		v.alternatives("oneOf", n.oneOf, n.oneOfSelector, value, seen))
}

func (v *validator) dynamicTarget(n *node) *node {
	if n.dynamicAnchor != "" && v.spend(len(v.scope)*(1+len(n.dynamicAnchor)/bytesPerStep)) {
		for _, anchors := range v.scope {
			if target := anchors[n.dynamicAnchor]; target != nil {
				return target
			}
		}
	}
	return n.dynamicRef
}

func (v *validator) alternatives(keyword string, all []*node, s *selector, value any, seen evaluated) *violation {
	var candidates []*violation // of the alternatives for the value's type
	matched, certain := len(all) == 0, 0
	for _, alternative := range v.candidates(s, all, value) {
		guesses := v.guesses
		failure := v.validate(alternative, value, seen)
		matched = matched || failure == nil
		switch {
		case v.exhausted():
			return failure
		case failure != nil && len(candidates) < 2 && alternative.types&typeOf(value) != 0:
			candidates = append(candidates, failure)
		case failure == nil && keyword == "anyOf" && seen == nil:
			return nil
		case failure == nil && v.guesses == guesses:
			certain++
		}
	}
	switch {
	case keyword == "oneOf" && certain > 1:
		return violated("the value matches %d alternatives of oneOf", certain)
	case matched:
		return nil
	case len(candidates) == 1:
		return candidates[0]
	}
	return violated("the value matches no alternative of %s", keyword)
}

func (v *validator) unevaluated(n *node, value any, seen evaluated) *violation {
	check := func(subschema *node, key, child any) *violation {
		if seen[key] {
			return nil
		}
		seen[key] = true
		return v.validate(subschema, child, nil)
	}
	if object, ok := value.(map[string]any); ok && n.unevaluatedProperties != nil {
		for _, name := range sortedKeys(object) {
			if failure := check(n.unevaluatedProperties, name, object[name]); failure != nil {
				return failure.below(name)
			}
		}
	}
	if items, ok := value.([]any); ok && n.unevaluatedItems != nil {
		for i, item := range items {
			if failure := check(n.unevaluatedItems, i, item); failure != nil {
				return failure.below(strconv.Itoa(i))
			}
		}
	}
	return nil
}
