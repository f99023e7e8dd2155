package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// Annotations are the keywords that say what a value means. What is absent is zero.
type Annotations struct {
	Title, Format, ConnectType string
	Index, Precision, Scale    int // Kafka Connect's
}

// annotated carries Annotations through the library.
type annotated Annotations

func (annotated) Validate(*lib.ValidatorContext, any) {}

func annotate(keywords map[string]any) (a annotated) {
	a.Title, _ = keywords["title"].(string)
	a.Format, _ = keywords["format"].(string)
	a.ConnectType, _ = keywords["connect.type"].(string)
	parameters, _ := keywords["connect.parameters"].(map[string]any)
	a.Index, a.Scale = integer(keywords["connect.index"]), integer(parameters["scale"])
	a.Precision = integer(parameters["connect.decimal.precision"])
	return a
}

func integer(value any) (n int) {
	if value != nil {
		n, _ = strconv.Atoi(fmt.Sprint(value))
	}
	return n
}

// An Outline is the structure that a schema declares for a value, with references and combinators joined. It is an
// approximation: a valid value need not match it.
type Outline struct {
	Annotations
	Name string // of a property
	// Type is the name of the one type besides null. It is empty if there is none, at a limit and at a recursion.
	Type       string
	Properties []*Outline // sorted by name
	Element    *Outline   // of an array, or the additional properties of an object that declares no others
}

// Outline has at most maxNodes below its root, in maxDepth levels.
func (s *Schema) Outline(maxDepth, maxNodes int) *Outline {
	o := outliner{room: maxNodes, open: map[*node]bool{}}
	return o.outline("", []*node{s.root}, maxDepth)
}

type outliner struct {
	room int
	open map[*node]bool // the nodes of the enclosing values
}

// applicable returns nodes, and all others that may apply to the same value.
func applicable(nodes []*node) (all []*node) {
	seen := map[*node]bool{nil: true}
	for i := 0; i < len(nodes); i++ {
		if n := nodes[i]; !seen[n] {
			seen[n], all = true, append(all, n)
			nodes = append(nodes, n.ref, n.dynamicRef, n.then, n.otherwise)
			nodes = append(nodes, slices.Concat(n.allOf, n.anyOf, n.oneOf)...)
		}
	}
	return all
}

func (n *node) declaredTypes() typeSet {
	if n.types != anyType {
		return n.types
	}
	types := n.impliedTypes
	for _, value := range n.enum {
		types |= typeOf(value)
	}
	return types
}

func (o *outliner) outline(name string, nodes []*node, depth int) *Outline {
	out, properties, descends := &Outline{Name: name}, map[string][]*node{}, false
	var types typeSet
	var elements []*node
	for _, n := range applicable(nodes) {
		a := cmp.Or(n.annotations, &annotated{})
		out.Annotations = Annotations{cmp.Or(a.Title, out.Title), cmp.Or(out.Format, a.Format),
			cmp.Or(out.ConnectType, a.ConnectType), cmp.Or(out.Index, a.Index), cmp.Or(out.Precision, a.Precision),
			cmp.Or(out.Scale, a.Scale)}
		types |= n.declaredTypes() &^ nullType
		for name, property := range n.properties {
			properties[name] = append(properties[name], property)
		}
		elements = append(append(elements, n.prefixItems...), n.items, n.additionalProperties)
		if !o.open[n] && (n.impliedTypes != 0 || n.additionalProperties != nil) {
			o.open[n], descends = true, true
			defer delete(o.open, n)
		}
	}

	switch container := types&(objectType|arrayType) != 0; {
	case !slices.Contains(typeNames, types.String()), container && (!descends || depth == 0 || o.room < 2):
		return out
	case types == objectType && len(properties) > 0:
		names := sortedKeys(properties)[:min(len(properties), o.room)]
		o.room -= len(names)
		for _, name := range names {
			out.Properties = append(out.Properties, o.outline(name, properties[name], depth-1))
		}
	case container:
		o.room -= 2 // a map has a key, too
		out.Element = o.outline("", elements, depth-1)
	}
	out.Type = types.String()
	return out
}
