package where

import (
	"bytes"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"
)

// referenceMatch is Match by encoding/json and math/big. It defines what a clause means.
func referenceMatch(all Clause, value []byte) bool {
	if len(all) == 0 {
		return true
	}
	for _, c := range all {
		field := value
		for _, step := range c.path {
			field = referenceChild(field, step)
		}
		if field == nil || !referenceHolds(c, string(field)) {
			return false
		}
	}
	return json.Valid(value)
}

// referenceChild returns a member of a JSON object or array, or nil. Of equal names the last counts.
func referenceChild(data []byte, step string) (found []byte) {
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

// referenceHolds compares a field, which is valid JSON.
func referenceHolds(c comparison, field string) bool {
	text, _ := unquote(field) // valid JSON has no bad string
	isString := field[0] == '"'
	number := referenceNumber(text)
	var operand *big.Float
	if !c.quoted {
		operand = referenceNumber(string(c.text))
	}
	numeric := operand != nil && number != nil

	if !strings.ContainsAny(c.operator, "<>") {
		equal := text == string(c.text) && (isString || !c.quoted) || numeric && !isString && number.Cmp(operand) == 0
		return equal != (c.operator == "!=")
	}
	var order int
	switch {
	case numeric:
		order = number.Cmp(operand)
	case isString && operand == nil:
		order = strings.Compare(text, string(c.text))
	default:
		return false
	}
	return order < 0 && c.operator[0] == '<' || order > 0 && c.operator[0] == '>' ||
		order == 0 && strings.HasSuffix(c.operator, "=")
}

// referenceNumber returns nil unless text is a JSON number.
func referenceNumber(text string) *big.Float {
	if len(text) > maxNumberLen || !json.Valid([]byte(text)) {
		return nil
	}
	number, _, err := big.ParseFloat(text, 10, numberPrecision, big.ToNearestEven)
	if err != nil {
		return nil
	}
	return number
}
