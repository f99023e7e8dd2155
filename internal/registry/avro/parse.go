package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"varve/internal/registry/schema"
)

// maxNameBytes bounds names and namespaces, which messages and decoded payloads repeat.
const maxNameBytes = 1000

// Parse parses a schema, which may use all named types of its dependencies. A lenient source may have defaults that
// do not fit their types, and any characters in names.
func Parse(source schema.Source) (*Schema, error) {
	p := parser{types: map[name]*node{}, lenient: true, defaults: defaultChecker{budget: schema.MaxTotalBytes}}
	seen := map[string]bool{}
	for _, dependency := range source.Dependencies {
		if seen[dependency.Name] { // two versions under one name: the first wins, as in Confluent's registry
			continue
		}
		seen[dependency.Name] = true
		if _, err := p.document(dependency.Text); err != nil {
			return nil, fmt.Errorf("reference %.100q: %w", dependency.Name, err)
		}
	}
	s := &Schema{imported: map[name]bool{}}
	for imported := range p.types {
		s.imported[imported] = true
	}
	p.lenient = source.Lenient
	var err error
	if s.root, err = p.document(source.Text); err != nil {
		return nil, err
	}
	s.text = (&printer{imported: s.imported}).print(s.root)
	if len(s.text) > schema.MaxBytes && !source.Lenient { // it could be stored, but not parsed again
		return nil, fmt.Errorf("the schema is %w: reprinted, it has %d bytes, and the limit is %d",
			schema.ErrTooLarge, len(s.text), schema.MaxBytes)
	}
	return s, nil
}

type parser struct {
	lenient  bool
	types    map[name]*node
	defaults defaultChecker
	defined  map[name]bool // by the current document
	records  []*node       // of the current document
}

func (p *parser) document(text string) (*node, error) {
	value, err := readJSON(withoutComments([]byte(strings.TrimPrefix(text, "\ufeff"))), schema.MaxDepth, false)
	if err != nil {
		return nil, err
	}
	p.defined, p.records = map[name]bool{}, nil
	root, err := p.parse(value, "")
	if err != nil {
		return nil, err
	}
	for _, record := range p.records { // only now are recursive types complete
		if err := p.defaults.check(record, p.lenient); err != nil {
			return nil, err
		}
	}
	return root, nil
}

func (p *parser) parse(value any, space string) (*node, error) {
	switch value := value.(type) {
	case string:
		return p.resolve(value, space)
	case []any:
		return p.union(value, space)
	case object:
		return p.definition(value, space)
	}
	return nil, fmt.Errorf("a type must be a name in quotes, an object or an array, not %s", describe(value))
}

// primitives are shared by all schemas.
var primitives = func() map[string]*node {
	nodes := map[string]*node{}
	for k := range kindArray {
		nodes[kindNames[k]] = newNode(k)
	}
	return nodes
}()

func newNode(k kind) *node { return &node{kind: k, name: name{short: kindNames[k]}} }

func (p *parser) resolve(text, space string) (*node, error) {
	for _, n := range []*node{primitives[text], p.types[qualify(text, space)], p.types[qualify(text, "")]} {
		if n != nil {
			return n, nil
		}
	}
	if slices.Contains(kindNames, text) && text != "union" {
		return nil, fmt.Errorf(`the type %q needs an object of its own: "type": {"type": %[1]q, …}`, text)
	}
	return nil, fmt.Errorf("unknown type %.100q: define it before its use, or add a reference to it", text)
}

func (p *parser) union(values []any, space string) (*node, error) {
	n, seen := newNode(kindUnion), map[name]bool{}
	for _, value := range values {
		branch, err := p.parse(value, space)
		switch {
		case err != nil:
			return nil, err
		case branch.kind == kindUnion:
			return nil, errors.New("a union cannot be a branch of a union")
		case seen[branch.name]:
			return nil, fmt.Errorf("the union has %s twice", branch)
		}
		seen[branch.name] = true
		n.branches = append(n.branches, branch)
	}
	return n, nil
}

func (p *parser) definition(o object, space string) (n *node, err error) {
	typeName, ok := attribute[string](o, "type")
	if !ok {
		return nil, errors.New(`"type" is missing or not a string`)
	}
	k := kind(slices.Index(kindNames, typeName))
	if typeName == "error" {
		k = kindRecord
	}
	if k < 0 || k == kindUnion {
		return p.resolve(typeName, space)
	}
	n = newNode(k)
	n.isError = typeName == "error"
	n.props = o.without("type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size")
	switch {
	case n.named():
		return p.namedType(n, o, space)
	case k == kindArray:
		n.element, err = p.child(o, "items", space)
	case k == kindMap:
		n.element, err = p.child(o, "values", space)
	}
	n.logical = logicalTypeOf(n)
	return n, err
}

func (p *parser) child(o object, key, space string) (*node, error) {
	value, ok := o.lookup(key)
	if !ok {
		return nil, fmt.Errorf("%q is missing", key)
	}
	return p.parse(value, space)
}

func (p *parser) namedType(n *node, o object, space string) (*node, error) {
	err := p.names(n, o, space)
	if err != nil {
		return nil, err
	}
	if p.defined[n.name] || n.name.space == "" && primitives[n.name.short] != nil {
		return nil, fmt.Errorf("the type %s is already defined: refer to it by name", n.name)
	}
	imported := p.types[n.name]
	p.types[n.name], p.defined[n.name] = n, true
	n.doc = o.optionalText("doc")
	switch n.kind {
	case kindRecord:
		err = p.record(n, o)
	case kindEnum:
		err = p.enum(n, o)
	default:
		var ok bool
		if n.size, ok = o.count("size"); !ok {
			err = fmt.Errorf(`%s needs a "size" that is an integer and not negative`, n)
		}
		n.logical = logicalTypeOf(n)
	}
	// Java's client repeats the definition of a type that is nested in a reference.
	if err == nil && imported != nil && outline(imported) != outline(n) {
		err = fmt.Errorf("a reference defines the type %s differently", n.name)
	}
	return n, err
}

