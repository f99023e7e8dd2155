package configfile

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/magiconair/properties"

	"varve/internal/base/textinput"
	"varve/internal/config"
)

// errorLine matches the number of the line in the library's errors.
var errorLine = regexp.MustCompile(`Line \d+`)

// ParseProperties reads the format of Java's tools, which is Kafka's, into set. Errors name a line,
// not its text, which may be secret.
func ParseProperties(text string, set map[string]string) error {
	text, err := textinput.Decode("", []byte(text))
	if err != nil {
		return err
	}
	text += "\n"

	// By itself, the library replaces ${name} in a value. Java's tools leave it as it is, and it
	// may be a part of a password.
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	found, err := loader.LoadBytes([]byte(keepBackslashes(text)))
	if err != nil { // it is dropped, because it quotes the text
		return fmt.Errorf("%s is not name=value", strings.ToLower(errorLine.FindString(err.Error())))
	}

	for name, value := range found.Map() {
		if _, known := config.BrokerDef(name); value == "" && !known {
			if err := checkLine(text, name); err != nil {
				return err
			}
		}
		set[name] = value
	}
	return nil
}

// comment is how a comment line of a .properties file begins.
var comment = regexp.MustCompile(`^\s*[#!]`)

// checkLine returns an error if a line has nothing but word. Java's tools take such a line for a
// setting without a value. But it may be the end of a password that was broken into two lines.
func checkLine(text, word string) error {
	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == word {
			return fmt.Errorf("line %d is not name=value", i+1)
		}
	}
	return nil
}

// javaEscape matches a backslash with what Java's tools write behind it: a character that they
// escape, a character as one or two UTF-16 units, or the end of a line that goes on in the next
// one. It also matches a backslash alone.
var javaEscape = regexp.MustCompile(`\\(?:[:=#! \\\n]|u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|` +
	`u[[:xdigit:]]{4})?`)

// keepBackslashes doubles the backslashes that Java's tools never write, so that the library keeps
// them: people write passwords and patterns as they are. It also replaces the escape of two UTF-16
// units by the character itself, because the library would take each unit for a character.
func keepBackslashes(text string) string {
	return javaEscape.ReplaceAllStringFunc(text, func(found string) string {
		switch len(found) {
		case 1:
			return `\\`
		case len(`\uD83D\uDE00`):
			high, _ := strconv.ParseUint(found[2:6], 16, 16) // javaEscape matches only digits there
			low, _ := strconv.ParseUint(found[8:], 16, 16)
			return string(utf16.DecodeRune(rune(high), rune(low)))
		}
		return found
	})
}
