package filter

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"varve/console/internal/display"
)

// punctuation is where JSON may have white space.
const punctuation = "{}[]:,"

// A search finds a text in the bytes of a payload, and in each way that pages show them.
type search struct {
	exact     []byte // the text as it was given
	matchCase bool
	text      []byte   // folded, unless matchCase
	words     [][]byte // the parts of the text that no formatting changes
	binary    []byte   // what the text means as hex; nil: it is none
	schemaID  int      // 0: the text names none
}

func newSearch(text string, matchCase bool) search {
	// Bytes that are no UTF-8 have no case. They may be a part of a letter, which folding would change.
	s := search{exact: []byte(text), matchCase: matchCase || !utf8.ValidString(text)}
	s.text = s.folded(s.exact)
	text = string(s.text)

	s.binary = parseHex(strings.TrimSuffix(text, "…"))
	s.words = bytes.FieldsFunc(s.text, func(r rune) bool { return r == ' ' || strings.ContainsRune(punctuation, r) })
	if id, found := strings.CutPrefix(text, "schema "); found {
		s.schemaID, _ = strconv.Atoi(id) // 0 for other words
	}
	return s
}

// hexText matches bytes as a list shows them, and as a hex dump does.
var hexText = regexp.MustCompile(`^(0x([[:xdigit:]]{2})+|[[:xdigit:]]{2}( +[[:xdigit:]]{2})+)$`)

// parseHex returns the bytes of hexText, or nil.
func parseHex(text string) []byte {
	if text = strings.TrimSpace(text); !hexText.MatchString(text) {
		return nil
	}
	data, _ := hex.DecodeString(strings.ReplaceAll(strings.TrimPrefix(text, "0x"), " ", "")) // hexText has checked it
	return data
}

func (s search) in(data []byte) bool {
	if bytes.Contains(data, s.exact) || s.inText(data) || s.schemaID != 0 && s.schemaID == display.SchemaID(data) ||
		s.binary != nil && bytes.Contains(data, s.binary) && !display.IsText(data) {
		return true
	}
	unescaped := display.UnescapeJSON(data)
	return len(unescaped) != len(data) && s.inText(unescaped)
}

// inText allows for the escapes of control characters, and for the white space of pages: a list
// collapses it, and JSON is indented.
func (s search) inText(data []byte) bool {
	shown := s.folded(s.escaped(data))
	if bytes.Contains(shown, s.text) {
		return true
	}

	// Most records end here, before they are reformatted.
	for _, word := range s.words {
		if !bytes.Contains(shown, word) {
			return false
		}
	}
	if bytes.Contains(collapse(shown), s.text) {
		return true
	}
	// Without punctuation the text lies within one string, where each space counts.
	var indented bytes.Buffer
	return bytes.ContainsAny(s.text, punctuation) && json.Indent(&indented, data, "", "") == nil &&
		bytes.Contains(collapse(s.folded(s.escaped(indented.Bytes()))), collapse(s.text))
}

// escaped returns data with the escapes that pages show, if the text can have one.
func (s search) escaped(data []byte) []byte {
	if !bytes.ContainsRune(s.text, '\\') {
		return data
	}
	return []byte(display.Visible(string(data)))
}

// folded returns data in the case in which it is compared.
func (s search) folded(data []byte) []byte {
	if s.matchCase {
		return data
	}
	return fold(data)
}

// collapse replaces each run of white space by one space, as a browser does.
func collapse(data []byte) []byte {
	out := make([]byte, 0, len(data))
	for word := range bytes.FieldsSeq(data) {
		if len(out) > 0 {
			out = append(out, ' ')
		}
		out = append(out, word...)
	}
	return out
}