func (p *parser) names(n *node, o object, space string) error {
	text, ok := attribute[string](o, "name")
	if !ok {
		return fmt.Errorf(`the %s needs a "name"`, kindNames[n.kind])
	}
	if own, ok := attribute[string](o, "namespace"); ok {
		space = own
	}
	n.name = qualify(text, space)
	if err := p.checkName(n.name); err != nil {
		return err
	}
	aliases, err := o.texts("aliases")
	for _, alias := range aliases {
		if len(alias) > maxNameBytes { // other rules do not apply: an alias is how an invalid name gets replaced
			return p.checkName(name{short: alias})
		}
		n.aliases = append(n.aliases, qualify(alias, n.name.space))
	}
	n.aliases = distinct(n.aliases)
	return err
}

func (p *parser) checkName(n name) error {
	const rule = "use letters, digits and underscores, and no digit first"
	switch {
	case len(n.space)+len(n.short) > maxNameBytes:
		return fmt.Errorf("the name %.40q… is %w: the limit is %d bytes", n, schema.ErrTooLarge, maxNameBytes)
	case n.short == "" || !p.lenient && avro.JavaNaming(n.short) != nil:
		return fmt.Errorf("invalid name %q: %s", n.short, rule)
	case p.lenient || n.space == "":
		return nil
	}
	for part := range strings.SplitSeq(n.space, ".") {
		if avro.JavaNaming(part) != nil {
			return fmt.Errorf("invalid namespace %q: between the dots, %s", n.space, rule)
		}
	}
	return nil
}

// addMember gives a field or symbol the next position in n.
func (p *parser) addMember(n *node, text string) error {
	if _, repeated := n.index[text]; repeated {
		return fmt.Errorf("%s has %q twice", n, text)
	}
	n.index[text] = len(n.index)
	return p.checkName(name{short: text})
}

func (p *parser) record(n *node, o object) error {
	values, ok := attribute[[]any](o, "fields")
	if !ok {
		return fmt.Errorf(`%s needs an array "fields"`, n)
	}
	n.index = map[string]int{}
	p.records = append(p.records, n)
	for i, value := range values {
		attributes, _ := value.(object)
		f := &field{}
		if f.name, ok = attribute[string](attributes, "name"); !ok {
			return fmt.Errorf(`field %d of %s needs a "name"`, i+1, n)
		}
		if err := p.addMember(n, f.name); err != nil {
			return err
		}
		if err := p.field(f, attributes, n.name.space); err != nil {
			return inField(f.name, err)
		}
		n.fields = append(n.fields, f)
	}
	return nil
}

func (p *parser) field(f *field, o object, space string) (err error) {
	if f.typ, err = p.child(o, "type", space); err != nil {
		return err
	}
	f.doc, f.props = o.optionalText("doc"), o.without("name", "type", "doc", "default", "order", "aliases")
	f.defaultValue, f.hasDefault = o.lookup("default")
	if text, ok := f.defaultValue.(string); ok && (f.typ.kind == kindFloat || f.typ.kind == kindDouble) {
		if number, err := strconv.ParseFloat(strings.TrimSpace(text), 64); err == nil {
			f.defaultValue = javaFloat(number, 64)
		}
	}
	if value, ok := o.lookup("order"); ok {
		switch text, _ := value.(string); strings.ToLower(text) {
		case "ascending":
		case "descending", "ignore":
			f.order = strings.ToLower(text)
		default:
			return fmt.Errorf(`"order" must be ascending, descending or ignore, not %s`, describe(value))
		}
	}
	f.aliases, err = o.texts("aliases")
	f.aliases = distinct(f.aliases)
	return err
}

func (p *parser) enum(n *node, o object) (err error) {
	if n.symbols, err = o.texts("symbols"); err != nil || n.symbols == nil {
		return fmt.Errorf(`%s needs an array of strings "symbols"`, n)
	}
	n.index = map[string]int{}
	for _, symbol := range n.symbols {
		if err := p.addMember(n, symbol); err != nil {
			return err
		}
	}
	n.defaultSymbol, n.props = o.optionalText("default"), n.props.without("default")
	if n.defaultSymbol != nil && !slices.Contains(n.symbols, *n.defaultSymbol) {
		return fmt.Errorf("the default %.40q is not a symbol of %s", *n.defaultSymbol, n)
	}
	return nil
}

func (o object) without(keys ...string) (rest object) {
	for _, m := range o {
		if !slices.Contains(keys, m.key) {
			rest = append(rest, m)
		}
	}
	return rest
}

// texts returns an array of strings, or nil if there is no such key.
func (o object) texts(key string) ([]string, error) {
	value, ok := o.lookup(key)
	if !ok {
		return nil, nil
	}
	items, ok := value.([]any)
	texts := make([]string, len(items))
	for i := 0; ok && i < len(items); i++ {
		texts[i], ok = items[i].(string)
	}
	if !ok {
		return nil, fmt.Errorf("%q must be an array of strings", key)
	}
	return texts, nil
}

// count returns an attribute that is a 32-bit integer and not negative.
func (o object) count(key string) (int, bool) {
	number, _ := attribute[json.Number](o, key)
	n, err := strconv.ParseInt(string(number), 10, 32)
	return int(n), err == nil && n >= 0
}

func distinct[T comparable](items []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(items, func(item T) bool {
		repeated := seen[item]
		seen[item] = true
		return repeated
	})
}
