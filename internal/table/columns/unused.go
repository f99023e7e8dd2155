package columns

import "varve/internal/table/iceberg"

// HasUnusedInferred reports whether a field at any depth has an inferred name, but no leaf whose id is filled.
func HasUnusedInferred(fields []iceberg.Field, filled map[int]bool) bool {
	return Any(fields, func(f iceberg.Field) bool {
		_, named := SourceName(&f)
		return named && source(&f, versionSource) == "0" &&
			!Any([]iceberg.Field{f}, func(leaf iceberg.Field) bool { return filled[leaf.ID] })
	})
}

// Any reports whether match accepts a field at any depth.
func Any(fields []iceberg.Field, match func(iceberg.Field) bool) bool {
	for _, f := range fields {
		if match(f) || Any(f.Fields, match) {
			return true
		}
	}
	return false
}
