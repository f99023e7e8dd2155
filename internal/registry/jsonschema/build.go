package jsonschema

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// recursiveAnchor stands for $recursiveAnchor among the dynamic anchors.
const recursiveAnchor = "#"

// A builder turns the library's subschemas into nodes.
type builder map[*lib.Schema]*node

// build also returns the steps of one pass over all nodes.
func build(root *lib.Schema, all []*lib.Schema) (_ *node, steps int) {
	b := builder{}
	n := b.node(root)
	if slices.ContainsFunc(all, func(s *lib.Schema) bool { return s.DynamicRef != nil || s.RecursiveRef != nil }) {
		b.collectAnchors(all)
	}
	for _, n := range b {
		n.summarize()
		n.anyOfSelector, n.oneOfSelector = newSelector(n.anyOf), newSelector(n.oneOf)
		steps += 1 + n.steps
	}
	return n, steps
}

// node takes a subschema in any of the library's forms.
func (b builder) node(subschema any) *node {
	s, _ := subschema.(*lib.Schema)
	if allowed, ok := subschema.(bool); ok {
		s = &lib.Schema{Bool: &allowed}
	}
	if s == nil || b[s] != nil {
		return b[s]
	}
	n := &node{hasDefault: s.Default != nil}
	b[s] = n
	if s.Ref != nil && s.DraftVersion < 2019 { // these drafts ignore all beside $ref
		s = &lib.Schema{Ref: s.Ref}
	}
	n.setScalarKeywords(s)
	b.setObjectKeywords(n, s)

	n.prefixItems, n.items = b.nodes(s.PrefixItems), cmp.Or(b.node(s.Items2020), b.node(s.Items))
	if tuple, ok := s.Items.([]*lib.Schema); ok {
		n.prefixItems, n.items = b.nodes(tuple), b.node(s.AdditionalItems)
	}
	n.itemCount, n.uniqueItems = newSpan(s.MinItems, s.MaxItems), s.UniqueItems
	n.contains, n.matchCount = b.node(s.Contains), newSpan(cmp.Or(s.MinContains, new(1)), s.MaxContains)

	for _, extension := range s.Extensions {
		if a, ok := extension.(annotated); ok {
			n.annotations, n.isConnectBytes = &a, a.ConnectType == "bytes"
		}
	}
	if len(n.names) > 0 {
		n.impliedTypes |= objectType
	}
	if n.items != nil || n.prefixItems != nil {
		n.impliedTypes |= arrayType
	}

	n.allOf, n.anyOf, n.oneOf = b.nodes(s.AllOf), b.nodes(s.AnyOf), b.nodes(s.OneOf)
	n.ref, n.not = b.node(s.Ref), b.node(s.Not)
	n.hasDefault = n.hasDefault || n.ref != nil && n.ref.hasDefault
	n.condition, n.then, n.otherwise = b.node(s.If), b.node(s.Then), b.node(s.Else)
	if d := s.DynamicRef; d != nil {
		if n.dynamicRef = b.node(d.Ref); d.Ref.DynamicAnchor == d.Anchor {
			n.dynamicAnchor = d.Anchor
		}
	} else if n.dynamicRef = b.node(s.RecursiveRef); n.dynamicRef != nil && s.RecursiveRef.RecursiveAnchor {
		n.dynamicAnchor = recursiveAnchor
	}

	// Where no other subschema evaluates anything, unevaluated means additional, which can be compared.
	properties, items := b.node(s.UnevaluatedProperties), b.node(s.UnevaluatedItems)
	if len(n.allOf)+len(n.anyOf)+len(n.oneOf)+len(n.dependencies) == 0 &&
		cmp.Or(n.ref, n.dynamicRef, n.condition, n.contains) == nil {
		n.additionalProperties, n.items = cmp.Or(n.additionalProperties, properties), cmp.Or(n.items, items)
	} else {
		n.unevaluatedProperties, n.unevaluatedItems = properties, items
	}
	return n
}

func (b builder) nodes(subschemas []*lib.Schema) (nodes []*node) {
	for _, s := range subschemas {
		nodes = append(nodes, b.node(s))
	}
	return nodes
}

func newSpan(least, most *int) span {
	return span{*cmp.Or(least, new(0)), *cmp.Or(most, new(math.MaxInt))}
}

