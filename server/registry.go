package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// An api is one Kafka API. It lives in a file of its own, NN_name.go, that registers it.
// ApiVersions, the dispatch and docs/apis.md are derived from the registry.
type api struct {
	key kmsg.Key
	// min and max are the versions that ApiVersions advertises.
	min, max int16
	// served is the lowest version that is really served. It is above min where old clients want to
	// see versions that nobody sends (Produce).
	served int16
	// needs are the rights without which a client is refused. An API that asks for none says so
	// with an empty list.
	needs rights
	// brokersFrom is the first version that only brokers send; 0: clients send all.
	brokersFrom int16
	// asks says that the handler itself asks for the rights on topics, groups and transactional
	// ids, because Kafka's rules for them are not the usual ones: see Server.screen.
	asks bool
	// lacks is the feature that the API is for, if Varve does not have it and refuses all requests.
	// Empty: the API does what it does in Kafka.
	lacks string
	// refuse answers a client that lacks the right on the cluster. Default: refuseWhole.
	refuse func(req kmsg.Request, err *kafkaerr.Error) kmsg.Response
	handle func(ctx context.Context, s *Server, r *request) reply

	// alias makes the strings of a decoded request slices of its frame, as its bytes are, and takes
	// the frame from a pool: nothing of the request may be kept once its reply has been written.
	// This is for the data path, where a copy of each name costs.
	alias bool
	// current has the image loaded before the handler is called. What the handler decides then
	// stands on the metadata as of now, whichever broker changed it, as with Kafka's one
	// controller.
	current bool
	// slow says that the answer takes Postgres or the bucket. Large requests of slow APIs are
	// handled one after the other, and do not hold up large requests of the others. Implied by
	// current.
	slow bool
}

// belongsToLogin returns true if clients ask it before they have logged in.
func (a *api) belongsToLogin() bool {
	return a.key == kmsg.ApiVersions || a.key == kmsg.SASLHandshake || a.key == kmsg.SASLAuthenticate
}

// serves returns true if requests of a version are decoded and handled.
func (a *api) serves(version int16) bool { return a.served <= version && version <= a.max }

// A request is one decoded request. Its records, and with api.alias its strings, are slices of the
// frame, which lives until the reply has been written. The connection releases it.
type request struct {
	kmsg.Request                    // its version is set
	clientID          string        // empty when null
	bill              *bill         // nil: not charged
	refusedPartitions int           // how many partitions the answer refuses so far: see repeatRefusal
	diskPause         time.Duration // of a Produce: see chargeDisks
	*caller
}

// A caller is the client at the other end of a connection, as the broker knows it. It does not
// change: a new login makes another caller.
type caller struct {
	clientHost string // address without port
	listener   string // name of the listener by which the client came in
	principal  Principal
	byToken    bool // the client has logged in with a delegation token of the principal
	connection *conn
	isBroker   bool // the request is this broker's own, which needs no right
}

// A reply is what a handler answers: now (message or body), later (wait, acknowledgement), or
// never (noAnswer).
//
// Handlers of one connection run one after another, in request order. A wait runs on a goroutine of
// its own, so that it does not hold back the next request. Answers are written in request order all
// the same.
type reply struct {
	message kmsg.Response // its version is set by the connection
	// body encodes and sends itself, without a copy of record bytes (Fetch).
	body bodyWriter
	// remoteBytes is how much of body is from the bucket.
	remoteBytes int64
	// encoded is a message with size and header. The connection makes it of an answer whose turn
	// has not come.
	encoded []byte

	// wait returns the answer, or another wait. ctx ends when the connection does.
	wait func(ctx context.Context) reply
	// acknowledgement is the wait of a Produce, which takes no goroutine.
	acknowledgement *acknowledgement
	// requestDone says that the reply does without the request, whose memory is given back.
	requestDone bool
	// forNews says that the wait is a long poll, which ends when the server stops.
	forNews bool

	noAnswer bool // Produce with acks=0
	// close ends the connection, after the message if there is one.
	close bool
}

// bytes returns how much memory the answer is known to keep until it has left.
func (r *reply) bytes() int {
	if r.body != nil {
		return r.body.size()
	}
	return len(r.encoded)
}

func answer(m kmsg.Response) reply                     { return reply{message: m} }
func later(wait func(ctx context.Context) reply) reply { return reply{wait: wait} }

// A bodyWriter sends the body of a response.
type bodyWriter interface {
	// size is in bytes, without the response header.
	size() int
	// setThrottle has the answer tell how long its client is throttled, in ms.
	setThrottle(millis int32)
	// write is called once at most.
	write(w *connWriter) error
	// release is called once, after write if that is called at all.
	release()
}

var registry = map[int16]*api{}

// register adds an API. Package-level variables of the NN_name.go files call it.
func register(a api) *api {
	key := int16(a.key)
	if registry[key] != nil {
		panic("server: API registered twice: " + a.key.Name())
	}

	a.served = max(a.served, a.min)
	a.slow = a.slow || a.current
	if a.refuse == nil {
		a.refuse = refuseWhole
	}
	registry[key] = &a
	return &a
}
