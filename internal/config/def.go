package config

import (
	"cmp"
	"slices"
)

// Type is the wire type of a configuration value (DescribeConfigs v3+ config types).
type Type int8

// The types of DescribeConfigs, by their numbers on the wire.
const (
	Boolean Type = iota + 1
	String
	Int
	Short
	Long
	Double
	List
	Class
	Password
)

// Def describes one setting.
type Def struct {
	Name    string
	Type    Type
	Default string
	Doc     string
	Topic   bool // a topic configuration
	Broker  bool // a broker configuration
	// TopicOf is, for a topic or group setting, the broker setting that is its default
	// (log.segment.bytes for segment.bytes); empty: none.
	TopicOf string
	Dynamic bool // may change without a restart
	// Hidden settings are accepted but not listed by DescribeConfigs (Kafka's internal ones, and
	// where secrets are).
	Hidden bool
	// PerListener settings may have another value for one listener: listener.name.NAME.SETTING.
	PerListener bool
	// Endless settings take every negative number for no limit. Clean writes it as -1: brokers of
	// the first release know no other, and would keep to their default instead.
	Endless bool
	// Check reports why a value is not acceptable, nil when it is.
	Check func(value string) error
	// NoEffect says why the setting changes nothing in Varve. Empty: it is implemented.
	NoEffect string

	refused     bool // Check refuses the values that would change something in Kafka
	takesPrefix bool // like PerListener, but no part of a listener's security settings
	adjustable  bool // a file may have any value of the type: see parseShare
}

// A table holds the settings of one scope, by name and in order.
type table struct {
	byName map[string]Def
	listed []Def
}

func newTable(defs []Def) table {
	t := table{byName: make(map[string]Def, len(defs))}
	for _, d := range defs {
		if _, twice := t.byName[d.Name]; twice {
			panic("config: " + d.Name + " is defined twice")
		}
		if r := findRule(placeholders, d.Name); r != nil {
			d = r.ignore(d)
		}
		t.byName[d.Name] = d
		if !d.Hidden {
			t.listed = append(t.listed, d)
		}
	}
	slices.SortFunc(t.listed, byName)
	return t
}

// The tables of all settings. Go initializes them after the package's other variables, which their
// checks use.
var (
	topics  = newTable(topicTable())
	brokers = newTable(brokerTable())
)

// TopicDefs lists the topic settings by name. The caller must not change the slice.
func TopicDefs() []Def { return topics.listed }

// BrokerDefs lists the broker settings by name. The caller must not change the slice.
func BrokerDefs() []Def { return brokers.listed }

// UntoldBrokerDefs lists the hidden broker settings by name. They say where a secret is, and
// clients are not told of them.
func UntoldBrokerDefs() []Def {
	var out []Def
	for _, d := range brokers.byName {
		if d.Hidden {
			out = append(out, d)
		}
	}
	slices.SortFunc(out, byName)
	return out
}

// TopicDef finds a topic setting, hidden ones included.
func TopicDef(name string) (Def, bool) { d, ok := topics.byName[name]; return d, ok }

// BrokerDef finds a broker setting, also a hidden or unsupported one, or that of one listener.
func BrokerDef(name string) (Def, bool) {
	if d, ok := unprefixedDef(name); ok {
		return d, true
	}
	return ofOneListener(name)
}

func unprefixedDef(name string) (Def, bool) {
	d, ok := brokers.byName[name]
	if !ok {
		d, ok = unsupported().byName[name]
	}
	return d, ok
}

func byName(a, b Def) int { return cmp.Compare(a.Name, b.Name) }

var typeNames = [...]string{Boolean: "boolean", String: "string", Int: "int", Short: "short", Long: "long",
	Double: "double", List: "list", Class: "class", Password: "password"}
