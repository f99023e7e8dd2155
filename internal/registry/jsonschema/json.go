package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"varve/internal/registry/schema"
)

// parseJSON returns a value whose numbers are json.Number.
func parseJSON(text []byte) (any, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	value, err := lib.UnmarshalJSON(bytes.NewReader(text))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:min(int(syntax.Offset), len(text))]
		return nil, fmt.Errorf("invalid JSON in line %d: %w", 1+bytes.Count(before, []byte("\n")), err)
	} else if err != nil {
		return nil, fmt.Errorf("invalid JSON: %v", err)
	}
	return value, nil
}

// checkText checks the encoding of JSON, and the limits of its depth and its numbers.
func checkText(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("invalid JSON: it is not UTF-8")
	}
	depth := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = closingQuote(text, i)
		case c == '{' || c == '[':
			if depth++; depth > schema.MaxDepth {
				return fmt.Errorf("%w: the JSON is nested more than %d deep", schema.ErrTooLarge, schema.MaxDepth)
			}
		case c == '}' || c == ']':
			depth--
		case c >= '0' && c <= '9':
			number := text[i : len(text)-len(bytes.TrimLeft(text[i:], "0123456789.eE+-"))]
			exponent := 0
			if e := bytes.IndexAny(number, "eE"); e >= 0 {
				exponent, _ = strconv.Atoi(string(number[e+1:])) // saturates
			}
			if len(number) > maxNumberBytes || exponent > maxExponent || exponent < -maxExponent {
				return fmt.Errorf("%w: a number has more than %d digits, or an exponent beyond %d",
					schema.ErrTooLarge, maxNumberBytes, maxExponent)
			}
			i += len(number) - 1
		}
	}
	return nil
}

// countColons counts the properties of all objects in valid JSON, duplicates included.
func countColons(text []byte) (count int) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = closingQuote(text, i)
		case ':':
			count++
		}
	}
	return count
}

func countProperties(value any) (count int) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			count += countProperties(item)
		}
	case map[string]any:
		for _, item := range value {
			count += 1 + countProperties(item)
		}
	}
	return count
}

func closingQuote[T string | []byte](text T, opening int) int {
	i := opening + 1
	for ; i < len(text) && text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// reprint compacts valid JSON and keeps the order of its keys. Clients differ in which characters they escape.
func reprint(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] == '"' {
			end := closingQuote(text, i)
			var s string
			_ = json.Unmarshal([]byte(text[i:end+1]), &s) // the text is valid
			out.WriteString(marshal(s))
			i = end
		} else if text[i] > ' ' {
			out.WriteByte(text[i])
		}
	}
	return out.String()
}

// marshal prints a parsed value with sorted keys.
func marshal(value any) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // what was parsed can be printed
	return strings.TrimSuffix(out.String(), "\n")
}

// appendKey appends a text that is the same for equal values, such as 1 and 1.0, and only for those.
func appendKey(key []byte, value any) []byte {
	switch value := value.(type) {
	case string:
		return strconv.AppendQuote(key, value)
	case json.Number:
		digits, exponent := decimal(value)
		return strconv.AppendInt(append(append(key, digits...), 'e'), int64(exponent), 10)
	case []any:
		key = append(key, '[')
		for _, item := range value {
			key = append(appendKey(key, item), ',')
		}
		return append(key, ']')
	case map[string]any:
		key = append(key, '{')
		for _, name := range sortedKeys(value) {
			key = append(appendKey(strconv.AppendQuote(key, name), value[name]), ',')
		}
		return append(key, '}')
	}
	return fmt.Append(key, value)
}

// decimal returns a number's sign and significant digits, and the power of ten to multiply them by.
func decimal(number json.Number) (digits string, exponent int) {
	text, negative := strings.CutPrefix(string(number), "-")
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		exponent, _ = strconv.Atoi(text[e+1:]) // checkText has bounded it
		text = text[:e]
	}
	whole, fraction, _ := strings.Cut(text, ".")
	text = strings.TrimLeft(whole+fraction, "0")
	if digits = strings.TrimRight(text, "0"); digits == "" {
		return "0", 0
	}
	exponent += len(text) - len(digits) - len(fraction)
	if negative {
		digits = "-" + digits
	}
	return digits, exponent
}

func formatNumber(r *big.Rat) string {
	digits, _ := r.FloatPrec()
	return r.FloatString(digits)
}

func isMultiple(r, of *big.Rat) bool { return new(big.Rat).Quo(r, of).IsInt() }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

var pointerEscaper = strings.NewReplacer("~", "~0", "/", "~1")

// pathSegment returns a name as part of a JSON pointer in a message.
func pathSegment(name string) string {
	return "/" + pointerEscaper.Replace(fmt.Sprintf("%.200s", name))
}
