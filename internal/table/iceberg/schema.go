package iceberg

// A Kind is an Iceberg type without its parameters.
type Kind string

// The kinds that tables use. Engines disagree about time and uuid.
const (
	Boolean     Kind = "boolean"
	Int         Kind = "int"
	Long        Kind = "long"
	Float       Kind = "float"
	Double      Kind = "double"
	Decimal     Kind = "decimal"
	Date        Kind = "date"        // days since 1970
	Timestamp   Kind = "timestamp"   // µs, without a zone
	Timestamptz Kind = "timestamptz" // µs since 1970, UTC
	String      Kind = "string"      // valid UTF-8
	Binary      Kind = "binary"
	Struct      Kind = "struct"
	List        Kind = "list"
	Map         Kind = "map"
)

// A Field is a column, or a part of one. Its JSON is the form in Postgres, not Iceberg's.
type Field struct {
	ID        int    `json:"id"`
	Name      string `json:"name"`
	Kind      Kind   `json:"kind"`
	Required  bool   `json:"required,omitempty"`
	Precision int    `json:"precision,omitempty"`
	Scale     int    `json:"scale,omitempty"`
	// Fields are the members of a struct, the "element" of a list, or the "key" and "value" of a map.
	Fields []Field `json:"fields,omitempty"`
	// Sources identify the fields of records that this one takes. Engines do not see them.
	Sources []string `json:"sources,omitempty"`
}

// A Schema is one immutable version of a table's columns.
type Schema struct {
	ID          int     `json:"id"` // grows with every change
	LastFieldID int     `json:"last_field_id"`
	Fields      []Field `json:"fields"`
}
