package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/security"
)

const (
	// maxLoginBytes bounds requests before a client has logged in (sasl.server.max.receive.size).
	maxLoginBytes = 512 << 10
	// loginStep is frameStep for a client that has not logged in.
	loginStep = 4 << 10
	// loginTimeout is how long a client may take to log in, whatever it sends meanwhile. Until then
	// it costs a connection, and has shown nothing.
	loginTimeout = 30 * time.Second
)

// A login is how far the client of a connection has come on a listener with SASL. It belongs to the
// goroutine that reads the connection. As Kafka's SaslServerAuthenticator, it lets a client ask for
// versions, choose a mechanism, and exchange messages; everything else comes after that.
type login struct {
	sasl      *security.SASL
	mechanism string
	exchange  security.Exchange // of a client that has chosen a mechanism
	attempt   security.Attempt  // of the exchange that has ended
	tokens    bool              // the client sends messages without a header (SaslHandshake v0)
	done      bool              // the client is logged in, perhaps once more at the moment
	until     time.Time         // when it has to log in again; zero: never
	timeout   *time.Timer       // ends the connection of a client that has not logged in
}

// check refuses a request if the client has not logged in, or if its login has expired. The
// requests that belong to a login pass, but maxLoginBytes bounds them until the first login has
// succeeded. ApiVersions belongs to the first login only, so it does not keep a connection whose
// login has expired. l is nil on a listener without SASL, where every request passes.
func (l *login) check(a *api, p preamble, now time.Time) error {
	if l == nil {
		return nil
	}
	switch {
	case a.belongsToLogin() && !l.done && p.size > maxLoginBytes:
		return fmt.Errorf("%w: %s of %d bytes before the login", errFrame, a.key.Name(), p.size)
	case a.belongsToLogin() && (!l.done || a.key != kmsg.ApiVersions):
		return nil
	case !l.done:
		return &stranger{"the client sends " + a.key.Name() + " before it has logged in, and this listener wants SASL",
			"set security.protocol=SASL_SSL or SASL_PLAINTEXT, sasl.mechanism, and name and password in the client"}
	case !l.until.IsZero() && now.After(l.until):
		return &stranger{"the login of the client has expired", "the client must log in again by itself: " +
			"take one that knows KIP-368, or raise connections.max.reauth.ms"}
	}
	return nil
}

// limitLogin has the connection end unless its client logs in within loginTimeout. The caller calls
// the result when the connection is over.
func (c *conn) limitLogin() (finish func()) {
	if c.login == nil {
		return func() {}
	}

	c.login.timeout = time.AfterFunc(loginTimeout, c.kill)
	return func() {
		timedOut := !c.login.timeout.Stop() && !c.login.done
		if timedOut {
			c.complainOfPeer(&stranger{"the client has not logged in within 30 s",
				"set security.protocol=SASL_SSL or SASL_PLAINTEXT in the client, and look at its load and network"})
		}
	}
}

// firstStep returns how many bytes of a frame are allocated before they have come.
func (l *login) firstStep() int {
	if l != nil && !l.done {
		return loginStep
	}
	return frameStep
}

// inTokens returns true if the client sends the messages of its mechanism without a header.
func (l *login) inTokens() bool { return l != nil && l.tokens }

// begin starts a mechanism that the client has chosen.
func (l *login) begin(mechanism string, version int16) *kafkaerr.Error {
	l.mechanism = ""
	l.attempt = security.Attempt{}

	exchange, err := l.sasl.Begin(mechanism)
	if err != nil {
		return err
	}
	l.exchange = exchange
	l.mechanism = mechanism

	// After version 0 the client sends bare messages, later whole requests (KIP-152).
	l.tokens = version == 0
	return nil
}

