package catalog

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"varve/internal/httpapi"
	"varve/internal/table/credentials"
)

const (
	maxFormBytes  = 64 << 10
	tokenExchange = "urn:ietf:params:oauth:grant-type:token-exchange"
)

// A login is unverified. Its password counts before its token.
type login struct {
	user, password, token string
	// renewal refuses the tokens of an identity provider: ours can be renewed, and would outlive them.
	renewal bool
}

func loginOf(r *http.Request) login {
	user, password, _ := r.BasicAuth()
	return login{user: user, password: password, token: httpapi.BearerToken(r)}
}

// authenticate returns an *apiError if it refuses r.
func (c *catalog) authenticate(ctx context.Context, r *http.Request, l login) (req request, err error) {
	req.Request = r
	if err := c.Issuer.Key.Refresh(ctx); err != nil {
		return req, c.publicError(err)
	}
	req.user, err = c.Auth.AuthenticateBy(ctx, r, r.Pattern, func() (string, error) {
		id, err := c.verify(ctx, l)
		req.identity = id
		return id.User, err
	})
	if err != nil {
		return req, newError(httpapi.StatusOf(err), err.Error())
	}
	return req, nil
}

func (c *catalog) verify(ctx context.Context, l login) (none credentials.Identity, _ error) {
	sasl := c.Issuer.SASL
	switch {
	case sasl == nil:
		return none, nil
	case l.password != "" || l.token == "":
		id := c.Issuer.Identity(l.user)
		if err := c.Auth.CheckPassword(ctx, l.user, l.password); err != nil {
			return none, err
		}
		if id != c.Issuer.Identity(l.user) {
			return none, errors.New("the password has changed during the login")
		}
		return id, nil
	case credentials.IsToken(l.token) || sasl.OAuth == nil || l.renewal:
		return c.Issuer.VerifyToken(l.token)
	}
	verified, err := sasl.OAuth.Verify(l.token)
	if err != nil {
		return none, err
	}
	id := c.Issuer.Identity(strings.TrimPrefix(string(verified.Principal), "User:"))
	id.NotAfter = verified.Until
	return id, nil
}

// serveToken gives a token for a password, or for an earlier token, as Java clients ask. Errors are as in RFC 6749.
func (c *catalog) serveToken(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code, why string) {
		respond(w, status, object{"error": code, "error_description": why})
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	if r.ParseForm() != nil {
		refuse(http.StatusBadRequest, "invalid_request", "The body must be a URL-encoded form of at most 64 KiB.")
		return
	}

	l := loginOf(r)
	l.token, l.renewal = "", true
	if r.PostForm.Has("client_secret") {
		l.user, l.password = r.PostForm.Get("client_id"), r.PostForm.Get("client_secret")
	}
	switch r.PostForm.Get("grant_type") {
	case "client_credentials":
	case tokenExchange:
		l.token = r.PostForm.Get("subject_token")
	default:
		refuse(http.StatusBadRequest, "unsupported_grant_type", "Send grant_type=client_credentials in the body.")
		return
	}

	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	req, err := c.authenticate(ctx, r, l)
	if err != nil {
		refuse(c.publicError(err).Code, "invalid_client", err.Error())
		return
	}
	respond(w, http.StatusOK, object{"access_token": c.Issuer.Token(req.identity), "token_type": "bearer",
		"expires_in":        int(credentials.TokenTTL.Seconds()),
		"issued_token_type": "urn:ietf:params:oauth:token-type:access_token"})
}
