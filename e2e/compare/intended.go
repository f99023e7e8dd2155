package compare

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// Intended are the differences by which a broker answers otherwise on purpose. It is safe for
// concurrent use.
type Intended []*intended

type intended struct {
	line          string
	cases, fields *regexp.Regexp
	reached, used atomic.Bool
}

// ReadIntended reads a file with a line `case | field | reason` for each sort of difference, * for
// any text. The field may go on with the values, as [Difference.String] has them:
// `Topics[*].ErrorCode: Kafka 3, here 17`. An intended ErrorCode explains the fields beside it.
func ReadIntended(path string) (Intended, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	var all Intended
	for line := range strings.SplitSeq(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		parts := strings.SplitN(line, "|", 3)
		if len(parts) != 3 || strings.TrimSpace(parts[2]) == "" {
			return nil, fmt.Errorf("%s: want `case | field | reason`, have %q", path, line)
		}
		all = append(all, &intended{line: line, cases: wildcard(parts[0]), fields: wildcard(parts[1])})
	}
	return all, nil
}

func wildcard(pattern string) *regexp.Regexp {
	parts := strings.Split(strings.TrimSpace(pattern), "*")
	for i := range parts {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return regexp.MustCompile("^(?s:" + strings.Join(parts, ".*") + ")$")
}

// Unexpected returns what is found in a case and not intended, and remembers which entries were of
// use.
func (all Intended) Unexpected(name string, found []Difference) []Difference {
	all.markUsed(name, found)

	var left []Difference
	var explained []string // paths of elements whose error is intended: their other fields follow from it
	for _, d := range found {
		if at, ok := strings.CutSuffix(d.Field, "ErrorCode"); ok && all.expects(name, d) {
			explained = append(explained, at)
		}
	}
	for _, d := range found {
		// The path of an explained element begins the paths of all its fields.
		beside := func(at string) bool { return strings.HasPrefix(d.Field, at) }
		if !all.expects(name, d) && !slices.ContainsFunc(explained, beside) {
			left = append(left, d)
		}
	}
	return left
}

// expects returns true if an entry intends a difference.
func (all Intended) expects(name string, d Difference) bool {
	for _, in := range all {
		if in.covers(name, d) {
			return true
		}
	}
	return false
}

// markUsed notes that a case came up, and which entries intend a difference that was found in it.
func (all Intended) markUsed(name string, found []Difference) {
	for _, in := range all {
		if in.cases.MatchString(name) {
			in.reached.Store(true)
		}
		if slices.ContainsFunc(found, func(d Difference) bool { return in.covers(name, d) }) {
			in.used.Store(true)
		}
	}
}

// covers returns true if the entry is about the case name and the difference d.
func (in *intended) covers(name string, d Difference) bool {
	return in.cases.MatchString(name) && (in.fields.MatchString(d.Field) || in.fields.MatchString(d.String()))
}

// Unused are the lines whose case came up and whose difference did not.
func (all Intended) Unused() []string {
	var lines []string
	for _, in := range all {
		if in.reached.Load() && !in.used.Load() {
			lines = append(lines, in.line)
		}
	}
	return lines
}
