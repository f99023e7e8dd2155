package iceberg

// Metrics describe the leaf columns of a data file, so that engines can skip it. The maps go by field id. A missing
// entry means unknown.
type Metrics struct {
	Rows        int64
	ColumnSizes map[int]int64 // compressed bytes
	ValueCounts map[int]int64 // with nulls and NaNs
	NullCounts  map[int]int64
	NaNCounts   map[int]int64
	// Bounds are in Iceberg's binary single-value form. They are never NaN, and long ones are truncated.
	LowerBounds, UpperBounds map[int][]byte
	SplitOffsets             []int64 // where the row groups begin, ascending
}
