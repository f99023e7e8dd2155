package jsonschema

import (
	"fmt"
	"slices"
	"strconv"

	"varve/internal/registry/schema"
)

const (
	maxFindings = 50
	// maxEagerUnions is how many of a writer's unions are multiplied out without first trying to ignore them.
	maxEagerUnions = 3
	// callSteps pays for the allocations of comparing two subschemas.
	callSteps = 40
)

// CanRead returns why a value that is valid for the writer may be invalid for s. Like Confluent, it lets pass a
// newly required property with a default, alternatives of oneOf that overlap, a type that the writer only implies,
// and another type for Kafka Connect's bytes.
func (s *Schema) CanRead(writer schema.Schema, policy schema.Policy) []schema.Incompatibility {
	c := comparison{budget: &budget{steps: comparisonSteps}, lenient: policy == schema.Lenient,
		results: map[string]findings{}, equals: map[pair]bool{}}
	var found findings
	if w, ok := writer.(*Schema); !ok {
		found = finding("TYPE_CHANGED", "", "the writer's schema is not a JSON Schema")
	} else if !c.equal(s.root, w.root, true) {
		found = c.compare(s.root, w.root)
	}
	if c.exhausted() {
		found = finding("SCHEMA_TOO_COMPLEX", "", "the schemas take too many steps to compare; simplify their "+
			"combinators, or set the compatibility level to NONE")
	}
	found = found.below("#")
	for i := range found {
		if found[i].Path == "#" {
			found[i].Path = "#/"
		}
	}
	return found
}

// findings have paths that are relative to the subschemas compared. They are shared, so methods copy them.
type findings []schema.Incompatibility

func finding(kind, path, format string, args ...any) findings {
	return findings{{Kind: kind, Path: path, Reason: fmt.Sprintf(format, args...)}}
}

func (f *findings) add(more findings) {
	for _, one := range more {
		if len(*f) < maxFindings && !slices.Contains(*f, one) {
			*f = append(slices.Clip(*f), one)
		}
	}
}

func (f findings) below(path string) findings {
	f = slices.Clone(f)
	for i := range f {
		f[i].Path = path + f[i].Path
	}
	return f
}

// as reports the first finding under another kind, after a sentence of context.
func (f findings) as(kind, context string) findings {
	if f == nil {
		return nil
	}
	return finding(kind, f[0].Path, "%s: %.500s", context, f[0].Reason)
}

type comparison struct {
	*budget
	equals  map[pair]bool
	lenient bool
	exact   bool // below "not", where an exception would turn into its opposite

	// A pair that is being compared counts as compatible, which ends recursion. assumed lists the compatible
	// results in order, to forget those that may rest on a pair that then fails.
	results map[string]findings
	assumed []string
}

// compare returns why r may refuse a value that fits all of written.
func (c *comparison) compare(r *node, written ...*node) findings {
	if r == nil || !c.spend(callSteps) {
		return nil
	}
	w := c.with(writer{types: anyType}, written...)
	if len(r.oneOf) > 1 && r.anyOf == nil && w.some(func(n *node) bool { return len(n.anyOf) > 1 }) &&
		!w.some(func(n *node) bool { return n.oneOf != nil }) {
		return finding("COMBINED_TYPE_CHANGED", "", "the reader has oneOf where the writer has anyOf")
	}
	if c.lenient && w.width() > c.with(writer{}, r).width() { // else a removed object would fit almost any other
		c.lenient = false
		defer func() { c.lenient = true }()
	}
	return c.fitOnce(r, w)
}

// fitOnce is fit for a subschema that may be shared or recursive.
func (c *comparison) fitOnce(r *node, w writer) findings {
	if r == nil || !c.spend(callSteps*len(w.parts)) || c.isPart(r, w) {
		return nil
	}
	text := fmt.Appendf(nil, "%t%t%p %d ", c.exact, c.lenient, r, w.types)
	for _, part := range w.parts {
		if part.digest != anything.digest || c.exact { // the others only lead to parts and unions
			text = fmt.Appendf(text, "%p", part)
		}
	}
	for _, union := range w.unions {
		text = fmt.Appendf(text, "%p", union)
	}
	key := string(text)
	found, known := c.results[key]
	if !known {
		mark := len(c.assumed)
		c.results[key], c.assumed = nil, append(c.assumed, key)
		found = c.fit(r, w)
		if found != nil {
			for _, stale := range c.assumed[mark:] {
				delete(c.results, stale)
			}
			c.results[key], c.assumed = found, c.assumed[:mark]
		}
	}
	return c.charge(found)
}