func (n *node) setScalarKeywords(s *lib.Schema) {
	if s.Types != nil {
		for _, name := range s.Types.ToStrings() {
			n.types |= 1 << slices.Index(typeNames, name)
		}
	} else if s.Bool == nil || *s.Bool {
		n.types = anyType
	}
	if n.types&fractionType != 0 {
		n.types |= integerType
	}
	if s.Enum != nil {
		n.enum = map[string]any{}
		for _, value := range s.Enum.Values {
			n.enum[string(appendKey(nil, value))] = value
		}
	}
	if s.Const != nil {
		key := string(appendKey(nil, *s.Const))
		if n.enum == nil {
			n.enum = map[string]any{key: *s.Const}
		}
		maps.DeleteFunc(n.enum, func(other string, _ any) bool { return other != key })
	}
	n.minimum = bound{s.ExclusiveMinimum, true}.tighter(bound{value: s.Minimum}, lower)
	n.maximum = bound{s.ExclusiveMaximum, true}.tighter(bound{value: s.Maximum}, upper)
	if s.MultipleOf != nil && s.MultipleOf.Sign() > 0 {
		n.multipleOf = s.MultipleOf
	}
	n.length = newSpan(s.MinLength, s.MaxLength)
	n.pattern, _ = s.Pattern.(*pattern)
}

func (b builder) setObjectKeywords(n *node, s *lib.Schema) {
	n.names, n.required = sortedKeys(s.Properties), slices.Sorted(slices.Values(s.Required))
	n.properties = make(map[string]*node, len(n.names))
	for _, name := range n.names {
		n.properties[name] = b.node(s.Properties[name])
	}
	for p, subschema := range s.PatternProperties {
		n.patterns = append(n.patterns, patternProperty{p.(*pattern), b.node(subschema)})
	}
	slices.SortFunc(n.patterns, func(a, b patternProperty) int { return cmp.Compare(a.text, b.text) })
	n.additionalProperties, n.propertyNames = b.node(s.AdditionalProperties), b.node(s.PropertyNames)
	n.propertyCount = newSpan(s.MinProperties, s.MaxProperties)

	for _, name := range sortedKeys(s.Dependencies) {
		required, _ := s.Dependencies[name].([]string)
		n.dependencies = append(n.dependencies, dependency{name, required, b.node(s.Dependencies[name])})
	}
	for _, name := range sortedKeys(s.DependentRequired) {
		n.dependencies = append(n.dependencies, dependency{name: name, required: s.DependentRequired[name]})
	}
	for _, name := range sortedKeys(s.DependentSchemas) {
		n.dependencies = append(n.dependencies, dependency{name: name, schema: b.node(s.DependentSchemas[name])})
	}
}

// collectAnchors gives each node the dynamic anchors of its resource: the nearest subschema around it with an id.
func (b builder) collectAnchors(all []*lib.Schema) {
	resources := map[string]map[string]*node{}
	for _, s := range all {
		if s.ID != "" || strings.HasSuffix(s.Location, "#") {
			resources[s.Location] = map[string]*node{}
		}
	}
	for _, s := range all {
		n, location := b.node(s), s.Location
		for resources[location] == nil && strings.Contains(location, "#/") {
			location = location[:strings.LastIndex(location, "/")]
		}
		if n.anchors = resources[location]; n.anchors != nil && s.DynamicAnchor != "" {
			n.anchors[s.DynamicAnchor] = n
		} else if s.RecursiveAnchor && n.anchors != nil && location == s.Location {
			n.anchors[recursiveAnchor] = n
		}
	}
}

// summarize sets digest, arity, children and steps.
func (n *node) summarize() {
	n.children = slices.Concat(n.allOf, n.anyOf, n.oneOf, n.prefixItems)
	n.arity = [4]int{len(n.allOf), len(n.anyOf), len(n.oneOf)}
	if n.ref != nil {
		n.arity[3], n.children = 1, append(n.children, n.ref)
	}
	text := fmt.Appendln(nil, uint8(n.types), n.enum == nil, n.minimum, n.maximum, bound{value: n.multipleOf},
		n.length, n.propertyCount, n.itemCount, n.matchCount, n.uniqueItems, len(n.prefixItems))
	text = fmt.Appendf(text, "%q%q%q%q", n.names, n.required, n.dynamicAnchor, cmp.Or(n.pattern, &pattern{}).text)
	for i, child := range []*node{n.additionalProperties, n.propertyNames, n.items, n.contains, n.not,
		n.condition, n.then, n.otherwise, n.unevaluatedProperties, n.unevaluatedItems, n.dynamicRef} {
		if child != nil {
			text, n.children = append(text, byte(i)), append(n.children, child)
		}
	}
	for _, name := range n.names {
		n.children = append(n.children, n.properties[name])
	}
	for _, p := range n.patterns {
		text, n.children = fmt.Appendf(text, "p%q", p.text), append(n.children, p.schema)
	}
	for _, d := range n.dependencies {
		text, n.children = fmt.Appendf(text, "d%q%q", d.name, d.required), append(n.children, d.schema)
	}
	n.steps = len(text)/bytesPerStep + len(n.required) + len(n.children)
	n.digest = sha256.Sum256(fmt.Appendf(text, "%q", sortedKeys(n.enum)))
}
