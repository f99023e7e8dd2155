package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/audit"
	"varve/internal/admin"
	"varve/internal/auth/userlock"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/security"
)

// privateSuffixes end names that nobody can register in the public DNS.
var privateSuffixes = []string{".localhost", ".local", ".internal", ".svc", ".home.arpa"}

// AuthenticatorConfig has what a Kafka listener knows its clients by.
type AuthenticatorConfig struct {
	SASL       *security.SASL            // nil: no login
	Owners     *security.PrincipalMapper // nil: certificates name no user
	Authorizer *security.Authorizer      // nil: everybody may do everything
	Image      func() *metadata.Image
	Record     func(audit.Event)

	// Gate, if set, decides who reaches the handler and from which address, in place of Hosts and PlaintextLogin.
	Gate             *Gate
	Hosts            []string // public names by which anonymous clients may come
	PlaintextLogin   bool     // other machines may send credentials without TLS
	FailedLoginDelay time.Duration
}

// An Authenticator identifies the clients of the schema registry or the table catalog as a Kafka listener would. It
// works from memory, since each request brings credentials, also while Postgres is away. It is safe for concurrent use.
type Authenticator struct {
	cfg       AuthenticatorConfig
	passwords *security.Passwords // nil: the listener takes none
	hashing   chan struct{}       // a semaphore, so that wrong passwords cannot take all cores
}

// NewAuthenticator returns one that has cached no password.
func NewAuthenticator(cfg AuthenticatorConfig) *Authenticator {
	a := &Authenticator{cfg: cfg, hashing: make(chan struct{}, 1)}
	takesPassword := func(mechanism string) bool { return mechanism != security.OAuthBearer }
	switch {
	case cfg.SASL == nil:
	case slices.Contains(cfg.SASL.Enabled, security.Plain):
		a.passwords = &security.Passwords{SASL: cfg.SASL}
	case slices.ContainsFunc(cfg.SASL.Enabled, takesPassword): // the users of sasl.jaas.config are for PLAIN only
		a.passwords = &security.Passwords{SASL: &security.SASL{Access: cfg.SASL.Access}}
	}
	return a
}

// Authenticate returns the sender of r, or audits why it is refused. api names the request in the audit log. StatusOf
// has the status of an error.
func (a *Authenticator) Authenticate(ctx context.Context, r *http.Request, api string) (*admin.User, error) {
	return a.AuthenticateBy(ctx, r, api, func() (string, error) { return a.userOf(ctx, r) })
}

// AuthenticateBy is Authenticate for other kinds of credentials. verify returns the user's name; its errors go to the
// audit log, and must have nothing secret.
func (a *Authenticator) AuthenticateBy(ctx context.Context, r *http.Request, api string,
	verify func() (string, error)) (*admin.User, error) {
	// As at a Kafka listener, the address is the connection's: no header escapes an ACL.
	who := &admin.User{Address: ipOf(r.RemoteAddr), API: api, Authorizer: a.cfg.Authorizer, Record: a.cfg.Record}
	if a.cfg.Gate != nil {
		who.Address = ClientAddress(r)
	}
	refuse := func(code *kerr.Error, why string) {
		a.cfg.Record(audit.Event{Time: time.Now(), Principal: string(who.Principal()), Listener: "HTTP", API: api,
			ClientHost: who.Address.String(), Detail: kafkaerr.Shorten(why), Decision: audit.Denied,
			ErrorCode: code.Message})
	}
	if why := a.whyClosed(r); why != "" {
		refuse(kerr.ClusterAuthorizationFailed, why)
		return nil, &statusError{http.StatusForbidden, why}
	}

	var err error
	if who.Name, err = verify(); err == nil && userlock.Locked(a.cfg.Image(), string(who.Principal())) {
		err = errors.New("the user is locked")
	}
	switch {
	case err == nil:
		return who, nil
	case ctx.Err() != nil:
		return nil, errBusy
	}
	refuse(kerr.SaslAuthenticationFailed, err.Error())
	select {
	case <-time.After(a.cfg.FailedLoginDelay):
	case <-ctx.Done():
	}
	return nil, &statusError{http.StatusUnauthorized, "Unauthorized: send valid credentials of a user of the " +
		"cluster. The audit log and the console have the reason."}
}

// whyClosed returns why a request is refused whoever has sent it, or nothing.
func (a *Authenticator) whyClosed(r *http.Request) string {
	from := arrivalOf(r)
	typedIn := r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Site") == "none"
	switch {
	case a.cfg.Gate != nil && isFromBrowser(r):
		return "Browsers cannot read tables."
	case a.cfg.Gate != nil:
		if why := a.cfg.Gate.WhyClosed(r); why != "" {
			return "Tables can be read where the console is open. " + why
		}
	case isFromBrowser(r) && !typedIn:
		return "Web pages cannot use the schema registry."
	case from.encrypted: // the certificate prevents DNS rebinding
	case a.cfg.SASL != nil && !from.from.IsLoopback() && !a.cfg.PlaintextLogin:
		return "The schema registry takes no credentials from another machine without TLS. Name a SASL_SSL listener " +
			"in varve.registry.listener, or set varve.registry.plaintext.login.enable=true."
	case a.cfg.SASL == nil && !isPrivateName(from.host) && !(Gate{Hosts: a.cfg.Hosts}).knowsHost(from.host):
		return "The schema registry does not know the name by which you have reached it. Add the name to " +
			"varve.registry.hosts."
	}
	return ""
}

// isPrivateName returns true for names such as those of services in Compose and Kubernetes.
func isPrivateName(host string) bool {
	host = strings.TrimSuffix(host, ".")
	return !strings.Contains(host, ".") ||
		slices.ContainsFunc(privateSuffixes, func(suffix string) bool { return strings.HasSuffix(host, suffix) })
}

// userOf returns the name that r proves; empty: anonymous. Its errors have nothing secret.
func (a *Authenticator) userOf(ctx context.Context, r *http.Request) (string, error) {
	if a.cfg.SASL == nil {
		if a.cfg.Owners == nil || r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
			return "", nil
		}
		owner, err := a.cfg.Owners.Principal(r.TLS.PeerCertificates[0])
		return strings.TrimPrefix(string(owner), "User:"), err
	}

	if token := BearerToken(r); token != "" && a.cfg.SASL.OAuth != nil {
		return a.cfg.SASL.OAuth.UserOf(token)
	}
	name, password, _ := r.BasicAuth()
	if err := a.CheckPassword(ctx, name, password); err != nil {
		return "", err
	}
	return name, nil
}

// CheckPassword is for the verify function of AuthenticateBy. It hashes one password at a time.
func (a *Authenticator) CheckPassword(ctx context.Context, name, password string) error {
	switch {
	case name == "" || password == "" || a.passwords == nil:
		return errors.New("no credentials for the listener's mechanisms")
	case a.passwords.Cached(name, password):
		return nil
	}

	select {
	case a.hashing <- struct{}{}:
		defer func() { <-a.hashing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if a.passwords.Check(name, password) {
		return nil
	}
	if _, exists := a.cfg.SASL.Access().Users[name]; exists { // another name may be a mistyped password
		return errors.New("wrong password for " + name)
	}
	return errors.New("wrong name or password")
}

// StatusOf returns the HTTP status of an error of this package, and 500 for others.
func StatusOf(err error) int {
	if known, is := errors.AsType[*statusError](err); is {
		return known.status
	}
	return http.StatusInternalServerError
}