// charge pays for the copies that the caller makes of findings.
func (c *comparison) charge(found findings) findings {
	for _, f := range found {
		if !c.spend(callSteps + len(f.Path)/2) {
			return nil
		}
	}
	return found
}

func (c *comparison) isPart(r *node, w writer) bool {
	return w.some(func(part *node) bool { return c.equal(r, part, false) })
}

// fit returns why r may refuse a value of w. It splits the writer's unions into their alternatives.
func (c *comparison) fit(r *node, w writer) (found findings) {
	if r == nil || w.types == 0 {
		return nil
	}
	defer c.leave()
	steps := callSteps + r.steps
	for _, part := range w.parts {
		steps += r.steps + part.steps
	}
	if !c.enter(steps) || c.isPart(r, w) {
		return nil
	}
	if i := slices.IndexFunc(w.parts, func(part *node) bool { return part.enum != nil }); i >= 0 {
		return c.values(r, w, w.parts[i].enum)
	}
	if !c.exact {
		w.types = w.impliedTypes()
	}
	if len(w.unions) == 0 || len(w.unions) > maxEagerUnions {
		if found = c.charge(c.keywords(r, w)); found == nil || len(w.unions) == 0 {
			return found
		}
	}
	rest := writer{w.types, w.parts, w.unions[1:]}
	for _, alternative := range w.unions[0] {
		if found = c.fit(r, c.with(rest, alternative)); found != nil {
			break
		}
	}
	return found
}

// values tries each value of a writer's enum.
func (c *comparison) values(r *node, w writer, enum map[string]any) (found findings) {
	v := validator{budget: c.budget}
	for _, key := range sortedKeys(enum) {
		value := enum[key]
		if !c.spend(10+len(key)/4) || len(found) == maxFindings || typeOf(value)&w.types == 0 ||
			w.some(func(part *node) bool { return v.validate(part, value, nil) != nil }) {
			continue
		}
		if _, certainly := v.matches(r, value, nil); !certainly {
			kind := "ENUM_ARRAY_NARROWED"
			if r.types&typeOf(value) == 0 {
				kind = "TYPE_CHANGED"
			}
			found.add(finding(kind, "", "the writer allows the value %.200s, and the reader does not", marshal(value)))
		}
	}
	return c.charge(found)
}

// isDecimalFormatChange reports whether only the JSON type of Kafka Connect's bytes differs. Its converter writes a
// decimal as a string or as a number, and reads both.
func (c *comparison) isDecimalFormatChange(r *node, w writer) bool {
	return r.isConnectBytes && !c.exact && r.types&w.types == 0 && (r.types|w.types)&^(stringType|numberType) == 0 &&
		w.some(func(n *node) bool { return n.isConnectBytes })
}

