package bucketisr

import (
	"maps"
	"slices"

	"varve/metadata"
)

// A Placement has the rules by which a takeover chooses brokers. With the zero value, any live one will do.
type Placement struct {
	// Excludes reports whether a live broker can neither lead the partition nor get a new replica. It may be nil.
	Excludes func(*metadata.Broker) bool
	// Rack is where the leader should be; empty: anywhere.
	Rack string
	// Turn chooses among equal brokers.
	Turn int
}

// A chooser applies a Placement to the brokers of a cluster.
type chooser struct {
	Placement
	brokers map[metadata.BrokerID]*metadata.Broker
}

func (c chooser) isLive(id metadata.BrokerID) bool {
	b := c.brokers[id]
	return b != nil && !b.Fenced && !b.InShutdown
}

func (c chooser) canLead(id metadata.BrokerID) bool {
	return c.isLive(id) && (c.Excludes == nil || !c.Excludes(c.brokers[id]))
}

func (c chooser) canLeadInRack(id metadata.BrokerID) bool {
	return c.Rack != "" && c.canLead(id) && c.brokers[id].Rack == c.Rack
}

// replacement returns the broker that gets an absent one's replica of p, or NoBroker.
func (c chooser) replacement(p *metadata.Partition) metadata.BrokerID {
	if !slices.ContainsFunc(p.Replicas, c.canLeadInRack) {
		if id := c.spare(p, c.canLeadInRack); id != metadata.NoBroker {
			return id
		}
	}
	return c.spare(p, c.canLead)
}

// leader returns the broker that rebuilds p, or NoBroker. It may have no replica yet.
func (c chooser) leader(p *metadata.Partition) metadata.BrokerID {
	for _, suits := range []func(metadata.BrokerID) bool{c.canLeadInRack, c.canLead} {
		if i := slices.IndexFunc(p.Replicas, suits); i >= 0 {
			return p.Replicas[i]
		}
		if id := c.spare(p, suits); id != metadata.NoBroker {
			return id
		}
	}

	// A draining or cordoned broker is better than none. A drain moves the partition on when it can.
	for _, suits := range []func(metadata.BrokerID) bool{c.canLeadInRack, c.canLead} {
		ids := slices.Sorted(maps.Keys(c.brokers))
		ids = slices.DeleteFunc(ids, func(id metadata.BrokerID) bool { return !suits(id) })
		if len(ids) > 0 {
			return ids[c.Turn%len(ids)]
		}
	}
	return metadata.NoBroker
}

// spare is metadata.SpareBroker among the brokers that suit.
func (c chooser) spare(p *metadata.Partition, suits func(metadata.BrokerID) bool) metadata.BrokerID {
	some := map[metadata.BrokerID]*metadata.Broker{}
	for id, b := range c.brokers {
		if slices.Contains(p.Replicas, id) || suits(id) { // the racks of the replicas count
			some[id] = b
		}
	}
	return metadata.SpareBroker(p, some, c.Turn)
}
