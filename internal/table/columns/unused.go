package columns

import (
	"slices"

	"varve/internal/table/iceberg"
)

// DropUnused returns fields without those at any depth that have an inferred name, but no leaf whose id is filled,
// and without the parents that this leaves empty. It does not modify them.
func DropUnused(fields []iceberg.Field, filled map[int]bool) (kept []iceberg.Field, dropped bool) {
	for _, f := range fields {
		children, inChildren := DropUnused(f.Fields, filled)
		variants, inVariants := DropUnused(f.Variants, filled)
		_, named := f.SourceName()
		drop := named && f.Source(versionSource) == "0" && !isFilled(f, filled) ||
			len(children) < len(f.Fields) && (len(children) == 0 || f.Kind == iceberg.Map)
		if f.Fields, f.Variants = children, variants; !drop {
			kept = append(kept, f)
		}
		dropped = dropped || drop || inChildren || inVariants
	}
	return kept, dropped
}

func isFilled(f iceberg.Field, filled map[int]bool) bool {
	return filled[f.ID] || slices.ContainsFunc(slices.Concat(f.Fields, f.Variants),
		func(part iceberg.Field) bool { return isFilled(part, filled) })
}
