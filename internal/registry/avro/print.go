package avro

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"varve/internal/registry/schema"
)

// Text returns the schema as Confluent's Java client prints it. The types of references appear by name.
func (s *Schema) Text() string { return s.text }

// Normalized is like Text, with properties and aliases sorted, and defaults rounded to their types. If that
// would be too long to be parsed, it returns Text.
func (s *Schema) Normalized() string {
	if text := (&printer{imported: s.imported, normalize: true}).print(s.root); len(text) <= schema.MaxBytes {
		return text
	}
	return s.text
}

// Inlined is like Text, with the types of references written out, as a client with generated classes sends it. If that
// would be nested too deep to be parsed, it returns Text.
func (s *Schema) Inlined() string {
	var p printer
	if text := p.print(s.root); !p.tooDeep {
		return text
	}
	return s.text
}

// outline prints the definition of n alone, with the named types in it by name.
func outline(n *node) string { return (&printer{shallow: true}).print(n) }

type printer struct {
	normalize, shallow bool
	imported, printed  map[name]bool
	depth              int
	tooDeep            bool
}

func (p *printer) print(n *node) string {
	p.printed = map[name]bool{}
	return string(appendJSON(nil, p.node(n, "")))
}

func (p *printer) known(n name) bool { return p.imported[n] || p.printed[n] }

// node returns the JSON value of a type that stands within a namespace.
func (p *printer) node(n *node, space string) any {
	p.depth++
	defer func() { p.depth-- }()
	o := object{{"type", kindNames[n.kind]}}
	switch {
	case p.depth > schema.MaxDepth+1:
		p.tooDeep = true
		return nil
	case n.named() && (p.known(n.name) || p.shallow && len(p.printed) > 0):
		if n.name.space == "" && !p.known(name{space, n.name.short}) {
			return n.name.short // parsers fall back to the null namespace
		}
		return n.name.within(space)
	case n.named():
		return p.definition(n, o, space)
	case n.kind == kindUnion:
		return jsonArray(n.branches, func(branch *node) any { return p.node(branch, space) })
	case n.kind == kindArray:
		o = append(o, member{"items", p.node(n.element, space)})
	case n.kind == kindMap:
		o = append(o, member{"values", p.node(n.element, space)})
	case len(n.props) == 0:
		return kindNames[n.kind]
	}
	return append(o, p.props(n.props, logicalKeys(n)...)...)
}

func (p *printer) definition(n *node, o object, space string) object {
	p.printed[n.name] = true
	if n.isError && !p.normalize {
		o[0].value = "error"
	}
	o = append(o, member{"name", n.name.short})
	if n.name.space != space {
		space = n.name.space
		o = append(o, member{"namespace", space})
	}
	if n.doc != nil && (*n.doc != "" || !p.normalize) {
		o = append(o, member{"doc", *n.doc})
	}
	switch n.kind {
	case kindRecord:
		o = append(o, member{"fields", jsonArray(n.fields, func(f *field) any { return p.field(f, space) })})
	case kindEnum:
		o = append(o, member{"symbols", jsonStrings(n.symbols)}).withOptional("default", n.defaultSymbol)
	default:
		o = append(o, member{"size", json.Number(strconv.Itoa(n.size))})
	}
	o = append(o, p.props(n.props, logicalKeys(n)...)...)
	if aliases := slices.Clone(n.aliases); len(aliases) > 0 {
		if p.normalize {
			slices.SortFunc(aliases, compareNames)
		}
		o = append(o, member{"aliases", jsonArray(aliases, func(alias name) any { return alias.within(space) })})
	}
	return o
}

func (p *printer) field(f *field, space string) object {
	value, aliases := f.defaultValue, f.aliases
	if p.normalize {
		value, aliases = sortKeys(f.normalizedDefault), slices.SortedFunc(slices.Values(aliases), compareUTF16)
	}
	o := object{{"name", f.name}, {"type", p.node(f.typ, space)}}.withOptional("doc", f.doc)
	if f.hasDefault {
		o = append(o, member{"default", value})
	}
	if f.order != "" {
		o = append(o, member{"order", f.order})
	}
	if len(aliases) > 0 {
		o = append(o, member{"aliases", jsonStrings(aliases)})
	}
	return append(o, p.props(f.props)...)
}

