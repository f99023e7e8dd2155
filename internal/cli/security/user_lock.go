package security

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/client/accessplan"
	"varve/internal/client/kafkaops"
	"varve/security"
)

const lockUserLong = `Lock a user out of all brokers, whether it logs in by password, OAuth or certificate.

Brokers close its connections and refuse its logins, also to the console, the admin API and metrics. Delegation tokens
that it owns, has requested or may renew are deleted. That holds for super users, and without an authorizer. Password
and ACLs stay, and so do other users' tokens that it was allowed to read. Admin API calls that have begun are finished.

NAME is the principal as in ACLs, with or without User:. It cannot be your own, or that of the brokers. The command
needs Alter and AlterConfigs on the cluster, and fails unless every broker confirms the lock.`

func lockUserCommand() *cobra.Command {
	var place userFlags
	cmd := &cobra.Command{
		Use:   "lock NAME",
		Short: "Lock a user out: close its connections, delete its tokens, refuse its logins",
		Long:  lockUserLong,
		Example: `  varve security user lock alice
  varve security user lock 'CN=billing,O=Example'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.TrimPrefix(args[0], "User:")
			return place.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
				if ok, err := approveLock(cmd, &place, admin, name); !ok {
					return err
				}
				if err := kafkaops.SetLock(ctx, place.Client, string(security.User(name)), true); err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				if known, err := (kafkaops.Users{Admin: admin}).List(ctx); err == nil && known[name] == nil {
					fmt.Fprintf(cmd.ErrOrStderr(), "note: %q has no password in this cluster: unless it was deleted, "+
						"or logs in by OAuth, certificate or sasl.jaas.config, check the spelling\n", name)
				}
				return place.printDone(cmd, "locked", name)
			})
		},
	}
	place.AddFlags(cmd)
	place.review.AddFlags(cmd)
	return cmd
}

// approveLock reports whether to lock a user. A lock is urgent, so a script waits for no plan that nobody reads.
func approveLock(cmd *cobra.Command, place *userFlags, admin *kadm.Client, name string) (bool, error) {
	if !place.review.DryRun && !place.review.Asks(cmd) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), connect.RequestTimeout)
	defer cancel()

	if err := kafkaops.CheckLock(ctx, place.Client, string(security.User(name))); err != nil {
		return false, errors.New(kafkaops.Reason(err))
	}
	tokens, _ := admin.DescribeDelegationTokens(ctx) // most clusters have none; the plan then names no number
	return place.review.Approve(cmd, place, place.Format, accessplan.LockUser(name, tokens))
}

func unlockUserCommand() *cobra.Command {
	var place userFlags
	cmd := &cobra.Command{
		Use:     "unlock NAME",
		Short:   "Let a locked user log in again; its deleted tokens do not return",
		Example: `  varve security user unlock alice`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.TrimPrefix(args[0], "User:")
			principal := string(security.User(name))
			return place.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				done := "unlocked"
				locked, err := kafkaops.LockedPrincipals(ctx, place.Client)
				if err == nil && !slices.Contains(locked, principal) {
					done = "there was no lock on"
				}
				if err := kafkaops.SetLock(ctx, place.Client, principal, false); err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				return place.printDone(cmd, done, name)
			})
		},
	}
	place.AddFlags(cmd)
	return cmd
}

func listLocksCommand() *cobra.Command {
	var place userFlags
	cmd := &cobra.Command{
		Use:   "locks",
		Short: "List the users that are locked",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return place.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				locked, err := kafkaops.LockedPrincipals(ctx, place.Client)
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				t := &textfmt.Table{}
				for _, principal := range locked {
					t.Add(principal)
				}
				return place.Print(cmd.OutOrStdout(), locked, t)
			})
		},
	}
	place.AddFlags(cmd)
	return cmd
}
