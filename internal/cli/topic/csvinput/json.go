package csvinput

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"varve/internal/registry/schema"
)

// A Field makes a JSON value of the cells of one column.
type Field struct {
	Column int          // the index in Columns
	Kinds  schema.Kinds // that the value may have; with schema.AnyKind, cells stay text
}

// Object returns the JSON object of the last row, with fields in their order. It leaves out an empty cell that can be
// neither null nor a string, so that the field's default applies.
func (r *Reader) Object(cells []string, fields []Field) ([]byte, error) {
	object := []byte{'{'}
	for _, f := range fields {
		value, err := r.Value(cells, f)
		if err != nil {
			return nil, err
		}
		if value == nil {
			continue
		}

		if len(object) > 1 {
			object = append(object, ',')
		}
		object = appendString(object, r.Columns()[f.Column])
		object = append(object, ':')
		object = append(object, value...)
	}
	return append(object, '}'), nil
}

// Value returns the JSON of a cell of the last row, or nil if an empty cell has none.
func (r *Reader) Value(cells []string, f Field) ([]byte, error) {
	cell := cells[f.Column]
	value, err := r.convert(cell, f.Kinds)
	if err != nil {
		return nil, errorAt(r.Line(), "column %.40q has %.40q: %w", r.Columns()[f.Column], cell, err)
	}
	return value, nil
}

// appendString takes UTF-8.
func appendString(out []byte, text string) []byte {
	out, _ = jsontext.AppendQuote(out, text)
	return out
}

// booleans are by their spelling in lower case.
var booleans = map[string]string{"true": "true", "false": "false", "1": "true", "0": "false"}

// convert leaves a cell as it is wherever a string is allowed.
func (r *Reader) convert(cell string, kinds schema.Kinds) ([]byte, error) {
	word := strings.TrimSpace(cell)
	switch {
	case kinds == schema.AnyKind, cell != "" && kinds.Has(schema.String):
		return appendString(nil, cell), nil
	case word == "" && kinds.Has(schema.Null):
		return []byte("null"), nil
	case word == "" && kinds.Has(schema.EmptyString):
		return []byte(`""`), nil
	case word == "":
		return nil, nil
	}

	isNumeric := numberLike.MatchString(word)
	boolean := booleans[strings.ToLower(word)]
	isNested := word[0] == '[' && kinds.Has(schema.Array) || word[0] == '{' && kinds.Has(schema.Object)
	switch {
	case isNumeric && kinds.Has(schema.Integer|schema.Number):
		return r.number(word, kinds)
	case boolean != "" && kinds.Has(schema.Boolean):
		return []byte(boolean), nil
	case isNested && json.Valid([]byte(word)):
		return []byte(word), nil
	case !isNumeric && kinds.Has(schema.Time):
		return appendString(nil, word), nil
	}
	return nil, wanted(kinds)
}

// wanted says what to write in place of a cell that has none of kinds.
func wanted(kinds schema.Kinds) error {
	switch {
	case kinds.Has(schema.Number):
		return errors.New("the schema wants a number: write only a leading sign, digits and a decimal mark")
	case kinds.Has(schema.Integer):
		return errors.New("the schema wants a whole number: write all its digits, without units or separators")
	case kinds.Has(schema.Boolean):
		return errors.New("the schema wants a boolean: write true or false")
	case kinds.Has(schema.Time):
		return errors.New("the schema wants a date or time: write it as 2026-12-31 or 2026-12-31T23:59:00Z")
	case kinds.Has(schema.Array):
		return errors.New("the schema wants an array: write it as JSON")
	case kinds.Has(schema.Object):
		return errors.New("the schema wants an object: write it as JSON")
	}
	return errors.New("the schema wants null: empty the cell")
}

var (
	numberLike = regexp.MustCompile(`^[-+]?[.,]?\d[\d.,]*(?:[eE][-+]?\d+)?$`)
	// decimalParts has the sign, the whole part without leading zeros, the mark, the fraction and the exponent.
	decimalParts = regexp.MustCompile(`^(?:(-)|\+)?0*(\d*)(?:([.,])(\d*))?([eE].*)?$`)
)

// number returns the JSON of a word that is numberLike, with all its digits.
func (r *Reader) number(word string, kinds schema.Kinds) ([]byte, error) {
	parts := decimalParts.FindStringSubmatch(word)
	if parts == nil {
		return nil, wanted(kinds)
	}
	sign, whole, mark, fraction, exponent := parts[1], parts[2], parts[3], parts[4], parts[5]
	mayBeThousands := len(fraction) == 3 && whole != "" && len(whole) <= 3 && exponent == ""

	if !kinds.Has(schema.Number) {
		// A spreadsheet that shows 1.23457E+15 has dropped digits.
		if exponent != "" || mayBeThousands || strings.Trim(fraction, "0") != "" {
			return nil, wanted(kinds)
		}
		return []byte(sign + cmp.Or(whole, "0")), nil
	}

	// Where spreadsheets save semicolons, the point separates thousands.
	isUnclear := r.mark == 0 && (mark == "," || mayBeThousands && r.table.delimiter == ';')
	switch {
	case isUnclear:
		return nil, fmt.Errorf("if %q is its decimal mark, give --csv-decimal-mark '%[1]s'; otherwise save numbers "+
			"without separators of thousands", mark)
	case mark != "" && mark != string(cmp.Or(r.mark, '.')):
		return nil, wanted(kinds)
	case fraction != "":
		fraction = "." + fraction
	}
	return []byte(sign + cmp.Or(whole, "0") + fraction + exponent), nil
}