// keywords checks each keyword of the reader.
func (c *comparison) keywords(r *node, w writer) (found findings) {
	if c.isDecimalFormatChange(r, w) {
		return nil
	}
	if w.types&^r.types != 0 {
		kind := "TYPE_CHANGED"
		if w.types&r.types != 0 {
			kind = "TYPE_NARROWED"
		}
		if w.types == anyType {
			return finding(kind, "", "the writer allows any type, but the reader allows %v", r.types)
		}
		return finding(kind, "", "the writer allows %v, but the reader allows %v", w.types, r.types)
	}
	if r.enum != nil {
		if w.types&^(nullType|booleanType) == 0 {
			return c.values(r, w, map[string]any{"null": nil, "true": true, "false": false})
		}
		return finding("ENUM_ARRAY_NARROWED", "", "only the reader restricts the values by enum or const")
	}
	if w.types&stringType != 0 {
		found.add(compareStrings(r, w))
	}
	if w.types&numberType != 0 {
		found.add(compareNumbers(r, w))
	}
	if w.types&arrayType != 0 {
		found.add(c.arrays(r, w))
	}
	if w.types&objectType != 0 {
		found.add(c.objects(r, w))
	}
	found.add(c.fitOnce(r.ref, w))
	for i, part := range r.allOf {
		found.add(c.fit(part, w).below("/allOf/" + strconv.Itoa(i)))
	}
	found.add(c.alternatives(r.anyOf, w).below("/anyOf"))
	found.add(c.alternatives(r.oneOf, w).below("/oneOf"))
	found.add(c.negation(r, w))
	found.add(c.conditional(r, w))

	unchanged := func(keyword string, applies bool) {
		if applies {
			found.add(finding("COMBINED_TYPE_CHANGED", "/"+keyword,
				"with %s, the reader's schema has to be the same as the writer's", keyword))
		}
	}
	unchanged("oneOf", c.exact && len(r.oneOf) > 1)
	unchanged("unevaluatedProperties", r.unevaluatedProperties != nil && w.types&objectType != 0)
	unchanged("unevaluatedItems", r.unevaluatedItems != nil && w.types&arrayType != 0)
	unchanged("$recursiveRef", r.dynamicAnchor == recursiveAnchor)
	unchanged("$dynamicRef", r.dynamicRef != nil && r.dynamicAnchor != recursiveAnchor)
	return found
}

// alternatives looks, for each type of the writer, for an alternative that reads all its values.
func (c *comparison) alternatives(alternatives []*node, w writer) findings {
	// Most alternatives of a large union are unchanged, and the writer's is among its parts.
	if len(alternatives) == 0 || slices.ContainsFunc(alternatives, func(r *node) bool { return c.isPart(r, w) }) {
		return nil
	}
types:
	for t := nullType; t < anyType; t <<= 1 {
		if w.types&t == 0 {
			continue
		}
		var nearest findings
		for i, alternative := range alternatives {
			if c.with(writer{types: t}, alternative).types == 0 && !c.isDecimalFormatChange(alternative, w) {
				continue
			}
			found := c.fit(alternative, writer{t, w.parts, w.unions})
			if found == nil {
				continue types
			}
			if nearest == nil || distance(found) < distance(nearest) {
				nearest = found.below("/" + strconv.Itoa(i))
			}
		}
		if nearest == nil {
			return finding("SUM_TYPE_NARROWED", "", "the writer allows %v, and no alternative of the reader does", t)
		}
		return nearest.as("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "no alternative of the reader fits; in the nearest")
	}
	return nil
}

// distance ranks alternatives for the message. Another enum is likely the tag of another alternative.
func distance(found findings) int {
	if slices.ContainsFunc(found, func(f schema.Incompatibility) bool { return f.Kind == "ENUM_ARRAY_NARROWED" }) {
		return len(found) + maxFindings
	}
	return len(found)
}

func (c *comparison) negation(r *node, w writer) findings {
	if r.not == nil || r.not.types&w.types == 0 {
		return nil
	}
	defer func(exact bool) { c.exact = exact }(c.exact)
	c.exact = true
	if w.some(func(part *node) bool { return part.not != nil && c.compare(part.not, r.not) == nil }) {
		return nil
	}
	return finding("NOT_TYPE_EXTENDED", "/not", "the reader excludes values that the writer does not")
}

// conditional compares the branches of equal conditions. Otherwise the writer has to fit both of the reader's.
func (c *comparison) conditional(r *node, w writer) (found findings) {
	if r.condition == nil {
		return nil
	}
	then, otherwise := w, w
	for _, part := range w.parts {
		if c.equal(r.condition, part.condition, false) {
			then, otherwise = c.with(then, part.then), c.with(otherwise, part.otherwise)
		}
	}
	found.add(c.fit(r.then, then).below("/then"))
	found.add(c.fit(r.otherwise, otherwise).below("/else"))
	return found
}
