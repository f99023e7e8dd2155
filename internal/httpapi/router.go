package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/audit"
	"varve/internal/admin"
	"varve/security"
)

const (
	// defaultMaxBody, in bytes, has room for an offset of 10,000 partitions.
	defaultMaxBody = 256 << 10
	// How many requests of a kind are worked on at a time, and how long each may take.
	maxShortCalls, shortCallTimeout = 4, 5 * time.Minute
	maxLongCalls, longCallTimeout   = 2, time.Hour
	maxLogins, loginTimeout         = 2, 20 * time.Second
	// sendTimeout is how long a caller may take to send its body, and to read a line.
	sendTimeout = 30 * time.Second
)

// Credentials are what a request says of its sender.
type Credentials struct {
	User, Password string // empty if the listener has no login
	Address        netip.Addr
	Token          string // of OAuth, in place of the password
}

// Auth says how the API authenticates, authorizes and audits.
type Auth struct {
	Gate Gate
	// Client returns the options of a Kafka client that logs in with the credentials. Its first seed
	// has to be this broker.
	Client     func(Credentials) []kgo.Opt
	Authorizer *security.Authorizer // nil: everybody may do everything
	Record     func(audit.Event)    // never nil
	OAuth      *security.OAuth      // of the listener; nil: it takes no tokens
}

// A Route is a path below APIRoot.
type Route struct {
	Long     bool   // it may wait for uploads, or copy objects
	MaxBody  int    // in bytes; 0: 256 KiB
	Disabled string // why it refuses every request; empty: it does not
	// Handle checks the caller's permissions, does the work, and returns what becomes the JSON result.
	Handle func(ctx context.Context, who admin.Caller, body []byte, progress admin.Progress) (any, error)
}

type router struct {
	auth                Auth
	routes              map[string]Route
	short, long, logins chan struct{} // semaphores
}

// NewRouter returns a handler of the requests below APIRoot. routes has each route by the rest of
// its path. The handler lets in whom the gate and a Kafka listener let in, and no browser.
func NewRouter(auth Auth, routes map[string]Route) http.Handler {
	return &router{auth: auth, routes: routes, short: make(chan struct{}, maxShortCalls),
		long: make(chan struct{}, maxLongCalls), logins: make(chan struct{}, maxLogins)}
}

// ServeHTTP implements http.Handler.
func (a *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")

	// A caller that stops in the middle of its body must not keep the connection for ever.
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(loginTimeout + sendTimeout)) // fails only without a connection

	out := &response{w: w}
	out.end(a.serve(w, r, out.event))
}

// serve authenticates the sender of a request, and does what it asks for.
func (a *router) serve(w http.ResponseWriter, r *http.Request, progress admin.Progress) (any, error) {
	if err := a.admit(r); err != nil {
		return nil, err
	}
	route, exists := a.routes[strings.TrimPrefix(r.URL.Path, APIRoot)]
	if !exists {
		return nil, &statusError{http.StatusNotFound, "This broker has no such call."}
	}
	who, err := a.authenticate(r)
	if err != nil {
		return nil, err
	}
	if route.Disabled != "" {
		a.auditRefusal(r, who.Principal(), r.URL.Path, route.Disabled)
		return nil, &statusError{http.StatusForbidden, route.Disabled}
	}

	maxBody := cmp.Or(route.MaxBody, defaultMaxBody)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(maxBody)))
	if err != nil {
		return nil, &statusError{http.StatusBadRequest,
			fmt.Sprintf("The body has to come whole, and have at most %d bytes.", maxBody)}
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // else it would end a long call

	slots, timeout := a.short, shortCallTimeout
	if route.Long {
		slots, timeout = a.long, longCallTimeout
	}
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	default:
		return nil, &statusError{http.StatusServiceUnavailable, "This broker works on as many such calls as it " +
			"takes at a time. Try again later, or ask another broker."}
	}

	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	return route.Handle(ctx, who, body, progress)
}

// admit returns an error if the gate is closed to a request, or if a web page may have sent it.
func (a *router) admit(r *http.Request) error {
	why := a.auth.Gate.WhyClosed(r)
	if why == "" && isFromBrowser(r) {
		why = "Browsers cannot use this API."
	}
	if why != "" {
		a.auditRefusal(r, "", APIRoot, why)
		return &statusError{http.StatusForbidden, "The API is open to programs where the console is open. " + why}
	}

	// A browser sends JSON to another site only if that site allows it, and the broker never does.
	if r.Method != http.MethodPost {
		return &statusError{http.StatusMethodNotAllowed, "Each call is a POST."}
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return &statusError{http.StatusUnsupportedMediaType, "Each call needs Content-Type: application/json."}
	}
	return nil
}

// auditRefusal records a request that a setting refuses, and no ACL.
func (a *router) auditRefusal(r *http.Request, who security.Principal, api, why string) {
	a.auth.Record(audit.Event{Time: time.Now(), Principal: string(who), ClientHost: ClientAddress(r).String(),
		Listener: "HTTP", API: api, Detail: why, Decision: audit.Denied,
		ErrorCode: kerr.ClusterAuthorizationFailed.Message})
}

// authenticate returns who has sent a request, if this broker lets a Kafka client in with the same
// credentials. No cookie counts.
func (a *router) authenticate(r *http.Request) (*admin.User, error) {
	c, err := a.credentialsOf(r)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(r.Context(), loginTimeout)
	defer cancel()
	select {
	case a.logins <- struct{}{}:
		defer func() { <-a.logins }()
	case <-ctx.Done():
		return nil, errBusy
	}

	switch err := a.logIn(ctx, c); {
	case errors.Is(err, kerr.SaslAuthenticationFailed) && c.Token != "":
		return nil, errInvalidToken
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return nil, &statusError{http.StatusUnauthorized, "The name or the password is wrong."}
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return nil, &statusError{http.StatusUnauthorized, "The API takes no passwords here. Send an OAuth token."}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrClientClosed): // it ends with ctx
		return nil, &statusError{http.StatusGatewayTimeout, "The broker has not checked the login in time."}
	case err != nil:
		return nil, &statusError{http.StatusBadGateway, "The cluster has answered: " + err.Error()}
	}
	if c.Token != "" {
		if c.User, err = a.auth.OAuth.UserOf(c.Token); err != nil {
			return nil, errInvalidToken
		}
	}
	return &admin.User{Name: c.User, Address: c.Address, API: r.URL.Path, Authorizer: a.auth.Authorizer,
		Record: a.auth.Record}, nil
}

// logIn connects to this broker as a Kafka client, so that the listener's limits and its audit of
// failed logins hold. Quotas know the client by the console's id.
func (a *router) logIn(ctx context.Context, c Credentials) error {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.WithContext(ctx), kgo.ClientID("varve-console"),
		kgo.DisableClientMetrics()}, a.auth.Client(c)...)...)
	if err != nil {
		return err
	}
	defer client.Close()

	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all
	_, err = request.RequestWith(ctx, client.SeedBrokers()[0])
	return err
}
