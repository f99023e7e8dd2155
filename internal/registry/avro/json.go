package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// An object is a JSON object in the order of its text. The other values are nil, bool, json.Number, string and []any.
type object []member

type member struct {
	key   string
	value any
}

func (o object) lookup(key string) (any, bool) {
	for _, m := range o {
		if m.key == key {
			return m.value, true
		}
	}
	return nil, false
}

func attribute[T any](o object, key string) (T, bool) {
	value, _ := o.lookup(key)
	typed, ok := value.(T)
	return typed, ok
}

func (o object) optionalText(key string) *string {
	if text, ok := attribute[string](o, key); ok {
		return &text
	}
	return nil
}

// readJSON parses one value. Unless keys must be unique, the last value of a key wins.
func readJSON(text []byte, maxDepth int, uniqueKeys bool) (any, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("invalid JSON: the text is not UTF-8")
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		if strings.HasSuffix(syntax.Error(), "exceeded max depth") {
			return nil, errTooDeep
		}
		before := text[:max(syntax.Offset-1, 0)]
		return nil, fmt.Errorf("invalid JSON at line %d, column %d: %w", 1+bytes.Count(before, []byte("\n")),
			1+utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]), syntax)
	}
	in := json.NewDecoder(bytes.NewReader(text))
	in.UseNumber()
	return readValue(in, maxDepth, uniqueKeys)
}

func readValue(in *json.Decoder, depthLeft int, uniqueKeys bool) (any, error) {
	token, err := in.Token()
	opening, nested := token.(json.Delim)
	if !nested {
		return token, err
	}
	if depthLeft == 0 {
		return nil, errTooDeep
	}
	var items []any
	for in.More() {
		item, err := readValue(in, depthLeft-1, uniqueKeys)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := in.Token(); err != nil || opening == '[' {
		return items, err
	}
	members, index := make(object, 0, len(items)/2), map[string]int{}
	for i := 0; i < len(items); i += 2 {
		key := items[i].(string)
		switch at, repeated := index[key]; {
		case !repeated:
			index[key] = len(members)
			members = append(members, member{key, items[i+1]})
		case uniqueKeys:
			return nil, fmt.Errorf("the key %.40q occurs twice", key)
		default:
			members[at].value = items[i+1]
		}
	}
	return members, nil
}

var stringOrComment = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"?|//[^\n]*|/\*.*?(?:\*/|$)`)

// withoutComments blanks the comments that Java allows in a schema, and keeps lines and columns.
func withoutComments(text []byte) []byte {
	if json.Valid(text) {
		return text
	}
	return stringOrComment.ReplaceAllFunc(text, func(match []byte) []byte {
		return bytes.Map(func(r rune) rune {
			if match[0] == '"' || r == '\n' {
				return r
			}
			return ' '
		}, match)
	})
}

// appendString quotes valid UTF-8 with the escapes that Java chooses.
func appendString[T string | []byte](out []byte, text T) []byte {
	out = append(out, '"')
	for i := range len(text) {
		out = appendEscaped(out, text[i])
	}
	return append(out, '"')
}

func appendEscaped(out []byte, c byte) []byte {
	if c >= ' ' && c != '"' && c != '\\' {
		return append(out, c)
	}
	if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
		return append(out, '\\', `"\bfnrt`[i])
	}
	return appendCodePoint(out, c)
}

func appendCodePoint(out []byte, c byte) []byte {
	const digits = "0123456789ABCDEF"
	return append(out, '\\', 'u', '0', '0', digits[c>>4], digits[c&15])
}

// describe names a value in a message.
func describe(value any) string {
	switch value := value.(type) {
	case nil:
		return "null"
	case object:
		return "an object"
	case []any:
		return "an array"
	case string:
		return fmt.Sprintf("%.40q", value)
	}
	return fmt.Sprintf("%.40v", value)
}
