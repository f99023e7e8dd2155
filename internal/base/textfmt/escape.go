package textfmt

import (
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// NeedsEscape reports whether a character must not reach a terminal as it is: controls, line
// breaks, and invisible characters that hide or reorder text. Spaces, and the joiners that scripts
// and emoji are spelled with, stay. It is false above U+FFFF.
func NeedsEscape(char rune) bool {
	switch {
	case char <= unicode.MaxLatin1:
		return unicode.IsControl(char)
	case char > 0xffff, char == '\u180e', // Mongolian vowel separator
		unicode.In(char, unicode.Join_Control, unicode.Prepended_Concatenation_Mark):
		return false
	}
	return unicode.In(char, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Printable writes what NeedsEscape, and bytes that are not UTF-8, as in Go: \n, \x1b. Clients,
// other users and the bucket choose texts, and must not write into a report.
func Printable(text string) string { return escape(text, "") }

// PrintableLines is Printable that keeps line feeds and tabs.
func PrintableLines(text string) string { return escape(text, "\n\t") }

func escape(text, keep string) string {
	var b strings.Builder
	for len(text) > 0 {
		char, size := utf8.DecodeRuneInString(text)
		part := text[:size]
		if char == utf8.RuneError && size == 1 || NeedsEscape(char) && !strings.ContainsRune(keep, char) {
			part = strings.Trim(strconv.QuoteToASCII(part), `"`)
		}
		b.WriteString(part)
		text = text[size:]
	}
	return b.String()
}

// An EscapeWriter applies PrintableLines to lines on their way to Out. An incomplete character
// waits for the next write. It is not safe for concurrent use.
type EscapeWriter struct {
	Out     io.Writer
	pending string
}

func (w *EscapeWriter) Write(data []byte) (int, error) {
	text := w.pending + string(data)
	end := max(len(text)-utf8.UTFMax, 0)
	for utf8.FullRuneInString(text[end:]) {
		end++
	}
	w.pending = text[end:]
	if _, err := io.WriteString(w.Out, PrintableLines(text[:end])); err != nil {
		return 0, err
	}
	return len(data), nil
}
