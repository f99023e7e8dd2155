package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"
)

const (
	benchUser     = "bench"
	benchPassword = "bench password"
)

// scramClient serves all connections. It computes the key of the password once for each salt.
var scramClient = sync.OnceValues(func() (*scram.Client, error) {
	return scram.SHA512.NewClient(benchUser, benchPassword, "")
})

// dialAndLogIn returns a connection on which logIn has succeeded.
func dialAndLogIn(addr string, logIn func(*client) error) (*client, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}

	// The buffer is small, because there may be thousands of these clients. They only log in and
	// produce, and so their answers are short.
	c := &client{conn: conn, in: bufio.NewReaderSize(conn, 4096)}
	if err := logIn(c); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// logInOnce connects, logs in by SCRAM, and leaves.
func logInOnce(addr string) error {
	c, err := dialAndLogIn(addr, (*client).logInBySCRAM)
	if err == nil {
		c.Close()
	}
	return err
}

// logInBySCRAM proves that the client has the password of benchUser.
func (c *client) logInBySCRAM() error {
	who, err := scramClient()
	if err != nil {
		return err
	}
	if err := c.chooseMechanism("SCRAM-SHA-512"); err != nil {
		return err
	}

	// The conversation's last step checks the broker's proof, and has nothing more to send.
	talk := who.NewConversation()
	for answer := ""; ; {
		message, err := talk.Step(answer)
		if err != nil || talk.Done() {
			return err
		}
		if answer, err = c.authenticate(message); err != nil {
			return err
		}
	}
}

// logInByToken shows a token (RFC 7628), for the first time on this connection or again (KIP-368).
func (c *client) logInByToken(token string) error {
	if err := c.chooseMechanism("OAUTHBEARER"); err != nil {
		return err
	}

	// A broker refuses a token with a text, and without an error code.
	answer, err := c.authenticate("n,,\x01auth=Bearer " + token + "\x01\x01")
	if err == nil && answer != "" {
		return errors.New("the token is refused: " + answer)
	}
	return err
}

func (c *client) chooseMechanism(mechanism string) error {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version = 1
	req.Mechanism = mechanism
	resp, err := c.call(req)
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.SASLHandshakeResponse).ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	return nil
}

// authenticate sends one message of the chosen mechanism, and returns the broker's.
func (c *client) authenticate(message string) (string, error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version = 1
	req.SASLAuthBytes = []byte(message)
	resp, err := c.call(req)
	if err != nil {
		return "", fmt.Errorf("login: %w", err)
	}

	said := resp.(*kmsg.SASLAuthenticateResponse)
	if err := kerr.ErrorForCode(said.ErrorCode); err != nil {
		return "", fmt.Errorf("login: %w", err)
	}
	return string(said.SASLAuthBytes), nil
}
