package columns

import (
	"slices"

	"varve/internal/table/iceberg"
)

// MaxPrecision is the most digits that a decimal has.
const MaxPrecision = 38

// widen gives the member f a type that holds the values of s, too. It returns f, or the variant that s is to use.
func (m *merger) widen(f *iceberg.Field, s *Shape, depth int) *iceberg.Field {
	if f.ID == 0 || fits(f, s, true) {
		return f
	}
	wide, variants := CommonType(TypeOf(f), s), slices.Clone(f.Variants)
	if !fits(f, wide, true) {
		old, sources := *f, f.Sources
		*f, old.Name, old.Sources, old.Variants = iceberg.Field{Name: f.Name}, "", nil, nil
		for _, id := range sources {
			if id == iceberg.JSONSource || id == iceberg.UnionSource || id == iceberg.FloatSource {
				old.Sources = append(old.Sources, id)
			} else {
				f.Sources = append(f.Sources, id)
			}
		}
		variants = append(variants, old)
	}
	unbound := merger{lastID: m.lastID, binding: Binding{}}
	unbound.field(f, wide, depth) // which is no deeper than f was
	m.lastID, f.Variants = unbound.lastID, variants
	if fits(f, s, true) {
		return f
	}
	i := slices.IndexFunc(variants, func(v iceberg.Field) bool { return fits(&v, s, true) })
	if i < 0 {
		i, f.Variants = len(variants), append(variants, iceberg.Field{})
	}
	return &f.Variants[i]
}

// TypeOf returns the type of a field, without names.
func TypeOf(f *iceberg.Field) *Shape {
	s := &Shape{Kind: f.Kind, Precision: f.Precision, Scale: f.Scale, JSON: f.IsJSON()}
	for i := range f.Fields {
		s.Fields = append(s.Fields, TypeOf(&f.Fields[i]))
	}
	return s
}

// integerDigits has the kinds of exact numbers, with the digits that their Precision does not count.
var integerDigits = map[iceberg.Kind]int{iceberg.Int: 10, iceberg.Long: 19, iceberg.Decimal: 0}

// CommonType returns the narrowest type without structs to which the values of a and b can be cast.
func CommonType(a, b *Shape) *Shape {
	either := func(k iceberg.Kind) bool { return a.Kind == k || b.Kind == k }
	both := func(kinds ...iceberg.Kind) bool {
		return slices.Contains(kinds, a.Kind) && slices.Contains(kinds, b.Kind)
	}
	s := &Shape{Kind: iceberg.String}
	switch {
	case a.Kind == b.Kind && a.Kind != iceberg.Struct && a.Kind != iceberg.Decimal:
		s.Kind, s.JSON = a.Kind, a.JSON && b.JSON
		for i := range a.Fields {
			s.Fields = append(s.Fields, CommonType(a.Fields[i], b.Fields[i]))
		}
	case both(iceberg.Int, iceberg.Long):
		s.Kind = iceberg.Long
	case both(iceberg.Int, iceberg.Long, iceberg.Decimal):
		scale := max(a.Scale, b.Scale)
		whole := max(integerDigits[a.Kind]+a.Precision-a.Scale, integerDigits[b.Kind]+b.Precision-b.Scale)
		if whole+scale <= MaxPrecision {
			s.Kind, s.Precision, s.Scale = iceberg.Decimal, whole+scale, scale
		}
	case both(iceberg.Int, iceberg.Long, iceberg.Decimal, iceberg.Float, iceberg.Double):
		s.Kind = iceberg.Double
	case both(iceberg.Date, iceberg.Timestamp):
		s.Kind = iceberg.Timestamp
	case both(iceberg.Date, iceberg.Timestamp, iceberg.Timestamptz):
		s.Kind = iceberg.Timestamptz
	case either(iceberg.Binary):
		s.Kind = iceberg.Binary
	}
	return s
}

// Split returns the paths of the columns that have some of the values of an earlier column's field. See MergeSplit.
func Split(fields []iceberg.Field) (paths []string) {
	seen := map[string]bool{}
	for _, f := range fields {
		if name, named := f.SourceName(); named {
			if seen[name] {
				paths = append(paths, f.Name)
			}
			seen[name] = true
		}
		for _, path := range Split(f.Fields) {
			paths = append(paths, f.Name+"."+path)
		}
	}
	return paths
}
