//go:build e2e

package authorization

import (
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testwait"
)

// A session is one user's connections to both brokers.
type session struct {
	user     *user
	kafka    *link
	here     *link
	ids      *compare.IDs
	producer int64               // Kafka's id of the user's producer
	topics   map[string][16]byte // Kafka's ids
}

// A link is a connection to one broker by which somebody has logged in.
type link struct {
	addr, name string
	tokens     tokens   // that this broker has made
	conn       net.Conn // nil: to be opened
}

// ask sends a request and returns what comes.
func (l *link) ask(req kmsg.Request) (compare.Reply, error) {
	if l.conn == nil {
		if err := l.open(); err != nil {
			return compare.Reply{}, err
		}
	}
	reply, err := compare.Ask(l.conn, formatter.AppendRequest(nil, l.tokens.substitute(req), 7), patience)
	if err != nil || reply.Frame == nil {
		l.close()
	}
	return reply, err
}

// open connects and logs in.
func (l *link) open() error {
	conn, err := net.Dial("tcp", l.addr)
	if err != nil {
		return err
	}
	l.conn = conn
	return LogIn(conn, l.name)
}

// decoded is ask for those who need the answer.
func (l *link) decoded(req kmsg.Request) (kmsg.Response, error) {
	reply, err := l.ask(req)
	if err != nil {
		return nil, err
	}
	if reply.Frame == nil {
		return nil, fmt.Errorf("%s: %s to %s", l.addr, reply.Silence, show(req))
	}
	return reply.Decode(req.Key(), req.GetVersion())
}

// until asks again until the answer is as it should be: metadata and coordinators take a moment.
func (l *link) until(req kmsg.Request, ok func(kmsg.Response) bool) (answer kmsg.Response, err error) {
	if !testwait.Poll(time.Minute, pause, func() bool {
		answer, err = l.decoded(req)
		return err != nil || ok(answer)
	}) {
		return nil, fmt.Errorf("%s goes on answering %s to %s", l.addr, show(answer), show(req))
	}
	return answer, err
}

// pause is between two requests that ask for the same.
const pause = 5 * time.Millisecond

func (s *session) close() {
	s.kafka.close()
	s.here.close()
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// both sends a request to both brokers, in each its own ids, until neither is busy.
func (s *session) both(req kmsg.Request) (kafka, here compare.Reply, err error) {
	kafka, err = s.kafka.patiently(req)
	if err != nil {
		return kafka, here, err
	}
	s.ids.Substitute(req)
	here, err = s.here.patiently(req)
	return kafka, here, err
}

// patiently is ask for a broker that may be busy.
func (l *link) patiently(req kmsg.Request) (reply compare.Reply, err error) {
	testwait.Poll(patience, pause, func() bool {
		reply, err = l.ask(req)
		return err != nil || !isBusy(req, reply)
	})
	return reply, err
}

func isBusy(req kmsg.Request, reply compare.Reply) bool {
	if reply.Frame == nil || slices.Contains(ofShareGroups, kmsg.Key(req.Key())) {
		return false
	}
	answer, err := reply.Decode(req.Key(), req.GetVersion())
	return err == nil && compare.Busy(answer)
}

// ofShareGroups are APIs for which no coordinator ever gets ready.
var ofShareGroups = []kmsg.Key{kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState,
	kmsg.DeleteShareGroupState, kmsg.ReadShareGroupStateSummary}

// prepared asks both brokers for what has to succeed, and binds the ids in the answers. It returns
// Kafka's.
func (s *session) prepared(req kmsg.Request) (kmsg.Response, error) {
	kafka, here, err := s.both(req)
	if err != nil {
		return nil, err
	}
	answer, err := kafka.Decode(req.Key(), req.GetVersion())
	if err != nil {
		return nil, err
	}
	if left := compare.Replies(s.ids, req.Key(), req.GetVersion(), kafka, here, compare.Scope{}); len(left) > 0 {
		return nil, fmt.Errorf("preparing %s: %v", show(req), left)
	}
	if compare.HasError(reflect.ValueOf(answer), refusals...) {
		return nil, fmt.Errorf("preparing %s: %s", show(req), show(answer))
	}
	return answer, nil
}

// refusals are the codes for somebody who has no right.
var refusals = []int64{int64(kerr.TopicAuthorizationFailed.Code), int64(kerr.GroupAuthorizationFailed.Code),
	int64(kerr.ClusterAuthorizationFailed.Code), int64(kerr.TransactionalIDAuthorizationFailed.Code)}

// show prints a message in one line.
func show(message any) string {
	text, err := json.Marshal(message)
	if err != nil {
		return err.Error()
	}
	return reflect.TypeOf(message).Elem().Name() + string(text)
}
