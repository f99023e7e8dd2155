package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

var errInvalidToken = &statusError{http.StatusUnauthorized, "The token is invalid. The broker's log has the reason."}

var errBusy = &statusError{http.StatusServiceUnavailable, "This broker is busy. Try again in a moment."}

// A login has a name and password, or an OAuth token.
type login struct {
	Credentials
	token string
}

// credentialsOf returns the unverified credentials of a request: by HTTP Basic, or a bearer token.
func (a *router) credentialsOf(r *http.Request) (login, error) {
	c := login{Credentials: Credentials{Address: ClientAddress(r)}}
	if !a.auth.Gate.Login {
		return c, nil
	}

	if c.token = BearerToken(r); c.token != "" {
		if a.auth.OAuth == nil {
			return c, &statusError{http.StatusUnauthorized, "The API takes no tokens here. Log in with name and " +
				"password, or enable OAUTHBEARER on its listener (varve.console.listener)."}
		}
		return c, nil
	}

	// PLAIN separates name and password by a control character, so no name may have one.
	c.User, c.Password, _ = r.BasicAuth()
	if c.User == "" || c.Password == "" || strings.ContainsFunc(c.User, unicode.IsControl) {
		return c, &statusError{http.StatusUnauthorized, "Log in with name and password of a user of the cluster."}
	}
	return c, nil
}

// BearerToken returns "" if r has none.
func BearerToken(r *http.Request) string {
	if words := strings.Fields(r.Header.Get("Authorization")); len(words) == 2 &&
		strings.EqualFold(words[0], "Bearer") {
		return words[1]
	}
	return ""
}

// clientOptions returns those of a Kafka client that logs in with c.
func (a *router) clientOptions(c login) []kgo.Opt {
	options := a.auth.Client(c.Credentials)
	if c.token == "" {
		return options
	}
	// A client uses the first of its mechanisms that the listener has.
	return slices.Insert(options, 0, kgo.SASL(oauth.Auth{Token: c.token}.AsMechanism()))
}
