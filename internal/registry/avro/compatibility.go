package avro

import (
	"fmt"
	"maps"
	"slices"

	"varve/internal/registry/schema"
)

// The limits of one comparison. Named types can form chains that are deeper than any text.
const (
	maxComparisonSteps = 1 << 24
	maxComparisonDepth = 10 * schema.MaxDepth
	maxReasons         = 1000
)

// CanRead applies Avro's rules of schema resolution. Like Java, it ignores logical types. A named type that is used in
// several places is reported at the first. Paths look like Order.lines[].price.
func (s *Schema) CanRead(writer schema.Schema, _ schema.Policy) []schema.Incompatibility {
	root := s.root.name.short
	other, ok := writer.(*Schema)
	if !ok {
		return []schema.Incompatibility{{Kind: "TYPE_MISMATCH", Path: root, Reason: "the writer's schema is not Avro"}}
	}
	c := comparison{results: map[[2]*node]*result{}, budget: maxComparisonSteps}
	for {
		c.refuted = false
		r := c.compare(s.root, other.root, 0)
		if c.budget < 0 {
			const reason = "the schemas are too complex to compare"
			return []schema.Incompatibility{{Kind: "TOO_COMPLEX", Path: root, Reason: reason}}
		}
		if r.failed() || !c.refuted {
			return r.report(nil, root)
		}
		// Failures are final, but a success may rest on the refuted assumption.
		c.budget -= len(c.results)
		maps.DeleteFunc(c.results, func(_ [2]*node, r *result) bool { return !r.failed() })
	}
}

type comparison struct {
	results map[[2]*node]*result // by reader and writer
	budget  int                  // steps left
	refuted bool                 // a pair that was assumed to be compatible is not
}

// A result says why one type cannot read another. Nil means that it can.
type result struct {
	problems []problem
	done     bool
	assumed  bool // recursion met the pair before it was done, and took it as compatible
	reported bool
}

// A problem is one step below its result, and has either a reason or a nested result.
type problem struct {
	step, kind, reason string
	nested             *result
}

func (r *result) failed() bool { return r != nil && len(r.problems) > 0 }

func (r *result) include(step string, nested *result) {
	if nested.failed() {
		r.problems = append(r.problems, problem{step: step, nested: nested})
	}
}

func (r *result) report(out []schema.Incompatibility, path string) []schema.Incompatibility {
	if r == nil || r.reported {
		return out
	}
	r.reported = true
	for _, p := range r.problems {
		switch {
		case len(out) == maxReasons:
			return out
		case p.nested != nil:
			out = p.nested.report(out, extend(path, p.step))
		default:
			out = append(out, schema.Incompatibility{Kind: p.kind, Path: extend(path, p.step), Reason: p.reason})
		}
	}
	return out
}

func (c *comparison) fail(r *result, step, kind, format string, args ...any) {
	if c.budget >= 0 {
		reason := fmt.Sprintf(format, args...)
		c.budget -= len(step) + len(reason)
		r.problems = append(r.problems, problem{step: step, kind: kind, reason: reason})
	}
}

func (c *comparison) compare(reader, writer *node, depth int) *result {
	if c.budget -= 32; c.budget < 0 || depth > maxComparisonDepth {
		c.budget = -1
		return nil
	}
	pair := [2]*node{reader, writer}
	if r := c.results[pair]; r != nil {
		if r.done {
			return r
		}
		r.assumed = true
		return nil
	}
	r := &result{}
	switch {
	case writer.kind == kindUnion:
		for _, branch := range writer.branches {
			r.include("", c.compare(reader, branch, depth+1))
		}
	case reader.kind == kindUnion:
		c.union(r, reader, writer, depth)
	case !reader.kind.reads(writer.kind):
		c.fail(r, "", "TYPE_MISMATCH", "the reader's %s cannot read the writer's %s", reader, writer)
	case reader.element != nil:
		r.include("[]", c.compare(reader.element, writer.element, depth+1))
	case reader.named():
		c.results[pair] = r
		c.named(r, reader, writer, depth)
		r.done = true
		c.refuted = c.refuted || r.assumed && r.failed()
	}
	return r
}

// reads reports whether k is the writer's kind or a promotion of it.
func (k kind) reads(writer kind) bool {
	return k == writer || kindInt <= writer && writer < k && k <= kindDouble ||
		min(k, writer) == kindBytes && max(k, writer) == kindString
}

func (c *comparison) namesMatch(reader, writer *node) bool {
	c.budget -= len(reader.aliases)
	return !reader.named() || reader.name.short == writer.name.short || slices.Contains(reader.aliases, writer.name)
}

func (c *comparison) union(r *result, reader, writer *node, depth int) {
	var closest *result
	for _, branch := range reader.branches {
		if c.budget--; !branch.kind.reads(writer.kind) || !c.namesMatch(branch, writer) {
			continue
		}
		attempt := c.compare(branch, writer, depth+1)
		if !attempt.failed() {
			return
		}
		if closest == nil || branch.name == writer.name {
			closest = attempt
		}
	}
	r.include("", closest)
	c.fail(r, "", "MISSING_UNION_BRANCH", "no branch of the reader's %s can read the writer's %s", reader, writer)
}

func (c *comparison) named(r *result, reader, writer *node, depth int) {
	if !c.namesMatch(reader, writer) {
		c.fail(r, "", "NAME_MISMATCH", "the reader's %s has no alias for the writer's name %s", reader, writer.name)
	}
	if reader.size != writer.size {
		c.fail(r, "", "FIXED_SIZE_MISMATCH", "the reader's %s has %d bytes, and the writer's has %d",
			reader, reader.size, writer.size)
	}
	var missing []string
	for _, symbol := range writer.symbols {
		c.budget--
		if _, ok := reader.index[symbol]; !ok && reader.defaultSymbol == nil {
			missing = append(missing, symbol)
		}
	}
	if len(missing) > 0 {
		c.fail(r, "", "MISSING_ENUM_SYMBOLS", "the reader's %s has no default, and lacks the writer's symbols %s",
			reader, list(missing))
	}
	for _, f := range reader.fields {
		if c.budget -= 4 * (1 + len(f.aliases)); c.budget < 0 {
			return
		}
		c.field(r, f, writer, depth)
	}
}

func (c *comparison) field(r *result, f *field, writer *node, depth int) {
	matches := slices.DeleteFunc(append([]string{f.name}, f.aliases...), func(name string) bool {
		_, ok := writer.index[name]
		return !ok
	})
	switch {
	case len(matches) == 1:
		r.include("."+f.name, c.compare(f.typ, writer.fields[writer.index[matches[0]]].typ, depth+1))
	case len(matches) > 1:
		c.fail(r, "."+f.name, "NAME_MISMATCH",
			"the name and aliases of the reader's field match the writer's fields more than once: %s", list(matches))
	case !f.hasDefault && f.typ.defaultSymbol != nil: // the kind that Java reports
		c.fail(r, "."+f.name, "TYPE_MISMATCH",
			"the reader's field %s has no default, and the writer lacks it; the enum's default does not count", f.name)
	case !f.hasDefault:
		c.fail(r, "."+f.name, "READER_FIELD_MISSING_DEFAULT_VALUE",
			"the reader's field %s has no default, and the writer lacks it", f.name)
	}
}
