// Package where selects JSON values by comparisons of their fields, for the console and the command line.
package where

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// maxWhereLen, in bytes, bounds the work per record: each step of a path scans the value again.
const maxWhereLen = 500

const (
	quoted = `"(?:[^"\\]|\\.)*"`
	name   = `(?:` + quoted + `|[\pL\pM\pN_@$-]+)`
)

var (
	pathStep = regexp.MustCompile(name)
	// The colon and the comma let a line of indented JSON be pasted.
	comparisonText = regexp.MustCompile(`^(?:\$?\.)?((?:` + name + `|\[\d+\])(?:\.` + name + `|\[\d+\])*)` +
		`\s*(==|!=|<=|>=|[=<>:])\s*(` + quoted + `|[^\s"'“”„‘’=<>~&|*,{\[]+)(?:,?$|\s+(?i:and)\s+)`)
)

// A comparison tests one field of a JSON value.
type comparison struct {
	path     []string // names of fields, and indexes of arrays
	operator string
	text     []byte
	quoted   bool   // only a string can equal it
	numeric  bool   // the text is a decimal number without quotes
	number   number // if numeric
}

// A Clause is comparisons that must all hold, such as: status = FAILED and items[0].cents > 500. Nil matches all.
type Clause []comparison

// Parse parses a Clause. The error says what to write instead.
func Parse(text string) (all Clause, err error) {
	if len(text) > maxWhereLen {
		return nil, fmt.Errorf("the comparisons are longer than %d bytes", maxWhereLen)
	}
	for text = strings.TrimSpace(text); text != ""; {
		match := comparisonText.FindStringSubmatch(text)
		if match == nil {
			return nil, fmt.Errorf(`%s is no comparison such as status = FAILED, user.name != "Ann Lee" or `+
				`items[0].cents > 500. Join several with "and"`, text)
		}
		operand, err := unquote(match[3])
		if err != nil {
			return nil, err
		}
		c := comparison{operator: match[2], text: []byte(operand), quoted: match[3][0] == '"'}
		c.number, c.numeric = parseNumber([]byte(match[3]))

		for _, step := range pathStep.FindAllString(match[1], -1) {
			if step, err = unquote(step); err != nil {
				return nil, err
			}
			c.path = append(c.path, step)
		}
		all = append(all, c)
		text = text[len(match[0]):]
	}
	return all, nil
}

// unquote decodes a JSON string, and returns any other word as it is.
func unquote(word string) (text string, err error) {
	if word[0] != '"' {
		return word, nil
	}
	if err := json.Unmarshal([]byte(word), &text); err != nil {
		return "", fmt.Errorf("%s is no JSON string: %w", word, err)
	}
	return text, nil
}
