package kafkaclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"varve/internal/auth/clienttls"
	"varve/internal/base/textinput"
	tags "varve/internal/protocol"
)

// DefaultAdminURL is the HTTP port of the broker at DefaultBrokers.
const DefaultAdminURL = "http://127.0.0.1:9644"

// Call sends request as JSON to a path of a broker's HTTP port, and reads the result into result.
// say gets each line of text as it comes. Call logs in as the client of the brokers does, and
// trusts the same authorities. Its error is one line for people.
func (c *Config) Call(ctx context.Context, path string, request any, say func(string), result any) error {
	base, err := c.adminBase()
	if err != nil {
		return withProfile(err, c.profile)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, base.JoinPath(path).String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	post.Header.Set("Content-Type", "application/json")
	if err := c.authorize(post); err != nil {
		return err
	}

	transport := &http.Transport{DisableKeepAlives: true, TLSHandshakeTimeout: answerTime,
		DialContext: (&net.Dialer{Timeout: dialTime}).DialContext}
	if base.Scheme == "https" {
		certificates, err := clienttls.New(c.set)
		if err != nil {
			return err
		}
		transport.TLSClientConfig = certificates.Client(base.Hostname())
	}

	answer, err := transport.RoundTrip(post) // follows no redirect, and takes no proxy
	if err != nil {
		return withProfile(fmt.Errorf("no broker answers at %s: %s", base, c.whyNoAdmin(err)), c.profile)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.Header.Get("Content-Type") != "application/x-ndjson" {
		return fmt.Errorf("%s answers %q and has no API: its broker is starting, is older, has "+
			"it switched off (varve.api.enable, varve.console.enable), or wants https. Check --admin-url, or give "+
			"--config FILE", base, answer.Status)
	}
	err = readAnswer(answer, say, result)
	if err == nil || answer.StatusCode != http.StatusUnauthorized {
		return err
	}
	if !c.UsesOAuth() {
		err = fmt.Errorf("%w Check -X user=NAME and VARVE_PASS, or the profile", err)
	}
	return withProfile(err, c.profile)
}

// authorize adds the password or the token to a request.
func (c *Config) authorize(request *http.Request) error {
	if name, password := c.Login(); name != "" {
		request.SetBasicAuth(name, password)
	}
	if login, ok := c.login.(*oauthLogin); ok {
		token, err := login.token(request.Context())
		if err != nil {
			return withProfile(err, c.profile)
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	return nil
}

// FindAdminURL returns the URL of a broker's HTTP port, if the login can go there safely. If none was given it asks
// the brokers, and Call uses their response from then on. It must not run concurrently with other methods.
func (c *Config) FindAdminURL(ctx context.Context) (string, error) {
	if c.adminURL == "" {
		client, err := c.Connect(ctx)
		if err != nil {
			return "", err
		}
		defer client.Close()
		found, err := tags.AskURL(ctx, client, tags.HTTPURL)
		if err := cmp.Or(err, checkFound(found, c.Brokers)); err != nil {
			return "", fmt.Errorf("finding the HTTP port: %w: give --admin-url", err)
		}
		c.adminURL = found
	}
	base, err := c.adminBase()
	if err != nil {
		return "", withProfile(err, c.profile)
	}
	return base.String(), nil
}

// checkFound refuses the loopback address of another machine, which here may belong to another cluster.
func checkFound(found string, brokers []string) error {
	isRemote := func(address string) bool { host, _, _ := net.SplitHostPort(address); return !isLoopback(host) }
	if at, err := url.Parse(found); err == nil && isLoopback(at.Hostname()) && slices.ContainsFunc(brokers, isRemote) {
		return fmt.Errorf("the broker serves it only on its own machine, at %s (varve.http.listen)", at)
	}
	return nil
}

// CAFile returns the absolute path of the truststore, if that is a PEM file.
func (c *Config) CAFile() string {
	path, _ := filepath.Abs(cmp.Or(c.set["ssl.truststore.location"], c.set["ssl.ca.location"])) // or the read fails
	text, err := textinput.ReadBytes(path)
	if err != nil || !bytes.Contains(text, []byte("-----BEGIN CERTIFICATE-----")) {
		return ""
	}
	return path
}

// adminBase returns the address of the HTTP port, if the password can go there safely.
func (c *Config) adminBase() (*url.URL, error) {
	address := c.adminURL
	if address == "" && !slices.Equal(c.Brokers, []string{DefaultBrokers}) {
		return nil, errors.New("this command needs the HTTP port of a broker: give --admin-url https://HOST:9644, " +
			"VARVE_ADMIN_URL or admin.url in the profile. With --config FILE it asks Postgres instead")
	}

	// The error quotes nothing, because the address may have a password.
	base, err := url.Parse(firstGiven(address, DefaultAdminURL))
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Hostname() == "" || base.User != nil {
		return nil, errors.New("--admin-url has to be http://HOST:PORT or https://HOST:PORT, without name and password")
	}
	if c.protocol.sasl && base.Scheme == "http" && !isLoopback(base.Hostname()) {
		return nil, fmt.Errorf("the login would go to %s in clear text: take https, which a broker speaks with "+
			"varve.http.security.protocol=SASL_SSL", base)
	}
	return base, nil
}

// isLoopback returns true if a host is this machine.
func isLoopback(host string) bool {
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && address.IsLoopback()
}

// whyNoAdmin says what keeps a client from the HTTP port, and what to do about it.
func (c *Config) whyNoAdmin(err error) string {
	var noName *net.DNSError
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens there. Start a broker, as with varve dev, or give --admin-url URL or --config FILE"
	case errors.As(err, &noName):
		return fmt.Sprintf("the name %s is not known. Check --admin-url", noName.Name)
	}
	return c.why(err)
}

// readAnswer reads the lines of an answer, up to the one with the result or the error.
func readAnswer(answer *http.Response, say func(string), result any) error {
	lines := json.NewDecoder(answer.Body)
	for {
		var line struct {
			Text   *string
			Error  *string
			Result json.RawMessage
		}
		if err := lines.Decode(&line); err != nil {
			return fmt.Errorf("the broker's answer has broken off (%w). A new topic is there whole, or not at all: "+
				"you may repeat the command", err)
		}

		switch {
		case line.Text != nil:
			say(*line.Text)
		case line.Error != nil:
			return errors.New(*line.Error)
		case line.Result != nil:
			return json.Unmarshal(line.Result, result)
		}
	}
}
