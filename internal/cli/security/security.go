// Package security has varve security and varve acl.
package security

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"varve/internal/base/logging"
	"varve/internal/base/textinput"
	"varve/internal/cli/connect"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/security"
)

// Command returns varve security.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "security", Short: "Say who may log in, do what, and use how much"}
	users := &cobra.Command{Use: "user", Short: "Create, delete, lock and list the users of a cluster"}
	users.AddCommand(createUserCommand(), deleteUserCommand(), listUsersCommand(), lockUserCommand(),
		unlockUserCommand(), listLocksCommand())
	cmd.AddCommand(users, securityACLCommand(), quotaCommand())
	return cmd
}

// openStore connects to Postgres itself and not to a broker, because the first user has to exist
// before brokers can log in to each other. With migrate it brings the schema up to date first, as a
// command has to that may run before the first broker.
func openStore(ctx context.Context, flags *connect.Flags, migrate bool) (*postgres.Store, error) {
	url, err := flags.MetadataURL(ctx)
	if err != nil {
		return nil, err
	}

	log := logging.NewStderr()
	if migrate {
		if _, err := postgres.Migrate(ctx, url, "up", log); err != nil {
			return nil, configfile.WrapMetadataError(err)
		}
	}
	store, err := postgres.Open(ctx, postgres.Config{URL: url, Logger: log, Application: "varve-security"})
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	return store, nil
}

// Credentials returns the changes that let a user log in with a password, by both mechanisms of
// SCRAM.
func Credentials(user, password string, iterations int32) ([]metadata.UserChange, error) {
	// The client chooses the mechanism, and each has a hash of its own. Only hashes are stored,
	// so both are made while the password is known.
	var changes []metadata.UserChange
	for _, mechanism := range []metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
		c, err := security.NewCredential(mechanism, password, iterations)
		if err != nil {
			return nil, err
		}
		changes = append(changes, metadata.UserChange{User: user, Mechanism: mechanism, Credential: &c})
	}
	return changes, nil
}

// NewPasswordEnv has the password of a user who is created. VARVE_PASS is that of whoever does it.
const NewPasswordEnv = "VARVE_NEW_PASS"

// readPassword reads the first line of a file. Without a file, it takes the environment, reads
// standard input, or asks a person.
func readPassword(cmd *cobra.Command, file string) (string, error) {
	if password := environ.From(cmd.Context()).Get(NewPasswordEnv); password != "" && file == "" {
		return password, nil
	}

	in := cmd.InOrStdin()
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", fmt.Errorf("--password-file: %w", err)
		}
		defer f.Close()
		in = f
	}

	// A person types the password, and the terminal does not show it.
	var line string
	var err error
	if console, ok := in.(*os.File); ok && term.IsTerminal(int(console.Fd())) {
		fmt.Fprint(cmd.ErrOrStderr(), "Password: ")
		var typed []byte
		typed, err = term.ReadPassword(int(console.Fd()))
		fmt.Fprintln(cmd.ErrOrStderr())
		line = string(typed)
	} else {
		line, err = bufio.NewReader(textinput.NewBounded(textinput.NewReader(in))).ReadString('\n')
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", &textinput.Error{File: file, Line: 1, Err: err}
	}

	password, err := textinput.Secret(file, []byte(line))
	if strings.Trim(strings.TrimSpace(password), `"'`) != password {
		fmt.Fprintln(cmd.ErrOrStderr(), "note: the password begins or ends with a space or quote, which is part of it")
	}
	return password, err
}
