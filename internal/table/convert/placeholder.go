package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// placeholder is the default of Debezium's unavailable.value.placeholder. It stands for a large value that an update
// has not changed, and that the database has therefore not logged: in Postgres, one that is stored by TOAST.
const placeholder = "__debezium_unavailable_value"

// placeholders are its forms in a string or a binary.
var placeholders = []string{
	placeholder,
	base64.StdEncoding.EncodeToString([]byte(placeholder)), // bytes without a schema, or by binary.handling.mode
	hex.EncodeToString([]byte(placeholder)),
	`{"` + placeholder + `":"` + placeholder + `"}`, // hstore
	"b68a35a7-17ad-35b3-af2a-ae46edb4545a",          // in an array of UUIDs: Java's nameUUIDFromBytes
}

// clearPlaceholders sets the current row's placeholders to null, and returns an error that names their columns. It
// does not depend on the envelope, which a transformation may have removed.
func clearPlaceholders(w *datafile.Writer) error {
	var names []string
	for _, c := range w.Columns() {
		switch {
		case !c.IsSet():
		case isPlaceholder(c):
			c.SetNull()
			names = append(names, c.Field.Name)
		case c.Field.Kind != iceberg.String || c.Field.Name != columns.Rest && c.Field.Name != columns.Value:
		case bytes.Contains(c.Bytes(), []byte(`"`+placeholder+`"`)): // JSON that has other members, too
			names = append(names, c.Field.Name)
		}
	}
	if names == nil {
		return nil
	}
	// The names come last, since long errors are cut.
	return fmt.Errorf("the change event lacks large values that have not changed: in Postgres, give the source table "+
		"REPLICA IDENTITY FULL, and take a new snapshot. Missing in: %s", strings.Join(names, ", "))
}

// isPlaceholder takes a column that is set.
func isPlaceholder(c *datafile.Column) bool {
	switch c.Field.Kind {
	case iceberg.String, iceberg.Binary:
		return isPlaceholderText(c.Bytes())
	case iceberg.List, iceberg.Map:
		switch c.Children[0].Field.Kind {
		case iceberg.String, iceberg.Binary:
			return c.Len() == 1 && isPlaceholderText(c.Element(0))
		case iceberg.Int, iceberg.Long, iceberg.Date:
			return hasPlaceholderBytes(c)
		}
	}
	return false
}

func isPlaceholderText(text []byte) bool {
	return slices.ContainsFunc(placeholders, func(p string) bool { return p == string(text) })
}

// hasPlaceholderBytes reports whether a list of integers has an element for each of the placeholder's bytes.
func hasPlaceholderBytes(list *datafile.Column) bool {
	if list.Len() != len(placeholder) {
		return false
	}
	for i := range len(placeholder) {
		if string(bytes.TrimRight(list.Element(i), "\x00")) != placeholder[i:i+1] {
			return false
		}
	}
	return true
}
