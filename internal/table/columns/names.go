package columns

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// MaxNameLength is how many characters of a field's name its column keeps.
const MaxNameLength = 128

// The prefixes of a field's Sources, which are stored. Names are quoted, since Postgres refuses NUL.
const (
	nameSource     = iceberg.NameSource
	aliasSource    = "alias:"    // an Avro record, "#", and a name or alias of its field
	numberSource   = "number:"   // a Protobuf message, "#", and a field number
	reservedSource = "reserved:" // the name of a column of ours
	versionSource  = "version:"  // of the schema that gave the name
)

// reservedNames are ours, and the metadata columns of Iceberg, Spark, Trino and Arrow.
var reservedNames = []string{Rest, table.KeyColumn,
	"_file", "_pos", "_deleted", "_spec_id", "_partition", "_row_id", "_metadata",
	"_last_updated_sequence_number", "_change_type", "_change_ordinal", "_commit_snapshot_id",
	"$path", "$partition", "$file_modified_time", "$row_id",
	"__filename", "__fragment_index", "__batch_index", "__last_in_fragment"}

func sources(prefix string, names ...string) (all []string) {
	for _, name := range names {
		all = append(all, prefix+strconv.Quote(name))
	}
	return all
}

// The ways in which a shape finds its field, best first.
const (
	byNumber = iota
	byName
	byOwnAlias
	byFieldAlias
	matchCount
)

// identities returns the sources that match s in each way.
func (s *Shape) identities() (ids [matchCount][]string) {
	ids[byName] = sources(nameSource, s.Name)
	switch {
	case s.Reserved:
		ids[byName] = sources(reservedSource, s.Name)
	case s.Number != 0:
		ids[byNumber] = []string{s.messageSource() + strconv.Itoa(s.Number)}
	case s.Message != "":
		ids[byOwnAlias] = sources(nameSource, s.Aliases...)
		ids[byFieldAlias] = sources(s.messageSource(), append([]string{s.Name}, s.Aliases...)...)
	}
	return ids
}

// messageSource begins the sources that the parent of s gives to the fields that it uses.
func (s *Shape) messageSource() string {
	if s.Number != 0 {
		return numberSource + s.Message + "#"
	}
	return aliasSource + strconv.Quote(s.Message) + "#"
}

// names has the kinds of one struct's members, by their names without case.
type names map[string]iceberg.Kind

func fold(name string) string { return strings.ToLower(strings.ToUpper(name)) }

// take returns a free name for s.
func (n names) take(s *Shape, topLevel bool) string {
	base := strings.Map(func(r rune) rune {
		if r == '.' || unicode.IsControl(r) { // Iceberg refuses a schema with both "a.b" and a's member b
			return '_'
		}
		return r
	}, fmt.Sprintf("%.*s", MaxNameLength, cmp.Or(s.Name, "_")))
	if kind := n[fold(base)]; kind != "" && kind != s.Kind {
		base += "_" + string(s.Kind)
	}
	name := base
	for i := 2; n[fold(name)] != "" || topLevel && !s.Reserved && slices.Contains(reservedNames, fold(name)); i++ {
		if i == 10 { // counting on would take quadratic time
			i = max(i, len(n))
		}
		name = base + "_" + strconv.Itoa(i)
	}
	n[fold(name)] = s.Kind
	return name
}
