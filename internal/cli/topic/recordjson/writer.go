package recordjson

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
)

const indent = "  "

// A writer appends JSON in the layout of encoding/json. Its objects and arrays must not stay empty.
type writer struct {
	out     []byte
	pretty  bool
	depth   int
	isFirst bool // the innermost object or array has no member yet
}

func (w *writer) open(bracket byte) {
	w.out = append(w.out, bracket)
	w.depth++
	w.isFirst = true
}

func (w *writer) close(bracket byte) {
	w.depth--
	w.breakLine()
	w.out = append(w.out, bracket)
}

// next begins a member.
func (w *writer) next() {
	if !w.isFirst {
		w.out = append(w.out, ',')
	}
	w.isFirst = false
	w.breakLine()
}

func (w *writer) breakLine() {
	if !w.pretty {
		return
	}
	w.out = append(w.out, '\n')
	for range w.depth {
		w.out = append(w.out, indent...)
	}
}

// name begins a member of an object. The name must not need escapes.
func (w *writer) name(name string) {
	w.next()
	w.out = append(w.out, '"')
	w.out = append(w.out, name...)
	w.out = append(w.out, '"', ':')
	if w.pretty {
		w.out = append(w.out, ' ')
	}
}

func (w *writer) number(name string, n int64) {
	w.name(name)
	w.out = strconv.AppendInt(w.out, n, 10)
}

func (w *writer) text(name, text string) {
	w.name(name)
	w.out = appendQuoted(w.out, []byte(text))
}

func (w *writer) base64(name string, data []byte) {
	w.name(name)
	w.out = append(w.out, '"')
	w.out = base64.StdEncoding.AppendEncode(w.out, data)
	w.out = append(w.out, '"')
}

// embed writes a member whose value is given as JSON.
func (w *writer) embed(name string, value []byte) (err error) {
	var text bytes.Buffer
	if w.pretty {
		err = json.Indent(&text, bytes.TrimRight(value, " \t\r\n"), strings.Repeat(indent, w.depth), indent)
	} else {
		err = json.Compact(&text, value)
	}
	if err != nil {
		return fmt.Errorf("%s is not JSON: %w", name, err)
	}
	w.name(name)
	w.out = output.AppendSafeJSON(w.out, text.Bytes())
	return nil
}

// isPlain has the ASCII characters that need no escape.
var isPlain = func() (plain [256]bool) {
	for char := ' '; char <= '~'; char++ {
		plain[char] = char != '"' && char != '\\'
	}
	return plain
}()

// shortEscapes has the letters that follow a backslash.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '\b': 'b', '\f': 'f', '\n': 'n', '\r': 'r', '\t': 't'}

// appendQuoted appends a JSON string that is safe to show in a terminal.
func appendQuoted(out, text []byte) []byte {
	out = append(out, '"')
	for i := 0; i < len(text); i++ {
		switch b := text[i]; {
		case isPlain[b]:
			out = append(out, b)
		case shortEscapes[b] != 0:
			out = append(out, '\\', shortEscapes[b])
		default:
			char, size := utf8.DecodeRune(text[i:])
			if textfmt.NeedsEscape(char) {
				out = fmt.Appendf(out, `\u%04x`, char)
			} else {
				out = utf8.AppendRune(out, char) // U+FFFD for a byte that is no UTF-8
			}
			i += size - 1
		}
	}
	return append(out, '"')
}
