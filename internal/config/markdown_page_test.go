package config

import (
	"fmt"
	"slices"
	"strings"
)

// Markdown returns the text of docs/configuration.md: every setting with its type, default and
// meaning.
func Markdown() string {
	var b strings.Builder
	b.WriteString("# Configuration\n\n" +
		"Made from the table in `internal/config` (`go test ./internal/config -update`). " +
		"Settings have Kafka's names; Varve's own begin with `varve.`.\n\n" +
		"A broker reads its settings from two places. If both have a setting, the environment wins.\n\n" +
		"* The file of `--config`, YAML or .properties. A name that Varve does not know is an error.\n" +
		"* The environment: `VARVE_NODE_ID` is `node.id`, and `VARVE_METADATA_URL` is `varve.metadata.url`. " +
		"A variable that Varve does not know is ignored.\n\n" +
		"Each setting of Kafka 4.3 is in the tables below, [without effect](#settings-without-effect), or " +
		"[refused](#refused-settings).\n")

	settings := slices.SortedFunc(slices.Values(slices.Concat(BrokerDefs(), UntoldBrokerDefs())), byName)
	section(&b, "Broker settings", "*dynamic* ones can be changed while the broker runs (`varve cluster config "+
		"set`).", settings)
	section(&b, "Topic settings", "Without a value of its own a topic takes that of the broker setting named under "+
		"*broker default*.", TopicDefs())
	section(&b, "Group settings", "A group's own number must lie between the broker's `min` and `max` settings for "+
		"it. If a broker's `group.share` setting is out of bounds, the nearest valid value is used; "+
		"`varve config check` and the starting broker say so.", GroupDefs())
	unsupportedSections(&b, slices.Concat(settings, UnsupportedBrokerDefs(), TopicDefs()))
	return b.String()
}

func section(b *strings.Builder, title, about string, defs []Def) {
	fmt.Fprintf(b, "\n## %s\n\n%s\n\n| setting | type | default | dynamic | broker default | meaning "+
		"|\n|---|---|---|---|---|---|\n", title, about)
	for _, d := range defs {
		if d.NoEffect != "" {
			continue
		}
		if d.Name == "remote.storage.enable" {
			d.Default = "true" // as TopicValue has it with a bucket; its text names the exceptions
		}
		dynamic := ""
		if d.Dynamic {
			dynamic = "yes"
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s | %s |\n", d.Name, typeNames[d.Type], d.Default, dynamic, d.TopicOf,
			strings.ReplaceAll(d.Doc, "|", "\\|"))
	}
}

func unsupportedSections(b *strings.Builder, defs []Def) {
	b.WriteString("\n## Settings without effect\n\nThese settings of Kafka 4.3 are accepted. DescribeConfigs gives " +
		"the reason as their documentation. `varve config check` and a starting broker name those in its file and " +
		"environment.\n\n")
	listByReason(b, defs, false)
	b.WriteString("\n## Refused settings\n\nIgnoring these would weaken security or durability, so they are errors " +
		"unless they are empty.\n\n")
	listByReason(b, defs, true)
	b.WriteString("* `controller.listener.names`, if it names one of `listeners`: that one would serve records.\n" +
		"* With `varve.durability=async`: setting a flush interval through the Kafka API, and " +
		"`log.flush.interval.ms` in a file.\n" +
		"* Client metrics subscriptions (KIP-714): brokers collect no client metrics.\n")
}

// listByReason lists the unsupported settings of one class. A family that has one reason is written
// as PREFIX.*.
func listByReason(b *strings.Builder, defs []Def, refused bool) {
	var reasons []string
	names := map[string][]string{}
	for _, d := range defs {
		if d.NoEffect == "" || d.refused != refused {
			continue
		}
		_, reason, _ := strings.Cut(d.Doc, ": ")
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		if name := family(d, defs); !slices.Contains(names[reason], name) {
			names[reason] = append(names[reason], name)
		}
	}
	for _, reason := range reasons {
		fmt.Fprintf(b, "* `%s`: %s\n", strings.Join(names[reason], "`, `"), reason)
	}
}

// family returns the shortest PREFIX.* that covers several settings, all with d's text, or d's name.
func family(d Def, defs []Def) string {
	prefix := ""
	for word := range strings.SplitSeq(d.Name, ".") {
		prefix += word + "."
		members := slices.DeleteFunc(slices.Clone(defs), func(m Def) bool { return !strings.HasPrefix(m.Name, prefix) })
		if len(members) > 2 && !slices.ContainsFunc(members, func(m Def) bool { return m.Doc != d.Doc }) {
			return prefix + "*"
		}
	}
	return d.Name
}
