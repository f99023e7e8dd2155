package setup

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Edits change single lines of the text. Writing the document anew would lose blank lines, and move comments.

// setShared gives all brokers a setting.
func (d *description) setShared(name, value string) error {
	return d.set([]string{name}, value)
}

// setOwn gives one host a setting.
func (d *description) setOwn(host, name, value string) error {
	return d.set([]string{hostsKey, host, name}, value)
}

// set gives the key at a path a value. YAML has no way to write bytes that are no text.
func (d *description) set(path []string, value string) error {
	if !utf8.ValidString(value) {
		return fmt.Errorf("the value of %s is not UTF-8, so %s cannot hold it: check the encoding of your terminal "+
			"or script", path[len(path)-1], descriptionFile)
	}
	return d.put(path, " "+scalar(value))
}

// withhold keeps a shared setting from one host.
func (d *description) withhold(host, name string) error {
	return d.put([]string{hostsKey, host, name}, "")
}

// addHost adds a host without settings, unless it is there.
func (d *description) addHost(host string) error {
	if slices.Contains(d.hosts, host) {
		return nil
	}
	if !d.hasHosts {
		text := strings.TrimRight(d.text, "\n") + "\n\n" + hostsComment + hostsKey + ":\n"
		if err := d.reparse([]string{hostsKey}, strings.Split(text, "\n")); err != nil {
			return err
		}
	}
	return d.put([]string{hostsKey, host}, "")
}

const hostsComment = "# The brokers, as clients name them. Indented below each are its own settings, " +
	"such as broker.rack.\n"

// put makes rest what follows the colon of the key at a path. The keys above it have to exist.
func (d *description) put(path []string, rest string) error {
	parent, siblings, err := d.siblingsOf(path)
	if err != nil {
		return err
	}
	lines := strings.Split(d.text, "\n")
	name := path[len(path)-1]
	line := scalar(name) + ":" + rest

	if i := slices.IndexFunc(siblings, func(e entry) bool { return e.name == name }); i >= 0 {
		old := siblings[i]
		line = strings.Join(append([]string{indentOf(old) + line}, lineComments(old.key, old.value)...), " ")
		from, to := old.key.Line-1, endOf(lines, old)
		return d.reparse(path, slices.Concat(lines[:from], []string{line}, commentLines(lines[from:to]), lines[to:]))
	}

	// A new setting of all brokers goes above the hosts.
	siblings = slices.DeleteFunc(siblings, func(e entry) bool { return parent == nil && e.name == hostsKey })
	at := len(lines) - 1
	switch {
	case len(siblings) > 0:
		last := siblings[len(siblings)-1]
		at, line = endOf(lines, last), indentOf(last)+line
	case parent != nil:
		at, line = parent.key.Line, indentOf(*parent)+"  "+line
	case lines[at] != "":
		at++
	}
	return d.reparse(path, slices.Insert(lines, at, line))
}

// remove takes out the key at a path, which has to exist, and leaves its comments.
func (d *description) remove(path ...string) error {
	_, siblings, err := d.siblingsOf(path)
	if err != nil {
		return err
	}
	old := siblings[slices.IndexFunc(siblings, func(e entry) bool { return e.name == path[len(path)-1] })]
	lines := strings.Split(d.text, "\n")
	from, to := old.key.Line-1, endOf(lines, old)

	kept := commentLines(lines[from:to])
	for _, comment := range lineComments(old.key, old.value) {
		kept = append(kept, indentOf(old)+comment)
	}
	return d.reparse(path, slices.Concat(lines[:from], kept, lines[to:]))
}

// siblingsOf returns the entries beside the last key of a path, and the entry above them, which is nil at the top.
func (d *description) siblingsOf(path []string) (parent *entry, siblings []entry, err error) {
	node := d.root
	for i := range path {
		if node.Style&yaml.FlowStyle != 0 || node.Kind == yaml.AliasNode || node.Anchor != "" ||
			isNull(node) && node.Value != "" {
			return nil, nil, d.cannotEdit(node.Line, path)
		}
		if siblings, err = d.entriesOf(node, ""); err != nil || i == len(path)-1 {
			break
		}
		parent = &siblings[slices.IndexFunc(siblings, func(e entry) bool { return e.name == path[i] })]
		node = parent.value
	}
	return parent, siblings, err
}

func (d *description) cannotEdit(line int, path []string) error {
	return d.errorAt(line, "%s cannot be changed without rewriting what you wrote: edit the file yourself, and run "+
		"the command without that argument", path[len(path)-1])
}

// reparse makes lines the text, unless they differ in more than what is at a path.
func (d *description) reparse(path []string, lines []string) error {
	next, err := parseDescription(d.path, []byte(strings.Join(lines, "\n")))
	if err != nil || !maps.Equal(d.valuesOutside(path), next.valuesOutside(path)) {
		return d.cannotEdit(0, path)
	}
	next.crlf, next.saved = d.crlf, cmp.Or(d.saved, new(*d))
	*d = *next
	return nil
}

// valuesOutside returns all that d says, apart from what is at or below a path.
func (d *description) valuesOutside(path []string) map[string]string {
	all := map[string]string{}
	for name, value := range d.shared.values {
		all[name+"/"] = value
	}
	for host, own := range d.own {
		all[hostsKey+"/"+host+"/"] = ""
		for name := range own.lines {
			all[hostsKey+"/"+host+"/"+name+"/"] = own.values[name]
		}
	}
	prefix := strings.Join(path, "/") + "/"
	maps.DeleteFunc(all, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	return all
}

func indentOf(e entry) string { return strings.Repeat(" ", e.key.Column-1) }

// endOf returns the index of the line after an entry. Comments and blank lines at its end are not a part of it.
func endOf(lines []string, e entry) int {
	end := e.key.Line
	for i := end; i < len(lines); i++ {
		content := strings.TrimLeft(lines[i], " ")
		indent := len(lines[i]) - len(content)
		switch {
		case strings.TrimSpace(content) == "" || content[0] == '#':
		case indent >= e.key.Column, indent == e.key.Column-1 && strings.HasPrefix(content, "- "):
			end = i + 1
		default:
			return end
		}
	}
	return end
}

// commentLines returns those of lines that have nothing but a comment.
func commentLines(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return !strings.HasPrefix(strings.TrimSpace(line), "#")
	})
}

// lineComments returns the comments at the ends of the lines of nodes.
func lineComments(nodes ...*yaml.Node) (comments []string) {
	for _, n := range nodes {
		if n.LineComment != "" {
			comments = append(comments, n.LineComment)
		}
		comments = append(comments, lineComments(n.Content...)...)
	}
	return comments
}

// plainValue matches the numbers and truth values that mean the same without quotes.
var plainValue = regexp.MustCompile(`^(0|-?[1-9]\d{0,17}|true|false)$`)

// scalar returns a key or a value, which has to be UTF-8, as one line of YAML.
func scalar(value string) string {
	if plainValue.MatchString(value) {
		return value
	}
	text, err := yaml.Marshal(value)
	line := strings.TrimSuffix(string(text), "\n")
	if err != nil || strings.Contains(line, "\n") {
		return fmt.Sprintf("%q", value) // YAML has Go's escapes
	}
	return line
}
