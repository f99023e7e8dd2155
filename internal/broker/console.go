package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"varve/console"
	"varve/internal/broker/authconfig"
	"varve/internal/client/kafkaclient"
	"varve/internal/config"
	"varve/internal/httpapi"
	"varve/metadata"
	"varve/security"
)

// consoleDialTimeout bounds how long the console's connection to another broker may take to begin.
const consoleDialTimeout = 3 * time.Second

// passwordMechanisms are those by which a person can log in, the best first.
var passwordMechanisms = []string{security.ScramSHA512, security.ScramSHA256, security.Plain}

// consoleMechanisms are all by which the console's clients can log in.
var consoleMechanisms = append([]string{security.OAuthBearer}, passwordMechanisms...)

// openConsole puts the console and the API on the HTTP port, each unless it is switched off.
func (b *broker) openConsole(web *httpapi.Guard) error {
	if !b.cfg.Console.Enabled {
		web.Console.Store(new(http.NotFoundHandler()))
	}
	if !b.cfg.API.Enabled {
		web.API.Store(new(http.NotFoundHandler()))
	}
	if !b.cfg.Console.Enabled && !b.cfg.API.Enabled {
		return nil
	}
	settings, err := consoleListener(b.cfg)
	if err != nil {
		return err
	}

	b.refusals = &console.Refusals{Log: b.audit}
	cfg := console.Config{Broker: b.cfg.NodeID, Authorizer: authconfig.AuthorizerOf(b.cfg, b.access),
		Refusals: b.refusals,
		Settings: b.current,
		Registry: b.registry,
		Image:    b.clientImage,
		Memory:   b.memory.Console,
		Cluster:  clusterFacts{b}}
	if b.reader != nil {
		cfg.Tier = tierFacts{b}
		cfg.Summaries = b.store
		cfg.TierCacheBytes = b.memory.HistoryBytes
	}

	// Without a listener the gate stays closed, and its page says why.
	if i := slices.IndexFunc(b.listeners, func(l *Listener) bool { return l.Cfg == settings }); i >= 0 {
		l := b.listeners[i]
		at, err := l.endpoint()
		if err != nil {
			return err
		}
		b.consolePipe = newConsoleListenerPipe(l)
		cfg.Gate = b.gate(l, web)
		cfg.OAuth = b.oauthOf(l.Cfg.Name)
		own := net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))
		cfg.Client = func(p console.Person) []kgo.Opt { return b.clientOf(p, l, own) }
	}

	if b.cfg.API.Enabled {
		web.API.Store(new(b.openAPI(cfg)))
		cfg.Admin = b.runAdmin
	}
	if b.cfg.Console.Enabled {
		web.Console.Store(new(http.Handler(console.New(cfg))))
	}
	return nil
}

// consoleListener returns the listener by which the console's clients connect; nil: none is fit.
// Unless the operator has named one, it prefers one with a login, and then one that is not for
// brokers.
func consoleListener(cfg *config.Broker) (best *config.Listener, err error) {
	rank := func(l *config.Listener) (points int) {
		if l.LogsIn() {
			points += 2
		}
		if l.Name != cfg.InterBroker.Name {
			points++
		}
		return points
	}

	named := strings.ToUpper(cfg.Console.Listener)
	for i := range cfg.Listeners {
		l := &cfg.Listeners[i]
		// A listener with OAuth alone needs a proxy, so only the operator can choose it.
		fits := named == "" && admits(l, passwordMechanisms) || named == l.Name && admits(l, consoleMechanisms)
		if fits && (best == nil || rank(l) > rank(best)) {
			best = l
		}
	}
	if best == nil && named != "" {
		return nil, fmt.Errorf("varve.console.listener: %s has to be one of listeners, require no client "+
			"certificate, and have SCRAM, PLAIN or OAUTHBEARER if it has logins", named)
	}
	return best, nil
}

// admits returns true if a client gets in at a listener with no more than a login by one of mechanisms.
func admits(l *config.Listener, mechanisms []string) bool {
	if l.Encrypted() && l.Value("ssl.client.auth") == "required" {
		return false
	}
	isKnown := func(mechanism string) bool { return slices.Contains(mechanisms, mechanism) }
	return !l.LogsIn() || slices.ContainsFunc(l.List("sasl.enabled.mechanisms"), isKnown)
}

// gate returns who may use the HTTP port as a client of l.
func (b *broker) gate(l *Listener, web *httpapi.Guard) console.Gate {
	advertised, _ := l.endpoint() // the broker has registered with it
	// A loopback port with passwords for metrics is likely to be behind a proxy.
	return GateOf(b.cfg, l, advertised.Host, web.Loopback && web.Passwords == nil)
}

// GateOf returns the gate of a console whose clients connect by l, which advertises a host.
// loopback says whether the HTTP port is meant for this machine only.
func GateOf(cfg *config.Broker, l *Listener, host string, loopback bool) console.Gate {
	return console.Gate{Listener: l.Cfg.Name, ListenerIP: l.Socket.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap(),
		ListenerChosen: cfg.Console.Listener != "", Login: l.Cfg.LogsIn(), Loopback: loopback && cfg.Console.Local,
		Open: cfg.Console.Open, Hosts: append([]string{host}, cfg.Console.Hosts...),
		PlaintextLogin: cfg.Console.PlaintextLogin, Proxy: cfg.Console.Proxy}
}

// clientOf returns the options of a client that acts as a person at the listener l. own is the
// address that this broker advertises for l.
func (b *broker) clientOf(p console.Person, l *Listener, own string) []kgo.Opt {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == own {
			return b.consolePipe.dial(ctx, p.Address)
		}
		dialer := &net.Dialer{Timeout: consoleDialTimeout}
		if l.as.TLS == nil {
			return dialer.DialContext(ctx, network, address)
		}
		host, _, _ := net.SplitHostPort(address) // the client has joined them
		encrypting := tls.Dialer{NetDialer: dialer, Config: withoutCertificate(l.as.TLS.Client(host))}
		return encrypting.DialContext(ctx, network, address)
	}

	options := []kgo.Opt{kgo.SeedBrokers(own), kgo.Dialer(dial)}
	if l.as.SASL == nil {
		return options
	}
	if p.Token != "" {
		return append(options, kgo.SASL(oauth.Auth{Token: p.Token}.AsMechanism()))
	}
	mechanism := mechanismFor(b.access().Users[p.User], l.as.SASL.Enabled)
	return append(options, kgo.SASL(kafkaclient.Mechanism(mechanism, p.User, p.Password)))
}

// withoutCertificate returns a broker's TLS configuration for a client that is not the broker. With
// the broker's certificate, a person would have the broker's rights.
func withoutCertificate(ofBroker *tls.Config) *tls.Config {
	anonymous := ofBroker.Clone()
	anonymous.Certificates = nil
	anonymous.GetClientCertificate = nil
	return anonymous
}

// mechanismFor returns the best of a listener's mechanisms for a user with these credentials. If
// none fits, it returns one by which the broker refuses the user.
func mechanismFor(credentials map[metadata.SCRAMMechanism]metadata.SCRAMCredential, enabled []string) (chosen string) {
	kinds := map[string]metadata.SCRAMMechanism{security.ScramSHA256: metadata.SCRAMSHA256,
		security.ScramSHA512: metadata.SCRAMSHA512}
	for _, mechanism := range passwordMechanisms {
		if !slices.Contains(enabled, mechanism) {
			continue
		}
		chosen = mechanism
		if _, has := credentials[kinds[mechanism]]; has {
			break
		}
	}
	return chosen
}
