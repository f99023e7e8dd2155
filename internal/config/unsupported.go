package config

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// A rule says why some of Kafka's settings have no effect in Varve.
type rule struct {
	names  string // patterns for path.Match, separated by spaces
	reason string
	except string // of a refusal: values that ask for what Varve does anyway, separated by spaces
}

// findRule returns the first rule for a setting, or nil.
func findRule(rules []rule, name string) *rule {
	for i := range rules {
		for pattern := range strings.FieldsSeq(rules[i].names) {
			if matches, _ := path.Match(pattern, name); matches { // all patterns are well-formed
				return &rules[i]
			}
		}
	}
	return nil
}

func (r *rule) ignore(d Def) Def {
	d.NoEffect = r.reason
	d.Doc = "No effect: " + r.reason + "."
	return d
}

func (r *rule) refuse(d Def) Def {
	allowed := strings.Fields(r.except)
	d.NoEffect, d.refused = r.reason, true
	d.Doc = "Not supported: " + r.reason + "."
	if len(allowed) > 0 {
		d.Doc += " Accepted: " + strings.Join(allowed, " or ") + "."
	}
	d.Check = func(value string) error {
		if value == "" || slices.Contains(allowed, value) {
			return d.checkType(value)
		}
		return &InvalidValueError{d.Name, value, "Not supported, leave it out: " + r.reason}
	}
	return d
}

// unsupported defines, by name, Kafka's broker settings that brokerTable lacks. They have no
// defaults, because Kafka's would say nothing true about Varve.
var unsupported = sync.OnceValue(func() table {
	var defs []Def
	for _, d := range kafkaSettings("broker") {
		if _, defined := brokers.byName[d.Name]; defined {
			continue
		}
		d.Broker, d.Default, d.Check, d.takesPrefix = true, "", d.checkType, true
		if r := findRule(refusals, d.Name); r != nil {
			defs = append(defs, r.refuse(d))
		} else if r := findRule(harmless, d.Name); r != nil {
			defs = append(defs, r.ignore(d))
		}
	}
	return newTable(defs)
})

// UnsupportedBrokerDefs lists Kafka's broker settings that BrokerDefs lacks, by name. Each has no
// effect, or its Check refuses it. The caller must not change the slice.
func UnsupportedBrokerDefs() []Def { return unsupported().listed }

// VisibleBrokerDefs lists all broker settings but the hidden ones, whether supported or not.
func VisibleBrokerDefs() []Def { return slices.Concat(BrokerDefs(), UnsupportedBrokerDefs()) }

// Notes returns one line for each given setting that has no effect, with the reason. They contain
// no values of secrets.
func (b *Broker) Notes() []string {
	var notes []string
	for _, name := range b.Given() {
		if reason := b.whyNoEffect(name); reason != "" {
			notes = append(notes, name+" has no effect: "+reason)
		}
	}
	reasons := map[string]string{"share": "share groups need no entry there", "streams": "there are no streams groups"}
	for _, protocol := range b.GroupProtocols {
		if reason := reasons[protocol]; reason != "" {
			notes = append(notes, protocol+" in group.coordinator.rebalance.protocols has no effect: "+reason)
		}
	}
	return append(notes, b.share.notes...)
}

func (b *Broker) whyNoEffect(name string) string {
	if b.lacksListener(name) {
		return "listeners has no listener of that name"
	}
	if b.isZeroLimit(name) {
		return "0 would lock all clients out"
	}
	d, _ := BrokerDef(name)
	return d.NoEffect
}

// lacksListener reports whether a setting has the prefix of a listener that the broker lacks.
func (b *Broker) lacksListener(name string) bool {
	return strings.HasPrefix(name, listenerPrefix) && len(b.Listeners) > 0 &&
		!slices.ContainsFunc(b.Listeners, func(l Listener) bool { return strings.HasPrefix(name, l.prefix()) })
}

// CheckFlush refuses a broker or topic setting that asks for fsync if this broker does none. It is
// for values that are being set: those that earlier releases stored stay valid.
func (b *Broker) CheckFlush(name, value string) error {
	if b.Durability != "async" || value == strconv.FormatInt(math.MaxInt64, 10) {
		return nil
	}
	d, known := TopicDef(name)
	if !known {
		d, _ = BrokerDef(name)
	}
	if d.NoEffect != noFlush {
		return nil
	}
	return &InvalidValueError{name, value, "Not supported with varve.durability=async: use fsync, or leave it out"}
}

// checkUnsupported returns an error for each setting of a file that is harmless alone, but not
// beside the others.
func (b *Broker) checkUnsupported() (mistakes []error) {
	const controllers, flush = "controller.listener.names", "log.flush.interval.ms"
	for _, l := range b.Listeners {
		if slices.Contains(splitList(strings.ToUpper(b.values[controllers])), l.Name) {
			mistakes = append(mistakes, fmt.Errorf("%s: %s would serve records to clients: leave it out of listeners "+
				"and advertised.listeners; %s", controllers, l.Name, inPostgres))
		}
	}
	if value, set := b.values[flush]; set {
		if err := b.CheckFlush(flush, value); err != nil {
			mistakes = append(mistakes, err)
		}
	}
	return mistakes
}
