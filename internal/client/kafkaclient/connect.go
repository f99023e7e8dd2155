package kafkaclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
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
	if login, ok := c.login.(*oauthLogin); ok { // so that brokers are not blamed for a missing token
		if _, err := login.token(ctx); err != nil {
			return nil, withProfile(err, c.profile)
		}
	}

	refusal := &loginRefusal{}
	options = append(options, kgo.SeedBrokers(c.Brokers...), kgo.WithHooks(refusal))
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
		if refused := refusal.err.Load(); refused != nil {
			err = *refused
		}
		return nil, withProfile(c.explain(err), c.profile)
	}
	return client, nil
}

// loginRefusal remembers a refused login. Ping returns only the error of the last address, where a
// broker may be down.
type loginRefusal struct{ err atomic.Pointer[error] }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r *loginRefusal) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if errors.Is(err, kerr.SaslAuthenticationFailed) || errors.Is(err, kerr.UnsupportedSaslMechanism) {
		r.err.Store(&err)
	}
}

// explain returns the error for people of a failed connection.
func (c *Config) explain(err error) error {
	brokers := strings.Join(c.Brokers, ", ")
	switch {
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Errorf("the login is refused: %s is not enabled at %s. Choose another sasl.mechanism",
			c.set["sasl.mechanism"], brokers)
	case !errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("no broker answers at %s: %s", brokers, c.why(err))
	case strings.Contains(err.Error(), "the user is locked"):
		return fmt.Errorf("the user is locked: the login is refused at %s. Ask an administrator", brokers)
	case c.UsesOAuth():
		return fmt.Errorf("invalid token: the login is refused at %s. Check its expiry, issuer and audience; the "+
			"broker's log has the reason", brokers)
	}
	return fmt.Errorf("wrong user name or password: the login is refused at %s. If both are right, check "+
		"sasl.mechanism, which is %s", brokers, c.set["sasl.mechanism"])
}

// withProfile adds the profile in use to an error: people forget that one is current.
func withProfile(err error, profile string) error {
	if err == nil || profile == "" {
		return err
	}
	return fmt.Errorf("%w (profile %q is in use: see varve profile --help)", err, profile)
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