// step takes the client's next message. It returns the answer, and the login when it is complete.
func (l *login) step(message []byte) ([]byte, *security.Login, *kafkaerr.Error) {
	answer, done, err := l.exchange.Step(message)

	// An exchange that has ended takes no more messages: a new login begins with a handshake.
	if err != nil || done != nil {
		l.attempt = l.exchange.Attempt()
		l.exchange = nil
		l.tokens = false
	}
	return answer, done, err
}

// logIn notes who the client has proved to be. A client that logs in again has to be the same one
// (KIP-368).
func (c *conn) logIn(as *security.Login) *kafkaerr.Error {
	l := c.login
	if l.done && as.Principal != c.caller.principal {
		return kafkaerr.New(kerr.SaslAuthenticationFailed,
			"Cannot change principals during re-authentication from %s: %s",
			c.caller.principal, as.Principal)
	}

	if err := c.checkLock(as); err != nil {
		c.login.attempt.Reason = string(as.Principal)
		return err
	}

	l.timeout.Stop()
	l.done = true
	l.until = as.Until

	// connections.max.reauth.ms ends a login that would be good for longer.
	if oldest := c.server.now().Add(l.sasl.MaxAge); l.sasl.MaxAge > 0 && (l.until.IsZero() || oldest.Before(l.until)) {
		l.until = oldest
	}

	c.become(as)
	c.server.metrics.logins.Inc()
	return nil
}

// refuseLogin counts and logs a client that is not let in.
func (c *conn) refuseLogin(err *kafkaerr.Error) {
	c.server.metrics.failedLogins.Inc()

	// The log and the audit log may know more than the client is told.
	reason := err.Sentence
	if more := c.login.attempt.Reason; more != "" {
		reason += ": " + kafkaerr.Shorten(more)
	}

	c.auditLogin(kmsg.SASLAuthenticate.Name(), err.Code, reason)
	if c.server.complaints.note(c.host, err.Sentence, c.server.now()) {
		hint := "compare name, password and mechanism of the client with varve security user list --format wide"
		if c.login.mechanism == security.OAuthBearer {
			hint = "compare the client's token with the settings sasl.oauthbearer.* of this broker"
		}
		if errors.Is(err, errLocked) {
			hint = unlockHint
		}
		c.server.log.Warn("a client could not log in", "peer", c.nc.RemoteAddr().String(), "listener", c.by.Name,
			"mechanism", c.login.mechanism, "reason", reason, "hint", hint)
	}

	// This slows down the guessing of passwords. A re-authentication may hold the server's largeSlot.
	if !c.login.done {
		sleep(c.newsCtx, c.server.cfg.Broker().FailedLoginDelay)
	}
}

// exchangeTokens takes one message without a header, and answers in the same way. Clients of before
// Kafka 1.0 log in so. There is no place for an error: the connection ends.
func (c *conn) exchangeTokens() (err error) {
	defer c.server.survive(kmsg.SASLAuthenticate, &err)
	c.nc.SetReadDeadline(c.server.now().Add(frameTimeout))
	size, err := c.in.Peek(sizePrefix)
	if err != nil {
		return err
	}

	// Nobody knows the client yet, so it must not make the broker allocate much.
	length := binary.BigEndian.Uint32(size)
	if length > maxLoginBytes {
		return fmt.Errorf("%w: a message of %d bytes before the login", errFrame, length)
	}
	message, err := readFrame(c.in, int(length), loginStep, false, func() {}, nil)
	if err != nil {
		return err
	}

	answer, done, refusal := c.login.step(message.b)
	if refusal == nil && done != nil {
		refusal = c.logIn(done)
	}
	if refusal != nil {
		c.refuseLogin(refusal)
		return refusal
	}

	c.nc.SetWriteDeadline(c.server.now().Add(frameTimeout))
	_, err = c.nc.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...))
	return err
}

// lifetime returns how long a login is good for, in ms, as clients are told; 0: for ever.
func (l *login) lifetime(now time.Time) int64 {
	if l.until.IsZero() {
		return 0
	}
	return max(1, l.until.Sub(now).Milliseconds())
}
