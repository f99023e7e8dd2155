package avro

// A Type is a read-only view of a part of a schema. All uses of a named type are equal, and may form cycles. Callers
// must not change the slices that its methods return.
type Type struct{ n *node }

// Root returns the type of the schema's payloads.
func (s *Schema) Root() Type { return Type{s.root} }

// Kind returns "union", or the specification's name, such as "long" or "record".
func (t Type) Kind() string { return kindNames[t.n.kind] }

// Name returns the name without and with its namespace. That of an unnamed type is its kind.
func (t Type) Name() (short, full string) { return t.n.name.short, t.n.name.String() }

// OriginalName returns the first alias of a named type, or else its name, without the namespace.
func (t Type) OriginalName() string {
	if len(t.n.aliases) > 0 {
		return t.n.aliases[0].short
	}
	return t.n.name.short
}

// Len returns the number of fields of a record, or of branches of a union.
func (t Type) Len() int { return len(t.n.fields) + len(t.n.branches) }

// Field returns a field of a record.
func (t Type) Field(i int) (name string, aliases []string, typ Type) {
	f := t.n.fields[i]
	return f.name, f.aliases, Type{f.typ}
}

// Branch returns a branch of a union.
func (t Type) Branch(i int) Type { return Type{t.n.branches[i]} }

// Element returns the type of an array's items or a map's values.
func (t Type) Element() Type { return Type{t.n.element} }

// Symbols returns those of an enum.
func (t Type) Symbols() []string { return t.n.symbols }

// Decimal returns zeros unless the type is a valid decimal.
func (t Type) Decimal() (precision, scale int) { return t.n.logical.precision, t.n.logical.scale }

// IsFixedUUID reports whether the type is a UUID in 16 bytes.
func (t Type) IsFixedUUID() bool { return t.n.logical.uuid }

// Property returns the string at a path in the type's custom attributes, or "".
func (t Type) Property(path ...string) string {
	var value any = t.n.props
	for _, key := range path {
		o, _ := value.(object)
		value, _ = o.lookup(key)
	}
	text, _ := value.(string)
	return text
}
