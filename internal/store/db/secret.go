package db

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"varve/internal/base/textinput"
	"varve/internal/base/vfs"
)

// Parameters of the URL that say where the password is. internal/config adds them for
// varve.metadata.password.file and varve.metadata.password.command.
const (
	passwordFile    = "varve_password_file"
	passwordCommand = "varve_password_command"
)

// secretTimeout is how long the command for the password may take.
const secretTimeout = 10 * time.Second

// errSecret wraps what keeps a broker from proving its right to connect before it has asked
// Postgres.
var errSecret = errors.New("no password or certificate for Postgres")

// A secret says where the password is read for each connection; empty: the URL has it.
type secret struct {
	file    string
	command string // for sh
}

func (s secret) given() bool { return s.file != "" || s.command != "" }

// takeSecret takes a secret's place out of the parameters of a URL.
func takeSecret(parameters map[string]string) secret {
	s := secret{parameters[passwordFile], parameters[passwordCommand]}
	delete(parameters, passwordFile)
	delete(parameters, passwordCommand)
	return s
}

// read returns the password as it is now, without the end of its line. Errors contain nothing of
// it, nor of what the command says: that may be a part of it.
func (s secret) read(ctx context.Context) (string, error) {
	if s.file != "" {
		text, err := vfs.OS().ReadFile(s.file)
		if err != nil {
			return "", fmt.Errorf("%w: varve.metadata.password.file: %w", errSecret, err)
		}
		return filled(text, "varve.metadata.password.file is empty")
	}

	ctx, cancel := context.WithTimeout(ctx, secretTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", s.command)
	cmd.WaitDelay = time.Second // for what it has started
	text, err := cmd.Output()

	// A command that is killed for its time says nothing of the reason.
	if ctx.Err() != nil {
		return "", fmt.Errorf("%w: varve.metadata.password.command has not ended within %v", errSecret, secretTimeout)
	}
	if err != nil {
		return "", fmt.Errorf("%w: varve.metadata.password.command: %w; run it as the broker's user to see why",
			errSecret, err)
	}
	return filled(text, "varve.metadata.password.command has printed nothing")
}

func filled(text []byte, complaint string) (string, error) {
	// To Postgres a password is bytes, which may have several lines and any encoding.
	text, _ = io.ReadAll(textinput.NewReader(bytes.NewReader(text))) // memory does not fail
	password := strings.TrimRight(string(text), "\r\n")
	if password == "" {
		return "", fmt.Errorf("%w: %s", errSecret, complaint)
	}
	return password, nil
}
