package jsonschema

import (
	"cmp"
	"math"
	"slices"
)

// A writer is what is known of a written value: it fits all parts, and an alternative of each union. Ignoring any
// of this can only make a comparison stricter.
type writer struct {
	types  typeSet
	parts  []*node
	unions [][]*node
}

// with returns a writer whose values also fit nodes.
func (b *budget) with(w writer, nodes ...*node) writer {
	w.parts, w.unions = slices.Clip(w.parts), slices.Clip(w.unions)
	for queue := slices.Clone(nodes); len(queue) > 0 && b.spend(1+len(w.parts)); queue = queue[1:] {
		n := queue[0]
		if n == nil || slices.Contains(w.parts, n) {
			continue
		}
		w.types &= n.types
		w.parts = append(w.parts, n)
		queue = append(append(queue, n.ref), n.allOf...)
		for _, union := range [][]*node{n.anyOf, n.oneOf} {
			if len(union) > 0 {
				w.unions = append(w.unions, union)
			}
		}
	}
	return w
}

func (w writer) some(holds func(*node) bool) bool { return slices.ContainsFunc(w.parts, holds) }

// collect returns the parts' subschemas for a keyword.
func (w writer) collect(keyword func(*node) *node) (nodes []*node) {
	for _, part := range w.parts {
		if n := keyword(part); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (w writer) span(keyword func(*node) span) span {
	s := span{0, math.MaxInt}
	for _, part := range w.parts {
		s = span{max(s.min, keyword(part).min), min(s.max, keyword(part).max)}
	}
	return s
}

func (w writer) requires(name string) bool {
	return w.some(func(part *node) bool { return part.requires(name) })
}

func (n *node) requires(name string) bool {
	_, found := slices.BinarySearch(n.required, name)
	return found
}

// patternSchema returns the subschema of patternProperties for a pattern's text, or nil.
func (n *node) patternSchema(text string) *node {
	i, found := slices.BinarySearchFunc(n.patterns, text, func(p patternProperty, text string) int {
		return cmp.Compare(p.text, text)
	})
	if !found {
		return nil
	}
	return n.patterns[i].schema
}

// impliedTypes returns the writer's types or, if it states none, those that its keywords are meant for.
func (w writer) impliedTypes() (types typeSet) {
	if w.types == anyType && len(w.unions) == 0 {
		for _, part := range w.parts {
			types |= part.impliedTypes
		}
	}
	return cmp.Or(types, w.types)
}

// width returns the number of alternatives of the largest union, or 1.
func (w writer) width() int {
	width := 1
	for _, union := range w.unions {
		width = max(width, len(union))
	}
	return width
}
