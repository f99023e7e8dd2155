package output

import (
	"regexp"
	"regexp/syntax"
	"strings"
)

// AnyPattern returns a regular expression that matches what one of a repeated flag's values does; nil: there is none.
func AnyPattern(patterns []string) (*regexp.Regexp, error) {
	var groups []string
	for _, text := range patterns {
		parsed, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			return nil, err
		}
		groups = append(groups, "(?:"+parsed.String()+")") // printed anew, so that an open \Q ends in its group
	}
	if len(groups) == 0 {
		return nil, nil
	}
	return regexp.Compile(strings.Join(groups, "|"))
}
