// Package where selects JSON values by comparisons of their fields, for the console and the command line.
package where

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const (
	// maxWhereLen, in bytes, bounds the work per record: each step of a path parses the value again.
	maxWhereLen = 500
	// maxNumberLen characters fit into numberPrecision bits, so 64-bit ids compare exactly.
	maxNumberLen    = 70
	numberPrecision = 256
)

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
	text     string
	quoted   bool       // only a string can equal it
	number   *big.Float // nil: the text is quoted, or no number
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
		c := comparison{operator: match[2], quoted: match[3][0] == '"', number: parseNumber(match[3])}
		if c.text, err = unquote(match[3]); err != nil {
			return nil, err
		}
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

// parseNumber returns nil unless text is a JSON number.
func parseNumber(text string) *big.Float {
	if len(text) > maxNumberLen || !json.Valid([]byte(text)) {
		return nil
	}
	number, _, err := big.ParseFloat(text, 10, numberPrecision, big.ToNearestEven)
	if err != nil {
		return nil
	}
	return number
}

// Match reports whether a value meets all comparisons. A field that is missing meets none.
func (all Clause) Match(value []byte) bool {
	if len(all) == 0 {
		return true
	}
	for _, c := range all {
		field := value
		for _, step := range c.path {
			field = child(field, step)
		}
		if field == nil || !c.holds(string(field)) {
			return false
		}
	}
	return json.Valid(value)
}

// child returns a member of a JSON object or array, or nil. Of equal names the last counts.
func child(data []byte, step string) (found []byte) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	open, err := decoder.Token()
	if _, isContainer := open.(json.Delim); err != nil || !isContainer {
		return nil
	}
	var member json.RawMessage
	for i := 0; decoder.More(); i++ {
		var key json.Token = strconv.Itoa(i)
		if open == json.Delim('{') {
			key, err = decoder.Token()
		}
		if err != nil || decoder.Decode(&member) != nil {
			return nil
		}
		if key == step {
			found = bytes.Clone(member)
		}
	}
	return found
}

// holds compares a field, which is valid JSON.
func (c comparison) holds(field string) bool {
	text, _ := unquote(field) // valid JSON has no bad string
	isString := field[0] == '"'
	number := parseNumber(text)
	numeric := c.number != nil && number != nil

	if !strings.ContainsAny(c.operator, "<>") {
		equal := text == c.text && (isString || !c.quoted) || numeric && !isString && number.Cmp(c.number) == 0
		return equal != (c.operator == "!=")
	}
	var order int
	switch {
	case numeric:
		order = number.Cmp(c.number)
	case isString && c.number == nil:
		order = strings.Compare(text, c.text)
	default:
		return false
	}
	return order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' ||
		order == 0 && strings.HasSuffix(c.operator, "=")
}
