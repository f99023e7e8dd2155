package jsonschema

import (
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

var (
	anything, _ = build(&lib.Schema{}, nil)
	anyString   = &node{types: stringType, length: anything.length}
)

func (c *comparison) objects(r *node, w writer) findings {
	found := compareSpans("Properties", r.propertyCount, w.span(func(n *node) span { return n.propertyCount }))
	names := slices.Clone(r.names)
	for _, part := range w.parts {
		names = append(names, part.names...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if property := c.property(r, w, name); property != nil {
			found.add(property.below("/properties" + pathSegment(name)))
		}
	}

	for _, name := range r.required {
		declared := r.properties[name]
		if w.requires(name) || declared != nil && declared.hasDefault && !c.exact || !c.spend(callSteps) {
			continue
		}
		kind, path := "REQUIRED_ATTRIBUTE_ADDED", "/required"
		if declared != nil && !w.some(func(n *node) bool { return n.properties[name] != nil }) &&
			!isOpen(c.written(w, name)) {
			kind, path = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", "/properties"
		}
		found.add(finding(kind, path+pathSegment(name),
			"the reader requires %.200q and has no default for it, but the writer may leave it out", name))
	}

	for _, p := range r.patterns {
		path := "/patternProperties" + pathSegment(p.text)
		if written := w.collect(func(n *node) *node { return n.patternSchema(p.text) }); written != nil {
			found.add(c.compare(p.schema, written...).below(path))
		} else {
			found.add(c.undeclared(p.schema, w, func(other *pattern) bool { return disjoint(p.pattern, other) }).
				as("ADDITIONAL_PROPERTIES_NARROWED", "only the reader has this pattern").below(path))
		}
	}
	others := c.undeclared(r.additionalProperties, w, func(p *pattern) bool { return r.patternSchema(p.text) != nil })
	if c.lenient && !c.exact && (r.additionalProperties.isFalse() ||
		len(w.unions) == 0 && isOpen(w.collect(func(n *node) *node { return n.additionalProperties }))) {
		others = nil
	}
	found.add(additional("properties", r.additionalProperties, others).below("/additionalProperties"))

	writtenNames := append(w.collect(func(n *node) *node { return n.propertyNames }), anyString)
	found.add(c.compare(r.propertyNames, writtenNames...).below("/propertyNames"))
	for _, d := range r.dependencies {
		found.add(c.dependency(d, w).below("/dependencies" + pathSegment(d.name)))
	}
	return found
}

// written returns the subschemas that the writer's values of a property fit.
func (c *comparison) written(w writer, name string) (schemas []*node) {
	for _, part := range w.parts {
		schemas, _ = c.propertySchemas(schemas, part, name)
	}
	return schemas
}

func isOpen(written []*node) bool {
	return !slices.ContainsFunc(written, func(n *node) bool {
		return n.digest != anything.digest || len(n.children) > 0
	})
}

// property compares a property that the reader or the writer declares.
func (c *comparison) property(r *node, w writer, name string) (found findings) {
	if !c.spend(10) {
		return nil
	}
	read, certain := c.propertySchemas(nil, r, name)
	if !certain { // all that may apply counts, except the patterns that objects compares with the writer's
		if read == nil {
			read = append(read, r.additionalProperties)
		}
		for _, p := range r.patterns {
			if p.compiled == nil && c.spend(len(w.parts)) &&
				!w.some(func(n *node) bool { return n.patternSchema(p.text) != nil }) {
				read = append(read, p.schema)
			}
		}
	}
	written := c.written(w, name)
	for _, subschema := range read {
		found.add(c.compare(subschema, written...))
	}

	tolerated := c.lenient && !c.exact
	switch {
	case found == nil:
	case r.properties[name] == nil:
		closed := slices.ContainsFunc(read, (*node).isFalse)
		if tolerated && closed {
			return nil
		}
		return removed("property", closed, found)
	case !w.some(func(n *node) bool { return n.properties[name] != nil }):
		// An alternative of a union that is being ignored may declare the property.
		if tolerated && isOpen(written) && len(w.unions) == 0 {
			return nil
		}
		return added("property", isOpen(written), found)
	}
	return found
}

// undeclared compares r with the properties that the writer does not declare, except those of skipped patterns.
func (c *comparison) undeclared(r *node, w writer, skip func(*pattern) bool) (found findings) {
	if len(w.parts) == 0 {
		return c.compare(r)
	}
	for _, part := range w.parts {
		found = c.compare(r, part.additionalProperties)
		for _, p := range part.patterns {
			if c.spend(1) && !skip(p.pattern) {
				found.add(c.compare(r, p.schema))
			}
		}
		if found == nil {
			break
		}
	}
	return found
}

// disjoint reports whether no name can match both patterns, as far as their prefixes tell.
func disjoint(a, b *pattern) bool {
	return !strings.HasPrefix(a.prefix, b.prefix) && !strings.HasPrefix(b.prefix, a.prefix)
}

func (c *comparison) dependency(d dependency, w writer) (found findings) {
	if c.exhausted() || slices.ContainsFunc(c.written(w, d.name), (*node).isFalse) {
		return nil
	}
	kind, present := "DEPENDENCY_ARRAY_ADDED", map[string]bool{d.name: true}
	var schemas []*node
	for _, part := range w.parts {
		c.spend(part.steps)
		for _, other := range part.dependencies {
			if other.name != d.name {
				continue
			}
			for _, name := range other.required {
				kind, present[name] = "DEPENDENCY_ARRAY_EXTENDED", true
			}
			if other.schema != nil {
				schemas = append(schemas, other.schema)
			}
		}
	}
	w = c.with(writer{objectType, w.parts, w.unions}, schemas...)
	if found = c.fit(d.schema, w); schemas == nil {
		found = found.as("DEPENDENCY_SCHEMA_ADDED", "only the reader has this dependency")
	}
	for _, name := range d.required {
		if c.spend(callSteps+len(w.parts)) && !present[name] && !w.requires(name) {
			found.add(finding(kind, "", "only the reader requires %.200q along with %.200q", name, d.name))
		}
	}
	return found
}

// added explains the findings of a property or item that only the reader declares.
func added(noun string, open bool, found findings) findings {
	if open {
		return finding(strings.ToUpper(noun)+"_ADDED_TO_OPEN_CONTENT_MODEL", "",
			"only the reader declares this %s, and the writer's open content model allows any value there", noun)
	}
	return found.as(strings.ToUpper(noun)+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
		"only the reader declares this "+noun)
}

// removed explains the findings of a property or item that only the writer declares.
func removed(noun string, closed bool, found findings) findings {
	if closed {
		return finding(strings.ToUpper(noun)+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", "",
			"only the writer declares this %s, and the reader's closed content model forbids it", noun)
	}
	return found.as(strings.ToUpper(noun)+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
		"only the writer declares this "+noun)
}

// additional explains the findings of the properties or items that neither declares.
func additional(nouns string, r *node, found findings) findings {
	kind := "ADDITIONAL_" + strings.ToUpper(nouns)
	if found != nil && r.isFalse() {
		return finding(kind+"_REMOVED", "", "the writer allows additional %s, and the reader does not", nouns)
	}
	return found.as(kind+"_NARROWED", "in additional "+nouns)
}
