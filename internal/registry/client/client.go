// Package client is the command line's client of a schema registry: Varve's, or another with Confluent's REST API.
//
// It sends requests with franz-go's sr, but has the values of package catalog: those of sr lack guids in requests,
// some modes, settings and rules, which an import must not lose.
package client

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/registry/catalog"
)

const (
	requestTimeout = time.Minute
	firstBackoff   = 100 * time.Millisecond
)

// A Client is safe for concurrent use. An error response of the registry becomes a *catalog.Error.
type Client struct {
	// Retries is how often a request is repeated, with exponential backoff, while the registry is busy.
	Retries int
	// Flag is what errors name as the way to set a login or certificates.
	Flag string

	url  string
	http *http.Client
	sr   *sr.Client
}

// New returns a client of the registry at address. transport encrypts and logs in. The caller closes the client.
func New(address string, transport http.RoundTripper) (*Client, error) {
	c := &Client{Flag: "-X", url: address, http: &http.Client{Transport: transport, Timeout: requestTimeout}}
	var err error
	c.sr, err = sr.NewClient(sr.URLs(address), sr.HTTPClient(c.http), sr.UserAgent("varve"))
	return c, err
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// call sends a request. query has names and values in turn; a value that is empty or false is left out.
func call[T any](ctx context.Context, c *Client, method, path string, body any, query ...any) (result T, err error) {
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		if value := query[i+1]; value != "" && value != any(false) {
			values.Set(fmt.Sprint(query[i]), fmt.Sprint(value))
		}
	}
	ctx = sr.WithParams(ctx, sr.RawParams(values))

	for attempt := 0; ; attempt++ {
		if err = c.sr.Do(ctx, method, path, body, &result); attempt == c.Retries || !isBusy(err) {
			return result, c.explain(err)
		}
		select {
		case <-ctx.Done():
			return result, ctx.Err()
		case <-time.After(firstBackoff << attempt):
		}
	}
}

func get[T any](ctx context.Context, c *Client, path string, query ...any) (T, error) {
	return call[T](ctx, c, http.MethodGet, path, nil, query...)
}

// send is call for a response whose body does not matter.
func (c *Client) send(ctx context.Context, method, path string, body any, query ...any) error {
	_, err := call[[]byte](ctx, c, method, path, body, query...)
	return err
}

func isBusy(err error) bool {
	e, ok := errors.AsType[*sr.ResponseError](err)
	return ok && (e.StatusCode == http.StatusTooManyRequests || e.StatusCode >= http.StatusBadGateway)
}

// explain returns an error with cause and remedy.
func (c *Client) explain(err error) error {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		code := cmp.Or(e.ErrorCode, e.StatusCode)
		switch {
		case e.StatusCode == http.StatusUnauthorized:
			return catalog.Errorf(code, "the registry at %s wants a valid login: check %s user=NAME and the password, "+
				"or the token", c.url, c.Flag)
		case e.ErrorCode == 0 || e.Message == "":
			return catalog.Errorf(code, "%s responds with %d %s: check that this is a schema registry, and whether "+
				"it wants https", e.URL, e.StatusCode, http.StatusText(e.StatusCode))
		}
		return &catalog.Error{Code: code, Message: e.Message}
	}
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%s does not respond with JSON: check that this is a schema registry", c.url)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("the certificate of %s is signed by an unknown authority: give %s tls.ca=FILE", c.url, c.Flag)
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("the registry at %s: %w", c.url, e.Err)
	}
	return err
}

// Status returns the HTTP status of an error response, or 0 for another error.
func Status(err error) int { return (&catalog.Error{Code: catalog.CodeOf(err)}).Status() }

// IsAbsent reports whether the registry lacks what was asked for, or the whole route.
func IsAbsent(err error) bool {
	status := Status(err)
	return status == http.StatusNotFound || status == http.StatusMethodNotAllowed || status == http.StatusNotImplemented
}

// segment returns a subject as the next part of a path. The empty scope has none.
func segment(subject string) string {
	switch subject {
	case "":
		return ""
	case ".", "..":
		return "/" + strings.Repeat("%2E", len(subject))
	}
	return "/" + url.PathEscape(subject)
}
