package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"

	"varve/internal/base/regex"
)

// A pattern is a regular expression of a schema.
type pattern struct {
	text     string
	compiled *regexp.Regexp // nil: Go cannot run it, as with lookahead
	weight   int
	prefix   string // that all matching texts begin with
}

// escapeSequence matches all escapes, so that the u of \\u0041 begins none.
var escapeSequence = regexp.MustCompile(`\\(u[0-9a-fA-F]{4}|.)`)

// newPattern fails only for what is malformed in every dialect, and returns a usable pattern even then.
func newPattern(text string) (*pattern, error) {
	p := &pattern{text: text}
	hasSurrogate := false
	translated := escapeSequence.ReplaceAllStringFunc(text, func(escape string) string {
		if len(escape) != len(`\u0000`) {
			return escape
		}
		hasSurrogate = hasSurrogate || (escape[2] == 'd' || escape[2] == 'D') && escape[3] >= '8'
		return `\x{` + escape[2:] + `}`
	})
	_, weight, err := regex.Compile(translated)
	if err == nil && !hasSurrogate {
		p.compiled, err = regexp.Compile(translated) // unanchored
		p.prefix = anchoredPrefix(translated)
	}
	p.weight = weight
	if invalid, ok := errors.AsType[*syntax.Error](err); ok {
		switch invalid.Code {
		case syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrTrailingBackslash:
			return p, err
		case syntax.ErrLarge:
			p.weight = regex.MaxWeight
		}
	}
	return p, nil
}

func anchoredPrefix(text string) string {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil || tree.Op != syntax.OpConcat || len(tree.Sub) < 2 || tree.Sub[0].Op != syntax.OpBeginText ||
		tree.Sub[1].Op != syntax.OpLiteral || tree.Sub[1].Flags&syntax.FoldCase != 0 {
		return ""
	}
	return string(tree.Sub[1].Rune)
}

// String returns the pattern as the schema has it.
func (p *pattern) String() string { return p.text }

// MatchString reports whether text is known to match.
func (p *pattern) MatchString(text string) bool {
	return p.compiled != nil && p.compiled.MatchString(text)
}

// match is MatchString at the cost of its worst case.
func (b *budget) match(p *pattern, text string) bool {
	return b.spend(1+len(text)*p.weight/(2*bytesPerStep)) && p.MatchString(text)
}
