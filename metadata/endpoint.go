package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/config/feature"
	"varve/internal/protocol/kafkaerr"
)

// Security is how clients connect to a listener: Kafka's SecurityProtocol.
type Security string

// Plaintext neither encrypts nor authenticates.
const Plaintext Security = "PLAINTEXT"

// DefaultListener is the name of the listener of a broker that has one. Kafka names a listener
// after its security protocol, too, if it is given no other name.
const DefaultListener = string(Plaintext)

// Endpoint is where one listener of a broker is reached.
type Endpoint struct {
	Listener string
	Host     string
	Port     int32
	Security Security
}

// Endpoint returns where clients of a listener reach b. It returns false if b has no such listener.
//
// An old broker has one listener and tells its host and port alone. That is where everybody reaches
// it.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	if len(b.Endpoints) == 0 {
		return Endpoint{Listener: listener, Host: b.Host, Port: b.Port, Security: Plaintext}, true
	}

	i := slices.IndexFunc(b.Endpoints, func(e Endpoint) bool { return e.Listener == listener })
	if i < 0 {
		return Endpoint{}, false
	}
	return b.Endpoints[i], true
}

// Endpoint returns where clients of a listener reach a broker. It returns false if there is no such
// broker, or if it has no such listener.
func (im *Image) Endpoint(id BrokerID, listener string) (Endpoint, bool) {
	b := im.Brokers[id]
	if b == nil {
		return Endpoint{}, false
	}
	return b.Endpoint(listener)
}

// Old returns true if the version of b is from before version 16 of the schema. It knows no
// transactions: neither their coordinators nor their markers.
//
// Deprecated: use Supports, which tells all versions apart.
func (b *Broker) Old() bool { return !b.Supports(feature.Transactions) }

// OldBroker returns the lowest id of a live broker that is Old, and false if there is none.
//
// Deprecated: use CheckLevelOfLive, which also considers the cluster's feature level.
func (im *Image) OldBroker() (id BrokerID, found bool) {
	id = NoBroker
	for other, b := range im.Brokers {
		if !b.Supports(feature.Transactions) && im.Live(other) && (id == NoBroker || other < id) {
			id = other
		}
	}
	return id, id != NoBroker
}

// addresses returns all endpoints of b, of whatever listener.
func (b *Broker) addresses() []Endpoint {
	if len(b.Endpoints) > 0 {
		return b.Endpoints
	}
	return []Endpoint{{Host: b.Host, Port: b.Port}}
}

// SharedAddress returns an address that two brokers advertise. Clients and followers would take one
// broker for the other, and nothing would be replicated.
func SharedAddress(a, b *Broker) (shared Endpoint, found bool) {
	for _, e := range a.addresses() {
		for _, other := range b.addresses() {
			if e.Host == other.Host && e.Port == other.Port {
				return e, true
			}
		}
	}
	return Endpoint{}, false
}

// checkEndpoints returns INVALID_REGISTRATION if an endpoint cannot be reached, or if two are of
// one listener.
func checkEndpoints(endpoints []Endpoint) error {
	for i, e := range endpoints {
		sameListener := func(other Endpoint) bool { return other.Listener == e.Listener }
		switch {
		case e.Listener == "" || e.Host == "" || e.Port < 1 || e.Port > 65535:
			return kafkaerr.New(kerr.InvalidRegistration, "listener %q at %q:%d", e.Listener, e.Host, e.Port)
		case slices.ContainsFunc(endpoints[:i], sameListener):
			return kafkaerr.New(kerr.InvalidRegistration, "listener %q has two endpoints", e.Listener)
		}
	}
	return nil
}
