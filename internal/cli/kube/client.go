// Package kube is what the Helm chart runs inside Kubernetes: it reads a node's zone, and prepares
// a StatefulSet of brokers for an upgrade.
package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"varve/internal/auth/keyfile"
)

const requestTimeout = 30 * time.Second

var (
	errNotFound = errors.New("not found")
	errConflict = errors.New("conflict")
)

// A Client sends requests to an API server. It is safe for concurrent use.
type Client struct {
	address, tokenFile string
	http               *http.Client
}

// NewClient returns a client of the server at HOST:PORT. The directory credentials has the files
// token and ca.crt of a service account.
func NewClient(address, credentials string) (*Client, error) {
	path := filepath.Join(credentials, "ca.crt")
	authority, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots, err := keyfile.Pool(path, authority, "")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	return &Client{address, filepath.Join(credentials, "token"),
		&http.Client{Timeout: requestTimeout, Transport: transport}}, nil
}

// NodeLabel returns the value of a node's label, which is empty if the node lacks it.
func (c *Client) NodeLabel(ctx context.Context, node, label string) (string, error) {
	var n struct{ Metadata objectMeta }
	err := c.get(ctx, "/api/v1/nodes/"+url.PathEscape(node), &n)
	return n.Metadata.Labels[label], err
}

func (c *Client) get(ctx context.Context, path string, result any) error {
	return c.do(ctx, http.MethodGet, path, "", nil, result)
}

func (c *Client) create(ctx context.Context, path string, body object) error {
	return c.do(ctx, http.MethodPost, path, "application/json", body, new(object))
}

func (c *Client) patch(ctx context.Context, path string, body object) error {
	return c.do(ctx, http.MethodPatch, path, "application/merge-patch+json", body, new(object))
}

func (c *Client) do(ctx context.Context, method, path, contentType string, body object, result any) error {
	token, err := os.ReadFile(c.tokenFile) // the kubelet renews it during a long drain
	if err != nil {
		return err
	}
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+c.address+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", contentType)
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()

	switch {
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", path, errNotFound)
	case resp.StatusCode == http.StatusConflict:
		return fmt.Errorf("%s: %w", path, errConflict)
	case resp.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message string }
		_ = json.NewDecoder(resp.Body).Decode(&status) // a proxy's response has no message
		return fmt.Errorf("the API server responds %s: %s", resp.Status, status.Message)
	}
	return json.NewDecoder(resp.Body).Decode(result)
}
