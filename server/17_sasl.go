package server

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// Both APIs are served on every listener, as by Kafka. On one without SASL they are refused, from
// which a client that is configured for SASL learns what is wrong. A login needs no right.
var (
	_ = register(api{key: kmsg.SASLHandshake, min: 0, max: 1, needs: rights{}, handle: handleSASLHandshake})
	_ = register(api{key: kmsg.SASLAuthenticate, min: 0, max: 2, needs: rights{}, handle: handleSASLAuthenticate})
)

// handleSASLHandshake takes the client's choice of a mechanism.
func handleSASLHandshake(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	l := r.connection.login
	if l == nil {
		s.complain(r, "a client wants SASL, and this listener has none",
			"set security.protocol=PLAINTEXT in the client")
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return answer(resp)
	}

	if l.done && l.until.IsZero() { // as by Kafka, only a login that ends is renewed
		resp.ErrorCode = kerr.IllegalSaslState.Code
		return answer(resp)
	}

	req := r.Request.(*kmsg.SASLHandshakeRequest)

	// A client whose mechanism is refused learns from the list which ones it may choose.
	resp.SupportedMechanisms = l.sasl.Enabled
	if err := l.begin(req.Mechanism, req.Version); err != nil {
		r.connection.refuseLogin(err)
		resp.ErrorCode = s.code(err)
		return reply{message: resp, close: true}
	}
	return answer(resp)
}

// handleSASLAuthenticate takes a message of the mechanism. A client that is refused is told so, and
// its connection ends.
func handleSASLAuthenticate(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	l := r.connection.login
	if l == nil || l.exchange == nil {
		err := kafkaerr.New(kerr.IllegalSaslState, "SaslAuthenticate request received after successful authentication")
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return answer(resp)
	}

	token, done, err := l.step(r.Request.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
	if err == nil && done != nil {
		err = r.connection.logIn(done)
	}
	if err != nil {
		r.connection.refuseLogin(err)
		resp.ErrorCode = s.code(err)
		resp.ErrorMessage = explain(err)
		return reply{message: resp, close: true}
	}
	resp.SASLAuthBytes = token

	// The client logs in again on this connection before that time is over (KIP-368).
	if done != nil {
		resp.SessionLifetimeMillis = l.lifetime(s.now())
	}
	return answer(resp)
}
