// Package textfmt formats text and tables for people. What others have written stays text: a
// terminal obeys none of it.
package textfmt

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// OneLine returns the text of an error for a report. Errors may have several lines, and quote what
// others have written.
func OneLine(err error) string { return Printable(strings.Join(strings.Fields(err.Error()), " ")) }

// PlainWord matches a text in which a shell obeys nothing.
var PlainWord = regexp.MustCompile(`^[\pL\pN_./@:=,+-]+$`)

// SomeNames returns the first names, and how many more there are.
func SomeNames(names []string) string {
	const shown = 5
	slices.Sort(names)
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// ShellWord returns a text so that a shell takes it for one word, and obeys nothing in it.
func ShellWord(text string) string {
	if PlainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(Printable(text), "'", `'\''`) + "'"
}

// UTC returns a time as RFC 3339 in UTC, to the second.
func UTC(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// OffsetRange names a range by its first and its last offset. end is one past the last one.
func OffsetRange(base, end int64) string { return fmt.Sprintf("%d to %d", base, end-1) }

// OrDash returns the value for people; -: it is not known.
func OrDash[T any](value *T) string {
	if value == nil {
		return "-"
	}
	return fmt.Sprint(*value)
}

// Count returns "1 key" or "2 keys".
func Count(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// Bytes writes a number of bytes for people.
func Bytes(n int64) string {
	const step = 1024
	value := float64(n)
	unit := 0
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for value >= step && unit < len(units)-1 {
		value /= step
		unit++
	}
	if unit == 0 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f %s", value, units[unit])
}
