package clusterfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A reader takes values out of YAML. It notes each mistake and goes on, so that a person learns all
// of them at once. Its methods take a nil node for a field that is not there.
type reader struct{ mistakes []Mistake }

func (r *reader) note(line int, format string, args ...any) {
	m := Mistake{line, fmt.Sprintf(format, args...)}
	if !slices.Contains(r.mistakes, m) { // an alias repeats what is wrong with its anchor
		r.mistakes = append(r.mistakes, m)
	}
}

// libraryError matches the line and the cause in an error of the YAML library.
var libraryError = regexp.MustCompile(`(?:line (\d+): )?([^\n]*)$`)

// noteSyntax notes an error of the YAML library.
func (r *reader) noteSyntax(err error) {
	found := libraryError.FindStringSubmatch(strings.TrimPrefix(err.Error(), "yaml: "))
	line, _ := strconv.Atoi(found[1]) // without a number, the line is not known
	cause := strings.TrimSpace(found[2])
	if number, rest, isNumbered := strings.Cut(strings.TrimPrefix(cause, "line "), ": "); isNumbered && line == 0 {
		line, _ = strconv.Atoi(number)
		cause = rest
	}

	switch {
	case strings.Contains(cause, "already defined"):
		r.note(line, "%s: keep one of them", cause)
	case strings.Contains(cause, "anchor"): // the library quotes the text, which may be a password
		r.note(line, "a value that begins with * names no anchor that can be used: put it in quotes")
	default:
		r.note(line, "this is no YAML (%s): indent with spaces, and put values with signs such as * or : in quotes",
			cause)
	}
}

// documents returns the documents of a file that are not empty, or nil if it cannot be read.
func (r *reader) documents(text string) (found []*yaml.Node) {
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var next yaml.Node
		err := decoder.Decode(&next)
		switch {
		case errors.Is(err, io.EOF) && found == nil:
			r.note(0, "the file is empty: write settings, topics, schemas, users, acls or quotas")
			return nil
		case errors.Is(err, io.EOF):
			return found
		case err != nil:
			r.noteSyntax(err)
			return nil
		case len(next.Content) == 0 || isEmpty(next.Content[0]):
		default:
			found = append(found, next.Content[0])
		}
	}
}

// resolved returns the node that an alias stands for, and any other node as it is.
func resolved(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isEmpty(n *yaml.Node) bool { return n == nil || n.ShortTag() == "!!null" }

// mapping returns the values of a mapping by name. Each has the line of its name.
func (r *reader) mapping(n *yaml.Node, what string) map[string]*yaml.Node {
	n = resolved(n)
	if isEmpty(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.note(n.Line, "%s is not written as NAME: VALUE, with a space after the colon", what)
		return nil
	}

	// The library refuses a name that comes twice, and merges what << refers to.
	var values map[string]yaml.Node
	if err := n.Decode(&values); err != nil {
		r.noteSyntax(err)
		return nil
	}
	found := map[string]*yaml.Node{}
	for name, value := range values {
		own := *resolved(&value)
		found[name] = &own
	}
	for pair := range slices.Chunk(n.Content, 2) {
		if value := found[pair[0].Value]; value != nil {
			value.Line = pair[0].Line
		}
	}
	return found
}

// fields is mapping for one that has only names out of known. isSound is false if there is a
// mistake: then a field that is missing may only be mistyped.
func (r *reader) fields(n *yaml.Node, what string, known ...string) (found map[string]*yaml.Node, isSound bool) {
	found = r.mapping(n, what)
	isSound = found != nil || isEmpty(n)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if !slices.Contains(known, name) {
			r.note(found[name].Line, "%s has no field %q: take %s", what, name, strings.Join(known, ", "))
			isSound = false
		}
	}
	return found, isSound
}

// list returns the entries of a list.
func (r *reader) list(n *yaml.Node, what string) []*yaml.Node {
	if isEmpty(n) {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		r.note(n.Line, "%s is a list: begin each entry with a hyphen and a space", what)
		return nil
	}
	var entries []*yaml.Node
	for _, entry := range n.Content {
		entries = append(entries, resolved(entry))
	}
	return entries
}

// text returns a value as somebody wrote it: the topic 1.10 does not become the topic 1.1.
func (r *reader) text(n *yaml.Node, what string) string {
	switch {
	case n == nil:
	case n.Kind != yaml.ScalarNode:
		r.note(n.Line, "%s takes one value: put it in quotes if it has brackets or a colon", what)
	case isEmpty(n) || n.Value == "":
		r.note(n.Line, "%s has no value: give one, or leave out the line", what)
	case !strings.HasPrefix(n.ShortTag(), "!!"):
		r.note(n.Line, "%s begins with an exclamation mark: put the value in quotes", what)
	default:
		return n.Value
	}
	return ""
}

// texts returns the values of a list. One value alone counts as a list.
func (r *reader) texts(n *yaml.Node, what string) []string {
	entries := []*yaml.Node{n}
	if n == nil || n.Kind == yaml.SequenceNode {
		entries = r.list(n, what)
	}
	var values []string
	for _, entry := range entries {
		if value := r.text(entry, what); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// count returns a whole number from 1 to most, or 0 if there is none.
func (r *reader) count(n *yaml.Node, what string, most int) int {
	text := r.text(n, what)
	number, err := strconv.Atoi(text)
	if text != "" && (err != nil || number < 1 || number > most) {
		r.note(n.Line, "%s: %s: take a whole number from 1 to %d, or leave it out for the cluster's default", what,
			text, most)
		return 0
	}
	return number
}

// truth returns whether a value is true.
func (r *reader) truth(n *yaml.Node, what string) bool {
	text := strings.ToLower(r.text(n, what))
	if text != "" && text != "true" && text != "false" {
		r.note(n.Line, "%s: %s: take true or false", what, n.Value)
	}
	return text == "true"
}
