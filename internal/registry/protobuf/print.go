package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"varve/internal/registry/schema"
)

// A printer writes one descriptor as text. Ids and guids depend on each byte, so the layout must not change, not
// with a library's release either. Unlike protoprint, it keeps the indexes of messages that stand between maps.
type printer struct {
	types     protoregistry.ExtensionTypeResolver // for custom options
	symbols   symbols                             // nil for fully qualified names
	entries   map[protoreflect.FullName]bool      // the map entries that the source spells out
	normalize bool
	limit     int // in bytes

	out   strings.Builder
	depth int
	gap   bool // an empty line is due
	err   error
}

func (p *printer) print(file protoreflect.FileDescriptor) (string, error) {
	if file.Syntax() == protoreflect.Editions {
		p.line(`edition = "2023";`)
	} else {
		p.line(`syntax = "%v";`, file.Syntax())
	}
	if file.Package() != "" {
		p.line("package %s;", file.Package())
	}
	p.gap = true
	for _, i := range ordered(p.normalize, file.Imports(), protoreflect.FileImport.Path) {
		p.line("import %s%s;", when(i.IsPublic, "public "), quote(i.Path()))
	}
	p.gap = true
	p.optionStatements(file)
	p.gap = true
	p.declarations(file, p.newNested(file, nil))
	for _, s := range ordered(p.normalize, file.Services(), protoreflect.ServiceDescriptor.Name) {
		p.block("service "+string(s.Name()), func() { p.service(s) })
	}
	return p.out.String(), p.err
}

func (p *printer) line(format string, args ...any) {
	if p.err != nil {
		return
	}
	p.out.WriteString(when(p.gap, "\n") + strings.Repeat("  ", p.depth) + fmt.Sprintf(format, args...) + "\n")
	p.gap = false
	p.fits(p.out.Len())
}

// fits reports whether printing can go on after so many bytes.
func (p *printer) fits(size int) bool {
	if p.err == nil && size > p.limit {
		p.err = fmt.Errorf("%w: the reprinted schema has more than %d bytes", schema.ErrTooLarge, p.limit)
	}
	return p.err == nil
}

