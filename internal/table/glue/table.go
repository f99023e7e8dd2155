package glue

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"varve/internal/table/iceberg"
)

// Glue's limits, in bytes.
const (
	maxName = 255
	maxType = 131072
)

// A Table is what Varve sets or preserves of a table in Glue.
type Table struct {
	Name              string
	Description       string `json:",omitempty"`
	Owner             string `json:",omitempty"`
	TableType         string
	Parameters        map[string]string
	StorageDescriptor StorageDescriptor
	VersionID         string `json:"VersionId,omitempty"` // as read
}

// A StorageDescriptor has the directory and the columns of a Table.
type StorageDescriptor struct {
	Location string
	Columns  []Column
}

// A Column is only for browsing and for permissions: engines take the schema from the metadata file.
type Column struct {
	Name       string
	Type       string
	Comment    string            `json:",omitempty"`
	Parameters map[string]string `json:",omitempty"`
}

// TableName returns the name in Glue of one of a topic's tables. Several topics may have the same.
func TableName(topic string, latest bool) string {
	name := plainName(strings.ToLower(topic))
	if latest {
		name += "_latest"
	}
	return name[:min(len(name), maxName)] // topics have only ASCII
}

// plainName replaces all that Hive's syntax would need quoted.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return r
		}
		return '_'
	}, name)
}

// Columns returns those of a schema, with the parameters that Iceberg's own clients of Glue set.
func Columns(schema iceberg.Schema) []Column {
	columns := make([]Column, len(schema.Fields))
	for i, f := range schema.Fields {
		columns[i] = Column{Name: cutName(f.Name), Type: hiveType(f), Parameters: map[string]string{
			"iceberg.field.id":       strconv.Itoa(f.ID),
			"iceberg.field.optional": strconv.FormatBool(!f.Required),
			"iceberg.field.current":  "true",
		}}
		if len(columns[i].Type) > maxType { // Glue would refuse the whole table
			columns[i].Type = ""
		}
	}
	return columns
}

// cutName returns a column's name as Glue stores it.
func cutName(name string) string {
	name = strings.ToLower(name)
	return strings.ToValidUTF8(name[:min(len(name), maxName)], "")
}

func hiveType(f iceberg.Field) string {
	switch f.Kind {
	case iceberg.Long:
		return "bigint"
	case iceberg.Timestamptz:
		return "timestamp"
	case iceberg.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", f.Precision, f.Scale)
	case iceberg.List:
		return "array<" + hiveType(f.Fields[0]) + ">"
	case iceberg.Map:
		return "map<" + hiveType(f.Fields[0]) + "," + hiveType(f.Fields[1]) + ">"
	case iceberg.Struct:
		members := make([]string, len(f.Fields))
		for i, member := range f.Fields {
			members[i] = plainName(member.Name) + ":" + hiveType(member)
		}
		return "struct<" + strings.Join(members, ",") + ">"
	default:
		return string(f.Kind)
	}
}
