package rowvalue

import "slices"

// envelopeMembers are those of Debezium's change events. The first three make one.
var envelopeMembers = []string{"op", "before", "after",
	"source", "transaction", "ts_ms", "ts_us", "ts_ns", "updateDescription"}

// IsEnvelopeMember reports whether Debezium's change events have a member of that name.
func IsEnvelopeMember(name string) bool { return slices.Contains(envelopeMembers, name) }

// An Envelope is what tells a change event from an application's record that also has "op", "before" and "after".
type Envelope struct {
	HasConnector bool // its "source" has the member "connector", as in all events of Debezium
	HasOthers    bool // some member fails IsEnvelopeMember
}

// IsChangeEvent accepts events without a source, such as Flink's, unless unwrapping would drop a member.
func (e Envelope) IsChangeEvent() bool { return e.HasConnector || !e.HasOthers }
