package configfile

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"varve/internal/config"
)

// A Warning names a setting that does not have the effect that its author expects. A broker starts
// all the same: its data may be in a directory whose name does have quotes.
type Warning struct {
	Setting, Source string
	Text            string // cause and remedy, without the value
}

var (
	inQuotes        = regexp.MustCompile(`^["'“‘].*["'”’]$`)
	trailingComment = regexp.MustCompile(`\s(#|//)`)
	configProvider  = regexp.MustCompile(`\$\{\w+:.*\}`)
	shellVariable   = regexp.MustCompile(`\$\{[A-Z_][A-Z\d_]*\}|^\$[A-Z_]+(/|$)|^~/`)
	commaUsers      = regexp.MustCompile(`,\s*User:`)
)

// findWarnings returns the warnings about s, whose file has text.
func (s *Settings) findWarnings(text string, environ []string) (found []Warning) {
	for _, name := range slices.Sorted(maps.Keys(s.Set)) {
		if why := warningAbout(name, strings.TrimSpace(s.Set[name]), formatOf(s.Path)); why != "" {
			found = append(found, Warning{name, s.Source[canonical(name)], why})
		}
	}

	if format := formatOf(s.Path); format == "yaml" || format == "yml" {
		nodes, _ := yamlNodes(text) // Load has read it
		n, id := nodes["node.id"], s.Set["node.id"]
		if n != nil && zeroPadded.MatchString(n.Value) && s.Source["node.id"] != EnvName("node.id") &&
			strings.TrimLeft(n.Value, "0") != strings.TrimLeft(id, "0") {
			found = append(found, Warning{"node.id", s.Source["node.id"],
				"with a leading zero it is octal, and means " + id + ": write it without"})
		}
	}

	for _, entry := range slices.Sorted(slices.Values(environ)) {
		variable, value, _ := strings.Cut(entry, "=")
		if name := meantBy(variable); name != "" && !strings.HasPrefix(value, "tcp://") { // a service of Kubernetes
			found = append(found, Warning{name, variable, "this variable is not read; " + howToSet(name)})
		}
	}
	return found
}

func warningAbout(name, value, format string) string {
	d, _ := config.BrokerDef(name)
	switch {
	case !isText(name) || name == "varve.metadata.password.command": // other types refuse such values
	case configProvider.MatchString(value), d.Type != config.Password && shellVariable.MatchString(value):
		return "variables are not expanded: write the value itself"
	case d.Type == config.Password:
	case inQuotes.MatchString(value):
		return "the quotes are a part of the value: remove them"
	case format == "" && trailingComment.MatchString(value):
		return "the comment is a part of the value: move it to a line of its own"
	case name == "super.users" && commaUsers.MatchString(value):
		return "commas do not separate users: write semicolons"
	}
	return ""
}

// meantBy returns the setting that a variable which is not read was meant for, or an empty string.
// Clients and scripts have variables with the same prefix, so only near misses count.
func meantBy(variable string) string {
	rest, isOurs := strings.CutPrefix(variable, "VARVE_")
	if !isOurs {
		return ""
	}
	name := strings.ReplaceAll(strings.ToLower(rest), "_", ".")
	topic, _ := config.TopicDef(name)
	suggested := func(name string) string { return strings.TrimPrefix(config.AboutUnknown(name), "write ") }
	for _, candidate := range []string{name, "varve." + name, topic.TopicOf, suggested(name),
		suggested("varve." + name)} {
		switch d, known := config.BrokerDef(candidate); {
		case !known:
		case howToSet(d.Name) == "write "+variable:
			return ""
		default:
			return d.Name
		}
	}
	return ""
}
