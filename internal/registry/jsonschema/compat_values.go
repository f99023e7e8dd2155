package jsonschema

import (
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// compareSpans compares the keywords min<noun> and max<noun>.
func compareSpans(noun string, r, w span) (found findings) {
	report := func(side, change string, reader, writer, unset int) {
		written := strconv.Itoa(writer)
		if writer == unset {
			change, written = "ADDED", "none"
		}
		found.add(finding(strings.ToUpper(side+"_"+noun+"_"+change), "/"+side+noun,
			"the reader has %s%s %d, but the writer has %s", side, noun, reader, written))
	}
	if r.min > w.min {
		report("min", "INCREASED", r.min, w.min, 0)
	}
	if r.max < w.max {
		report("max", "DECREASED", r.max, w.max, math.MaxInt)
	}
	return found
}

func compareStrings(r *node, w writer) findings {
	found := compareSpans("Length", r.length, w.span(func(n *node) span { return n.length }))
	if r.pattern != nil && !w.some(func(n *node) bool { return n.pattern != nil && n.pattern.text == r.pattern.text }) {
		kind := "PATTERN_ADDED"
		if w.some(func(n *node) bool { return n.pattern != nil }) {
			kind = "PATTERN_CHANGED"
		}
		found.add(finding(kind, "/pattern", "only the reader has the pattern %.200q", r.pattern.text))
	}
	return found
}

func compareNumbers(r *node, w writer) (found findings) {
	var minimum, maximum bound
	for _, part := range w.parts {
		minimum, maximum = minimum.tighter(part.minimum, lower), maximum.tighter(part.maximum, upper)
	}
	report := func(noun, change string, reader, writer bound) {
		kind, keyword := strings.ToUpper(noun), strings.ToLower(noun)
		if reader.exclusive {
			kind, keyword = "EXCLUSIVE_"+kind, "exclusive"+noun
		}
		if writer.value == nil || writer.exclusive != reader.exclusive {
			change = "_ADDED"
		}
		found.add(finding(kind+change, "/"+keyword, "the reader has the %s %v, but the writer has %v",
			strings.ToLower(noun), reader, writer))
	}
	if !r.minimum.admits(minimum, lower) {
		report("Minimum", "_INCREASED", r.minimum, minimum)
	}
	if !r.maximum.admits(maximum, upper) {
		report("Maximum", "_DECREASED", r.maximum, maximum)
	}

	if r.multipleOf == nil || w.types&fractionType == 0 && isMultiple(big.NewRat(1, 1), r.multipleOf) {
		return found
	}
	kind := "MULTIPLE_OF_ADDED"
	for _, part := range w.parts {
		switch {
		case part.multipleOf == nil:
		case isMultiple(part.multipleOf, r.multipleOf):
			return found
		case isMultiple(r.multipleOf, part.multipleOf):
			kind = "MULTIPLE_OF_EXPANDED"
		default:
			kind = "MULTIPLE_OF_CHANGED"
		}
	}
	found.add(finding(kind, "/multipleOf", "only the reader requires a multiple of %s", formatNumber(r.multipleOf)))
	return found
}

func (c *comparison) arrays(r *node, w writer) findings {
	count := w.span(func(n *node) span { return n.itemCount })
	found := compareSpans("Items", r.itemCount, count)
	if r.uniqueItems && !w.some(func(n *node) bool { return n.uniqueItems }) {
		found.add(finding("UNIQUE_ITEMS_ADDED", "/uniqueItems", "only the reader requires unique items"))
	}
	if r.contains != nil && !w.some(func(n *node) bool { return c.containsFits(r, n) }) {
		found.add(finding("CONTAINS_NARROWED", "/contains",
			"the reader's contains, minContains or maxContains is tighter than the writer's"))
	}

	declared := 0
	for _, part := range w.parts {
		declared = max(declared, len(part.prefixItems))
	}
	rest := max(declared, len(r.prefixItems)) // stands for all further items
	for i := 0; i <= rest && i < count.max && c.spend(len(w.parts)); i++ {
		written := w.collect(func(n *node) *node { return n.item(i) })
		if slices.ContainsFunc(written, (*node).isFalse) {
			break
		}
		item, path := c.compare(r.item(i), written...), "/items/"+strconv.Itoa(i)
		switch {
		case item == nil:
		case rest == 0:
			path = "/items"
		case i == rest:
			item, path = additional("items", r.items, item), "/additionalItems"
		case i >= declared:
			item = added("item", isOpen(written), item)
		case i >= len(r.prefixItems):
			item = removed("item", r.items.isFalse(), item)
		}
		found.add(item.below(path))
	}
	return found
}

func (c *comparison) containsFits(r, w *node) bool {
	if w.contains == nil || compareSpans("Contains", r.matchCount, w.matchCount) != nil {
		return false
	}
	if r.matchCount.max < math.MaxInt { // a looser subschema would match more items
		return c.equal(r.contains, w.contains, false)
	}
	return c.compare(r.contains, w.contains) == nil
}