func (p *printer) block(head string, body func()) {
	if p.line("%s {", head); p.err != nil {
		return
	}
	p.depth++
	body()
	p.depth--
	p.line("}")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func ordered[T any, K cmp.Ordered](sort bool, l list[T], key func(T) K) []T {
	items := slices.Collect(each(l))
	if sort {
		slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
	}
	return items
}

// A container is a file or a message.
type container interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// nested tracks the messages of a container. A map or a group declares one too, which takes up an index.
type nested struct {
	messages protoreflect.MessageDescriptors
	implicit map[protoreflect.MessageDescriptor]bool
	next     int
	sort     bool // whether fields are sorted, which would move groups
}

func (p *printer) newNested(c container, fields []protoreflect.FieldDescriptor) *nested {
	n := &nested{messages: c.Messages(), implicit: map[protoreflect.MessageDescriptor]bool{}, sort: p.normalize}
	last := -1
	for m := range each(n.messages) {
		if !m.IsMapEntry() {
			last = m.Index()
		}
	}
	for _, f := range slices.AppendSeq(fields, each(c.Extensions())) {
		if m := f.Message(); isGroup(f) {
			n.implicit[m], n.sort = true, false
		} else if f.IsMap() {
			// Java's client counts the messages of the text, so its entries stay where an index depends on them.
			n.implicit[m] = !p.entries[m.FullName()] || m.Index() > last
		}
	}
	return n
}

// messagesBefore prints the messages whose indexes are below that of the message which f declares, if it does.
func (p *printer) messagesBefore(f protoreflect.FieldDescriptor, n *nested) {
	if (f.IsMap() || isGroup(f)) && n.implicit[f.Message()] {
		p.messages(n)
		n.next++
	}
}

// messages prints up to the next message that a field declares.
func (p *printer) messages(n *nested) {
	for ; n.next < n.messages.Len() && !n.implicit[n.messages.Get(n.next)]; n.next++ {
		m := n.messages.Get(n.next)
		p.block("message "+string(m.Name()), func() { p.message(m) })
	}
}

func (p *printer) declarations(c container, n *nested) {
	p.messages(n)
	for _, e := range ordered(p.normalize, c.Enums(), protoreflect.EnumDescriptor.Name) {
		p.block("enum "+string(e.Name()), func() { p.enum(e) })
	}
	for _, f := range ordered(n.sort, c.Extensions(), protoreflect.FieldDescriptor.Name) {
		p.messagesBefore(f, n)
		p.block("extend "+p.symbols.name(c, f.ContainingMessage()), func() { p.field(f, n) })
	}
	p.messages(n)
}

func (p *printer) message(m protoreflect.MessageDescriptor) {
	p.optionStatements(m)
	start := func(r [2]protowire.Number) protowire.Number { return r[0] }
	for _, r := range ordered(p.normalize, m.ReservedRanges(), start) {
		p.line("reserved %s;", rangeText(r[0], r[1]-1, protowire.MaxValidNumber))
	}
	p.reservedNames(m, m.ReservedNames())
	for i, r := range slices.Collect(each(m.ExtensionRanges())) {
		p.line("extensions %s%s;", rangeText(r[0], r[1]-1, protowire.MaxValidNumber),
			bracketed(p.options(m, m.ExtensionRangeOptions(i))))
	}
	n := p.newNested(m, slices.Collect(each(m.Fields())))
	printed := map[protoreflect.OneofDescriptor]bool{}
	for _, f := range ordered(n.sort, m.Fields(), protoreflect.FieldDescriptor.Number) {
		if o := oneof(f); o == nil {
			p.messagesBefore(f, n)
			p.field(f, n)
		} else if !printed[o] {
			printed[o] = true
			p.oneof(o, n)
		}
	}
	p.declarations(m, n)
}

func (p *printer) oneof(o protoreflect.OneofDescriptor, n *nested) {
	for f := range each(o.Fields()) {
		p.messagesBefore(f, n)
	}
	p.block("oneof "+string(o.Name()), func() {
		p.optionStatements(o)
		for _, f := range ordered(n.sort, o.Fields(), protoreflect.FieldDescriptor.Number) {
			p.field(f, n)
		}
	})
}

func (p *printer) field(f protoreflect.FieldDescriptor, n *nested) {
	name := func(d protoreflect.Descriptor) string { return p.symbols.name(f.Parent(), d) }
	prefix, options := when(label(f) != "", label(f)+" "), bracketed(p.fieldOptions(f))
	switch m := f.Message(); {
	case isGroup(f):
		p.block(fmt.Sprintf("%sgroup %s = %d%s", prefix, m.Name(), f.Number(), options), func() { p.message(m) })
	case f.IsMap() && !n.implicit[m]:
		p.line("repeated %s %s = %d%s;", name(m), f.Name(), f.Number(), options)
	default:
		p.line("%s%s %s = %d%s;", prefix, typeText(f, name), f.Name(), f.Number(), options)
	}
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.optionStatements(e)
	start := func(r [2]protoreflect.EnumNumber) protoreflect.EnumNumber { return r[0] }
	for _, r := range ordered(p.normalize, e.ReservedRanges(), start) {
		p.line("reserved %s;", rangeText(r[0], r[1], math.MaxInt32))
	}
	p.reservedNames(e, e.ReservedNames())
	defaultFirst := func(v protoreflect.EnumValueDescriptor) protoreflect.EnumNumber {
		if v.Index() == 0 {
			return math.MinInt32
		}
		return v.Number()
	}
	for _, v := range ordered(p.normalize, e.Values(), defaultFirst) {
		p.line("%s = %d%s;", v.Name(), v.Number(), bracketed(p.options(v, v.Options())))
	}
}

func (p *printer) reservedNames(d protoreflect.Descriptor, names protoreflect.Names) {
	for _, name := range ordered(p.normalize, names, func(n protoreflect.Name) string { return string(n) }) {
		if d.Syntax() == protoreflect.Editions && name.IsValid() {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", quote(string(name)))
		}
	}
}

func rangeText[N ~int32](first, last, highest N) string {
	switch last {
	case first:
		return strconv.Itoa(int(first))
	case highest:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	p.optionStatements(s)
	for _, m := range ordered(p.normalize, s.Methods(), protoreflect.MethodDescriptor.Name) {
		head := fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.Name(),
			when(m.IsStreamingClient(), "stream "), p.symbols.name(s, m.Input()),
			when(m.IsStreamingServer(), "stream "), p.symbols.name(s, m.Output()))
		if len(p.options(m, m.Options())) == 0 {
			p.line("%s;", head)
		} else {
			p.block(head, func() { p.optionStatements(m) })
		}
	}
}
