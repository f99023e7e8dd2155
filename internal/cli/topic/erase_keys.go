package topic

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"varve/internal/admin/erase"
	"varve/internal/base/textinput"
)

// A keySource says where a key was given. Messages have it in place of the key: they get into logs.
type keySource struct {
	flag, line int    // the number of its --key, or its line in --keys-file; the other is 0
	file       string // its --keys-file
	suspicion  string // why the line may not be the key that was meant; empty: no reason
	isJSON     bool   // it is given as text, and probably means a decoded key
}

const (
	quotes     = `"'“”‘’`
	rawKeyHint = "--key-encoding raw takes each line byte for byte"
)

// keyDecoders read a key, by --key-encoding.
var keyDecoders = map[string]func(string) ([]byte, error){
	"text":   func(text string) ([]byte, error) { return []byte(text), nil },
	"raw":    func(text string) ([]byte, error) { return []byte(text), nil },
	"hex":    func(text string) ([]byte, error) { return hex.DecodeString(unquoted(text)) },
	"base64": func(text string) ([]byte, error) { return base64.StdEncoding.DecodeString(unquoted(text)) },
}

func unquoted(text string) string { return strings.Trim(strings.TrimSpace(text), quotes) }

// readKeys returns the keys of --key and --keys-file, and sets e.sources.
func (e *eraseOptions) readKeys() (keys [][]byte, err error) {
	decode := keyDecoders[e.encoding]
	if decode == nil {
		return nil, fmt.Errorf("--key-encoding %s: take text, raw, hex or base64", e.encoding)
	}
	for i, text := range e.keys {
		key, err := decode(text)
		switch {
		case text == "":
			return nil, fmt.Errorf("--key number %d is empty: is a variable of the shell not set?", i+1)
		case err != nil:
			return nil, fmt.Errorf("--key number %d is not %s", i+1, e.encoding)
		}
		keys = append(keys, key)
		e.sources = append(e.sources, keySource{flag: i + 1, isJSON: e.encoding == "text" && isJSONKey(text)})
	}

	for _, file := range distinct(e.keyFiles) {
		inFile, err := e.readKeysOf(file, decode)
		if err != nil {
			return nil, err
		}
		keys = append(keys, inFile...)
	}

	if len(keys) == 0 {
		return nil, errors.New("no key is given: name one with --key, or a file that has some with --keys-file")
	}
	return keys, erase.Request{Keys: keys}.Validate()
}

// readKeysOf returns the keys of one --keys-file, and adds to e.sources.
func (e *eraseOptions) readKeysOf(file string, decode func(string) ([]byte, error)) (keys [][]byte, err error) {
	text, guessed, err := e.readKeysFile(file)
	if err != nil {
		return nil, fmt.Errorf("--keys-file: %w", err)
	}
	for i, line := range strings.Split(text, "\n") {
		key, err := decode(line)
		if err != nil {
			return nil, fmt.Errorf("%s: line %d of --keys-file is not %s", file, i+1, e.encoding)
		}
		source := keySource{file: file, line: i + 1}
		if e.encoding == "text" {
			source.suspicion, source.isJSON = suspicionOf(line, guessed), isJSONKey(line)
		}
		if len(key) > 0 && (e.encoding == "raw" || strings.TrimSpace(line) != "") {
			keys = append(keys, key)
			e.sources = append(e.sources, source)
		}
	}
	return keys, nil
}

// readKeysFile returns the text of a --keys-file. guessed is true if the file is not Unicode.
func (e *eraseOptions) readKeysFile(file string) (text string, guessed bool, err error) {
	var data []byte
	switch file {
	case "":
		err = errors.New("the name is empty: is a variable of the shell not set?")
	case "-":
		data, err = textinput.ReadAll("standard input", e.cmd.InOrStdin())
	default:
		data, err = textinput.ReadBytes(file)
	}
	if err != nil || e.encoding == "raw" {
		return string(data), false, err
	}
	if text, err = textinput.Decode(file, data); err != nil {
		return "", false, fmt.Errorf("%w; %s", err, rawKeyHint)
	}

	// The halves of a key with a CR may be the keys of others.
	breaks := func(s string) int { return strings.Count(strings.TrimRight(s, "\r\n\x00"), "\n") }
	if bytes.ContainsRune(data, '\n') && breaks(text) > breaks(string(data)) {
		return "", false, fmt.Errorf("%s has a CR inside a line: remove it; %s", file, rawKeyHint)
	}
	return text, !utf8.Valid(data) && !bytes.Contains(data, []byte{0}), nil
}

// suspicionOf says what an editor or a spreadsheet may have done to a key. That is not undone: keys
// in JSON do have quotes, and nothing brings back the records of a key that was guessed wrong.
func suspicionOf(line string, guessed bool) string {
	switch {
	case unquoted(line) != line:
		return "has quotes or spaces around it"
	case strings.Trim(line, ",;") != line || strings.Contains(line, "\t"):
		return "has several columns"
	case strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }):
		return "has an invisible character"
	case guessed && utf8.RuneCountInString(line) != len(line):
		return "was read as Windows-1252"
	}
	return ""
}
