//go:build e2e

package differential

import (
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/authorization"
	"varve/e2e/compare"
	"varve/internal/test/testwait"
)

// patience is how long an answer may take. No request of a sequence waits longer than a rebalance.
const patience = 20 * time.Second

// A link is a client's connection to one of the two brokers.
type link struct {
	addr string
	user string   // who logs in; empty: nobody
	conn net.Conn // nil: to be opened
}

// links are one client's connections to both brokers.
type links struct{ kafka, here link }

func (p *pair) linksOf(user string) *links {
	return &links{kafka: link{addr: p.kafka, user: user}, here: link{addr: p.here, user: user}}
}

func (both *links) each() []*link { return []*link{&both.kafka, &both.here} }

func (both *links) close() {
	both.kafka.close()
	both.here.close()
}

// open connects, and logs in if the link has a user.
func (l *link) open() (err error) {
	l.conn, err = net.Dial("tcp", l.addr)
	if err != nil || l.user == "" {
		return err
	}
	return authorization.LogIn(l.conn, l.user)
}

// ask sends bytes and reads one answer.
func (l *link) ask(request []byte) (compare.Reply, error) {
	if l.conn == nil {
		if err := l.open(); err != nil {
			return compare.Reply{}, err
		}
	}
	reply, err := compare.Ask(l.conn, request, patience)
	if err != nil || reply.Frame == nil {
		l.close()
	}
	return reply, err
}

func (l *link) close() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
}

// await asks until the answer is as it should be: metadata takes a moment to reach all of a broker.
func (l *link) await(req kmsg.Request, ok func(kmsg.Response) bool) (answer kmsg.Response, err error) {
	if !testwait.Poll(30*time.Second, 2*time.Millisecond, func() bool {
		answer, err = l.try(req)
		return err != nil || answer != nil && ok(answer)
	}) {
		return nil, fmt.Errorf("%s goes on answering %s to %s", l.addr, show(answer), show(req))
	}
	return answer, err
}

// try asks once; nil is no answer.
func (l *link) try(req kmsg.Request) (kmsg.Response, error) {
	reply, err := l.ask(encode(req, 0))
	if err != nil || reply.Frame == nil {
		return nil, err
	}
	return reply.Decode(req.Key(), req.GetVersion())
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("differential"))

func encode(req kmsg.Request, correlation int32) []byte {
	return formatter.AppendRequest(nil, req, correlation)
}
