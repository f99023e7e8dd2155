package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"varve/internal/registry/schema"
)

func (p *printer) optionStatements(d protoreflect.Descriptor) {
	for _, option := range p.options(d, d.Options()) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	return when(len(options) > 0, " ["+strings.Join(options, ", ")+"]")
}

func (p *printer) fieldOptions(f protoreflect.FieldDescriptor) []string {
	var options []string
	if alias := f.DefaultEnumValue(); f.HasDefault() && alias != nil {
		options = append(options, "default = "+string(alias.Name()))
	} else if f.HasDefault() {
		options = append(options, "default = "+p.value(f, f.Default()))
	}
	// Some compilers put the default into descriptors, and others do not.
	if !f.IsExtension() && f.JSONName() != defaultJSONName(f.Name()) {
		options = append(options, "json_name = "+quote(f.JSONName()))
	}
	return append(options, p.options(f, f.Options())...)
}

func defaultJSONName(name protoreflect.Name) string {
	words := strings.Split(string(name), "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// options returns "name = value" for each option of d. It omits the custom options of a descriptor that no import
// declares, since they have no name.
func (p *printer) options(d protoreflect.Descriptor, unresolved proto.Message) []string {
	raw, err := proto.Marshal(unresolved)
	if p.err = cmp.Or(p.err, err); p.err != nil || len(raw) == 0 {
		return nil
	}
	resolved := unresolved.ProtoReflect().New()
	reader := proto.UnmarshalOptions{Resolver: p.types, RecursionLimit: schema.MaxDepth}
	if err := reader.Unmarshal(raw, resolved.Interface()); err != nil {
		p.err = fmt.Errorf("the options of %s: %w", d.FullName(), withoutPrefix(err))
		return nil
	}
	return p.assignments(resolved, false, func(f protoreflect.FieldDescriptor) string {
		if f.IsExtension() {
			return "(" + p.symbols.name(d, f) + ") = "
		}
		return string(f.Name()) + " = "
	})
}

// assignments returns the fields that are set, by number. Only a message literal has a syntax for lists.
func (p *printer) assignments(
	m protoreflect.Message, literal bool, prefix func(protoreflect.FieldDescriptor) string,
) []string {
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	var all []string
	size := 0
	for _, f := range fields {
		values := p.values(f, m.Get(f))
		if literal && f.Cardinality() == protoreflect.Repeated {
			values = []string{"[" + strings.Join(values, ", ") + "]"}
		}
		name := prefix(f)
		for _, value := range values {
			if size += len(name) + len(value); !p.fits(size) {
				return nil
			}
			if !literal && name == "features = " { // as people write them, and as Java's client expects them
				all = append(all, p.assignments(m.Get(f).Message(), false, featurePrefix)...)
			} else {
				all = append(all, name+value)
			}
		}
	}
	return all
}

func featurePrefix(f protoreflect.FieldDescriptor) string {
	if f.IsExtension() {
		return "features.(." + string(f.FullName()) + ") = "
	}
	return "features." + string(f.Name()) + " = "
}

func (p *printer) values(f protoreflect.FieldDescriptor, v protoreflect.Value) []string {
	var all []string
	size := 0
	add := func(text string) bool {
		all, size = append(all, text), size+len(text)
		return p.fits(size)
	}
	switch {
	case f.IsMap():
		v.Map().Range(func(key protoreflect.MapKey, item protoreflect.Value) bool {
			return add("{key: " + p.value(f.MapKey(), key.Value()) + ", value: " + p.value(f.MapValue(), item) + "}")
		})
		slices.Sort(all)
	case f.IsList():
		each(v.List())(func(item protoreflect.Value) bool { return add(p.value(f, item)) })
	default:
		add(p.value(f, v))
	}
	return all
}

func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch value := v.Interface().(type) {
	case string:
		return quote(value)
	case []byte:
		return quote(string(value))
	case float32, float64:
		return strings.ToLower(strings.ReplaceAll(v.String(), "+", "")) // inf, nan, 1e21
	case protoreflect.EnumNumber:
		if known := f.Enum().Values().ByNumber(value); known != nil {
			return string(known.Name())
		}
	case protoreflect.Message:
		prefix := func(f protoreflect.FieldDescriptor) string { return f.TextName() + ": " }
		return "{" + strings.Join(p.assignments(value, true, prefix), ", ") + "}"
	}
	return v.String()
}

// quote returns a string literal. Unlike strconv.Quote, it does not depend on the version of Unicode.
func quote(text string) string {
	out, valid := []byte{'"'}, utf8.ValidString(text) && !strings.ContainsRune(text, utf8.RuneError)
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c == '\n':
			out = append(out, `\n`...)
		case c < ' ' || c == 0x7f || c >= utf8.RuneSelf && !valid:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
