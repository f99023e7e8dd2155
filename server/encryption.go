package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/security"
)

// handshakeTimeout is how long a peer may take for the handshake of TLS. Until then it costs
// memory, and has shown nothing.
const handshakeTimeout = 10 * time.Second

// encrypt makes the handshake on a listener with TLS. A client that shows a certificate there is
// its owner from then on.
func (c *conn) encrypt() error {
	encrypted, ok := c.nc.(*tls.Conn)
	if !ok {
		return nil
	}

	ctx, cancel := context.WithTimeout(c.ctx, handshakeTimeout)
	defer cancel()
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return err
	}

	// A client without a certificate that says who it is stays anonymous until it logs in.
	shown := encrypted.ConnectionState().PeerCertificates
	if c.by.Owners == nil || len(shown) == 0 {
		return nil
	}

	owner, err := c.by.Owners.Principal(shown[0])
	if err != nil {
		return &stranger{err.Error(), "add a rule for this name, or DEFAULT as the last one"}
	}
	as := &security.Login{Principal: owner}
	if c.checkLock(as) != nil {
		return &stranger{"the owner of the certificate is locked: " + kafkaerr.Shorten(string(owner)), unlockHint}
	}
	c.become(as)
	return nil
}

// become has later requests count as those of the client that has logged in.
func (c *conn) become(as *security.Login) {
	next := *c.caller
	next.principal = as.Principal
	next.byToken = as.ByToken
	c.caller = &next
}

// explainTLS logs why a handshake failed, if an operator can do something about it.
func (c *conn) explainTLS(err error) {
	c.server.metrics.broken.Inc()
	if refusesCertificate(err) {
		c.auditLogin("", kerr.SaslAuthenticationFailed, err.Error())
	}

	// A server that stops breaks handshakes off. That is no fault of the peer.
	reason := explainHandshake(err)
	if reason == nil || c.stopping.Load() {
		return
	}
	c.complainOfPeer(reason)
}

// explainHandshake returns why a handshake failed, and what the operator can do about it; nil: the
// peer has left, as port scanners and health checks do.
func explainHandshake(err error) error {
	var known *stranger
	var notTLS tls.RecordHeaderError
	text := err.Error()

	// Package tls does not export the type of a peer's alerts, so their text tells them apart.
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &notTLS) && strings.Contains(httpMethods, string(notTLS.RecordHeader[:sizePrefix])):
		return speaksHTTP
	case errors.As(err, &notTLS):
		return &stranger{"the client does not speak TLS, and this listener does",
			"set security.protocol=SSL or SASL_SSL in the client"}
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return &stranger{"the handshake of TLS took longer than 10 s", "look at the client's load and network"}
	case strings.Contains(text, "remote error: tls: unknown certificate"),
		strings.Contains(text, "remote error: tls: bad certificate"),
		strings.Contains(text, "remote error: tls: certificate unknown"):
		return &stranger{"the client does not trust this broker's certificate",
			"give the client the authority that signed it (ssl.truststore), and connect by a name that the " +
				"certificate has"}
	case strings.Contains(text, "client didn't provide a certificate"):
		return &stranger{"the client shows no certificate, and this listener has ssl.client.auth=required",
			"give the client a certificate (ssl.keystore)"}
	case errors.Is(err, net.ErrClosed) || strings.HasSuffix(text, "EOF") || strings.Contains(text, "reset by peer"):
		return nil
	}
	return &stranger{"the handshake of TLS failed: " + kafkaerr.Shorten(text),
		"compare certificates, ssl.enabled.protocols and ssl.cipher.suites of client and broker"}
}