func (p *printer) props(props object, first ...string) (sorted object) {
	if !p.normalize {
		return props
	}
	for _, key := range first {
		value, _ := props.lookup(key)
		sorted = append(sorted, member{key, value})
	}
	return append(sorted, sortKeys(props.without(first...)).(object)...)
}

// within returns the shortest text that means n within a namespace.
func (n name) within(space string) string {
	if n.space == space && (space == "" || !slices.Contains(kindNames, n.short)) {
		return n.short
	}
	return n.space + "." + n.short
}

func (o object) withOptional(key string, text *string) object {
	if text == nil {
		return o
	}
	return append(o, member{key, *text})
}

func jsonArray[T any](items []T, convert func(T) any) []any {
	values := make([]any, len(items))
	for i, item := range items {
		values[i] = convert(item)
	}
	return values
}

func jsonStrings(texts []string) []any {
	return jsonArray(texts, func(text string) any { return text })
}

// sortKeys returns a copy of value with all objects sorted.
func sortKeys(value any) any {
	switch value := value.(type) {
	case []any:
		return jsonArray(value, sortKeys)
	case object:
		sorted := make(object, len(value))
		for i, m := range value {
			sorted[i] = member{m.key, sortKeys(m.value)}
		}
		slices.SortFunc(sorted, func(a, b member) int { return compareUTF16(a.key, b.key) })
		return sorted
	}
	return value
}

func compareNames(a, b name) int {
	if a.space == b.space {
		return compareUTF16(a.short, b.short)
	}
	return compareUTF16(a.String(), b.String())
}

// compareUTF16 orders strings as Java does: surrogate pairs come before U+E000 to U+FFFF.
func compareUTF16(a, b string) int {
	for i := range min(len(a), len(b)) {
		switch x, y := a[i], b[i]; {
		case x == y:
		case min(x, y) >= 0xEE && (x >= 0xF0) != (y >= 0xF0):
			return int(y) - int(x)
		default:
			return int(x) - int(y)
		}
	}
	return len(a) - len(b)
}

// appendJSON prints a value as Java does after parsing it.
func appendJSON(out []byte, value any) []byte {
	if number, ok := value.(json.Number); ok && strings.ContainsAny(string(number), ".eE") {
		parsed, _ := number.Float64() // infinite if out of range
		value = javaFloat(parsed, 64)
	}
	switch value := value.(type) {
	case bool:
		return strconv.AppendBool(out, value)
	case string:
		return appendString(out, value)
	case json.Number:
		if value == "-0" {
			value = "0"
		}
		return append(out, value...)
	case []any:
		out = append(out, '[')
		for i, item := range value {
			out = appendJSON(appendComma(out, i), item)
		}
		return append(out, ']')
	case object:
		out = append(out, '{')
		for i, m := range value {
			out = appendJSON(append(appendString(appendComma(out, i), m.key), ':'), m.value)
		}
		return append(out, '}')
	}
	return append(out, "null"...)
}

func appendComma(out []byte, index int) []byte {
	if index == 0 {
		return out
	}
	return append(out, ',')
}

// javaFloat spells f as Java does: as a json.Number, or as a string if it is not finite.
func javaFloat(f float64, bits int) any {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	case size == 0 || size >= 1e-3 && size < 1e7:
		return json.Number(withFraction(f, 'f', bits))
	}
	digits, exponent, _ := strings.Cut(withFraction(f, 'e', bits), "e")
	power, _ := strconv.Atoi(exponent)
	return json.Number(digits + "E" + strconv.Itoa(power))
}

func withFraction(f float64, format byte, bits int) string {
	if text := strconv.FormatFloat(f, format, -1, bits); strings.Contains(text, ".") {
		return text
	}
	return strconv.FormatFloat(f, format, 1, bits)
}
