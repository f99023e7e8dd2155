package configfile

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"varve/internal/config"
	"varve/internal/config/environ"
)

// Settings are the settings that a broker would start with.
type Settings struct {
	Path string // of the file; empty: there is only the environment
	Set  map[string]string
	// Source has for each of them FILE:LINE, or the variable of the environment. Names of
	// listeners are in small letters here.
	Source map[string]string

	Warnings []Warning
}

// Find reads the settings as `varve broker --config path` does.
func Find(ctx context.Context, path string) (*Settings, error) {
	set, text, err := load(ctx, path)
	if err != nil {
		return nil, err
	}
	AddSecrets(ctx, set)

	s := &Settings{Path: path, Set: set, Source: map[string]string{}}
	if path != "" {
		lines := linesOf(formatOf(path), text)
		for name := range set {
			s.Source[canonical(name)] = path
			if line := lines[name]; line > 0 {
				s.Source[canonical(name)] = fmt.Sprintf("%s:%d", path, line)
			}
		}
	}

	// The environment wins over the file, so its sources are noted last.
	for variable, one := range SettingsInEnvironment(ctx) {
		s.Source[one.name] = variable
	}
	for _, d := range config.UntoldBrokerDefs() {
		value, given := environ.From(ctx).Lookup(EnvName(d.Name))
		if given && withUnits(d.Name, value) == set[d.Name] {
			s.Source[d.Name] = EnvName(d.Name)
		}
	}
	s.Warnings = s.findWarnings(text, environ.From(ctx))
	return s, nil
}

// canonical returns the name of a setting as its definition has it.
func canonical(name string) string {
	if d, known := config.BrokerDef(name); known {
		return d.Name
	}
	return name
}

// linesOf returns the number of the line in which a configuration file sets each name. If several
// lines set one, the last of them counts, as it does for the value.
func linesOf(format, text string) map[string]int {
	switch format {
	case "yaml", "yml", "json": // JSON is YAML, too
		return linesOfYAML(text)
	}

	lines := map[string]int{}
	continues := false
	for i, line := range strings.Split(text, "\n") {
		isContinuation := continues
		backslashes := len(line) - len(strings.TrimRight(line, `\`))
		continues = backslashes%2 == 1 && (isContinuation || !comment.MatchString(line))
		if found := lineStart.FindStringSubmatch(line); found != nil && !isContinuation {
			name := found[1]
			if format != "" { // viper has all names in small letters
				name = strings.ToLower(name)
			}
			lines[name] = i + 1
		}
	}
	return lines
}

// lineStart matches a line that sets something, up to the end of the name.
var lineStart = regexp.MustCompile(`^\s*["']?([\w.-]+)`)

func linesOfYAML(text string) map[string]int {
	lines := map[string]int{}
	nodes, _ := yamlNodes(text) // then the lines are unknown
	for name, node := range nodes {
		lines[name] = node.Line
	}
	return lines
}

// HiddenValue stands for the value of a secret.
const HiddenValue = "[hidden]"
