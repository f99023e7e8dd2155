package kafkaclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// answerTime bounds how long the brokers may take to give a first answer.
const answerTime = 15 * time.Second

// Connect returns a client, after a broker has answered it. Its error is one line for people: which
// addresses were asked, why none answers, and what to do. The caller closes the client.
func (c *Config) Connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(c.Brokers...))
	if !c.protocol.tls { // DialOverTLS has a bound of its own
		options = append(options, kgo.DialTimeout(dialTime))
	}
	client, err := kgo.NewClient(append(options, c.options...)...)
	if err != nil {
		return nil, err
	}

	asking, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if err := client.Ping(asking); err != nil {
		client.Close()
		return nil, fmt.Errorf("no broker answers at %s: %s", strings.Join(c.Brokers, ", "), c.why(err))
	}
	return client, nil
}

// why says what keeps a client from the brokers, and what to do about it.
func (c *Config) why(err error) string {
	var ended *kgo.ErrFirstReadEOF
	var noTLS tls.RecordHeaderError
	var unknown x509.UnknownAuthorityError
	var otherName x509.HostnameError
	var noName *net.DNSError

	// Which of them the client sees depends on how much of the request the broker has read.
	closed := errors.As(err, &ended) || errors.Is(err, syscall.ECONNRESET)

	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens there. Start a broker, as with varve dev, or say where one is with --brokers " +
			"HOST:PORT or VARVE_BROKERS"
	case errors.As(err, &noName):
		return fmt.Sprintf("the name %s is not known. Check --brokers", noName.Name)
	case errors.As(err, &noTLS):
		return "it does not encrypt. Take another port, or leave out the tls settings"
	case errors.As(err, &unknown):
		return "its certificate is signed by an unknown authority. Give that one's certificate with -X tls.ca=FILE"
	case errors.As(err, &otherName):
		return otherName.Error() + ". Use a name that the certificate has"
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return "the login is refused. Check user, password and sasl.mechanism"
	case closed && !c.protocol.tls && !c.protocol.sasl:
		return "it closes the connection. It may want encryption (-X tls.enabled=true), a login (-X user=NAME -X " +
			"pass.file=FILE), or both: --command-config client.properties has all of it"
	case closed && !c.protocol.tls:
		return "it closes the connection. It may want encryption: -X tls.enabled=true"
	case closed && !c.protocol.sasl:
		return "it closes the connection. It may want a login: -X user=NAME -X pass.file=FILE"
	case isTimeout(err):
		return "there is no answer in time. Check the address, and what stands between: a firewall, or a broker that " +
			"hangs"
	}
	return err.Error()
}

// isTimeout returns true if an answer took too long.
func isTimeout(err error) bool {
	var slow net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &slow) && slow.Timeout()
}
