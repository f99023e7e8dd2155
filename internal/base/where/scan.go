package where

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"unicode/utf8"
)

// A scanner finds the members of JSON that is known to be valid, so it only has to find where values end.
type scanner struct {
	scratch []byte
}

// child returns a member of a JSON object or array, or nil. Of equal names the last counts.
func (s *scanner) child(data []byte, step string) (found []byte) {
	if data == nil || data[0] != '{' && data[0] != '[' {
		return nil
	}
	at := skipSpace(data, 1)
	for index := int64(0); data[at] != '}' && data[at] != ']'; index++ {
		var name []byte
		if data[0] == '{' {
			end := skipString(data, at)
			name = s.text(data[at:end])
			colon := skipSpace(data, end)
			at = skipSpace(data, colon+1)
		} else {
			s.scratch = strconv.AppendInt(s.scratch[:0], index, 10)
			name = s.scratch
		}

		end := skipValue(data, at)
		if string(name) == step {
			found = data[at:end]
		}
		at = skipComma(data, end)
	}
	return found
}

// text decodes a string, and returns any other value as it is. The result is valid until the scanner is used again.
func (s *scanner) text(value []byte) []byte {
	if value[0] != '"' {
		return value
	}
	if inner := value[1 : len(value)-1]; bytes.IndexByte(inner, '\\') < 0 && utf8.Valid(inner) {
		return inner
	}
	s.scratch, _ = jsontext.AppendUnquote(s.scratch[:0], value) // it has replaced what is not Unicode by U+FFFD
	return s.scratch
}

// skipSpace returns the index of the next token, which must exist.
func skipSpace(data []byte, at int) int {
	for data[at] <= ' ' {
		at++
	}
	return at
}

// skipComma returns the index of what follows a member: the next one, or the end of its container.
func skipComma(data []byte, at int) int {
	at = skipSpace(data, at)
	if data[at] == ',' {
		return skipSpace(data, at+1)
	}
	return at
}

// skipString returns the index behind the string that begins at an index.
func skipString(data []byte, at int) int {
	for {
		at += 1 + bytes.IndexByte(data[at+1:], '"')
		backslashes := 0
		for data[at-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}

// skipValue returns the index behind the member that begins at an index.
func skipValue(data []byte, at int) int {
	switch data[at] {
	case '"':
		return skipString(data, at)
	case '{', '[':
		return skipContainer(data, at)
	}
	for data[at] > ' ' && data[at] != ',' && data[at] != '}' && data[at] != ']' {
		at++
	}
	return at
}

func skipContainer(data []byte, at int) int {
	for depth := 0; ; {
		switch data[at] {
		case '"':
			at = skipString(data, at)
			continue
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		at++
		if depth == 0 {
			return at
		}
	}
}
