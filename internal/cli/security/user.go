package security

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/accessplan"
	"varve/internal/client/kafkaops"
	"varve/internal/store/postgres"
	"varve/security"
)

// userFlags are the flags of the commands about users.
type userFlags struct {
	connect.ClientFlags
	review   output.Review
	migrates bool // see openStore
}

func (p *userFlags) addFlags(cmd *cobra.Command) {
	p.AddFlags(cmd)
	p.AddDirectFlags(cmd)
}

// with calls do with the users. It asks the brokers, unless it is told where Postgres is.
func (p *userFlags) with(cmd *cobra.Command, do func(context.Context, kafkaops.UserStore) error) error {
	cluster, err := p.Resolve(cmd.Context())
	if err != nil {
		return err
	}
	direct, err := cluster.IsDirect(cmd.Context())
	if err != nil {
		return err
	}
	if !direct {
		return p.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
			return do(ctx, usersOfBrokers{kafkaops.Users{Admin: admin}})
		})
	}

	if err := p.Check(); err != nil {
		return err
	}
	store, err := openStore(cmd.Context(), &p.Flags, p.migrates && !p.review.DryRun)
	if err != nil {
		return err
	}
	defer store.Close()
	cluster.UsePostgres()
	return do(cmd.Context(), usersInPostgres{store})
}

// printDone says that something was done to a user.
func (p *userFlags) printDone(cmd *cobra.Command, verb, name string) error {
	t := &textfmt.Table{}
	t.Add(verb + " " + name)
	return p.Print(cmd.OutOrStdout(), []connect.Outcome{{Name: name, OK: true}}, t)
}

const createUserLong = `Create a user who logs in by SCRAM-SHA-256, SCRAM-SHA-512 or PLAIN, or change the password.

The password is the first line of --password-file, or ` + NewPasswordEnv + `, or the first line of standard input. On a
terminal it is asked for. Only salted hashes of it leave this machine.

The command asks the brokers. With --config, --url or VARVE_METADATA_URL it writes to Postgres instead, and no broker
has to run. That is how the first user is made.`

func createUserCommand() *cobra.Command {
	place := userFlags{migrates: true}
	var file string
	var iterations int32
	var beforeBroker bool
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a user, or give one another password",
		Long:  createUserLong,
		Example: `  varve security user create alice
  varve security user create broker --url postgres://varve@db/varve --password-file /run/secrets/broker`,
		Aliases: []string{"alter", "update"},
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := security.CheckIterations(iterations); err != nil {
				return fmt.Errorf("--iterations: %s: use %d to %d", err.Sentence, security.MinIterations,
					security.MaxIterations)
			}
			var password string
			if !place.review.DryRun { // whoever reviews a plan need not have the secret
				var err error
				if password, err = readPassword(cmd, file); err != nil {
					return err
				}
			}

			return place.with(cmd, func(ctx context.Context, users kafkaops.UserStore) error {
				known, listErr := users.List(ctx)
				existed := len(known[args[0]]) > 0
				p, err := accessplan.SetPassword(args[0], existed)
				if err != nil {
					return err
				}
				if listErr != nil && place.review.DryRun {
					return errors.New(kafkaops.Reason(listErr))
				}
				if listErr != nil { // whoever is denied Describe may still have Alter
					p = plan.Plan{}
					p.Remove("the password of user %q, if that exists", args[0])
				}
				if !beforeBroker || place.review.DryRun { // nobody attends a start script, even on a terminal
					if ok, err := place.review.Approve(cmd, &place, place.Format, p); !ok {
						return err
					}
				}

				err = users.SetPassword(ctx, args[0], password, iterations)
				if beforeBroker && waitsForBrokers(err) && existed {
					return place.printDone(cmd, "kept the password of", args[0])
				}
				switch {
				case err != nil:
					return errors.New(kafkaops.Reason(err))
				case listErr != nil:
					return place.printDone(cmd, "set the password of", args[0])
				case existed:
					return place.printDone(cmd, "replaced the password of", args[0])
				}
				return place.printDone(cmd, "created", args[0])
			})
		},
	}
	place.addFlags(cmd)
	place.review.AddFlags(cmd)
	cmd.Flags().StringVar(&file, "password-file", "", "file with the password; - is standard input")
	cmd.Flags().Int32Var(&iterations, "iterations", security.MinIterations, "how often the password is hashed")
	cmd.Flags().BoolVar(&beforeBroker, "before-broker", false,
		"for a start script: leave a user as it is while Postgres waits for brokers, as after a restore")
	return cmd
}

// waitsForBrokers returns true if Postgres has refused a change until brokers have reconciled the
// metadata.
func waitsForBrokers(err error) bool {
	refusal, isRefusal := errors.AsType[*postgres.UnavailableError](err)
	return isRefusal && refusal.Undecided()
}

func deleteUserCommand() *cobra.Command {
	var place userFlags
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete a user's password; open connections, tokens and ACLs stay",
		Example: `  varve security user delete alice`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return place.with(cmd, func(ctx context.Context, users kafkaops.UserStore) error {
				known, err := users.List(ctx)
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				mechanisms, exists := known[args[0]]
				p, err := accessplan.DeleteUser(args[0], exists)
				if err != nil {
					return err
				}
				if ok, err := place.review.Approve(cmd, &place, place.Format, p); !ok {
					return err
				}

				if err := users.Remove(ctx, args[0], mechanisms); err != nil {
					return errors.New(kafkaops.Reason(err))
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "note: only the password is deleted. ACLs and quotas remain. "+
					"So do open connections, delegation tokens and other ways to log in, unless the user is locked: "+
					"varve security user lock %s\n", textfmt.ShellWord(args[0]))
				return place.printDone(cmd, "deleted", args[0])
			})
		},
	}
	place.addFlags(cmd)
	place.review.AddFlags(cmd)
	return cmd
}

// A ListedUser is what varve security user list says of a user.
type ListedUser struct {
	Name       string   `json:"name"`
	Mechanisms []string `json:"mechanisms"`
}

// ListUsers returns all users, by name.
func ListUsers(ctx context.Context, users kafkaops.UserStore) ([]ListedUser, error) {
	known, err := users.List(ctx)
	all := []ListedUser{}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		user := ListedUser{Name: name}
		for _, mechanism := range slices.Sorted(slices.Values(known[name])) {
			user.Mechanisms = append(user.Mechanisms, mechanism.String())
		}
		all = append(all, user)
	}
	return all, err
}

func listUsersCommand() *cobra.Command {
	var place userFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the users",
		Aliases: []string{"ls"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return place.with(cmd, func(ctx context.Context, users kafkaops.UserStore) error {
				all, err := ListUsers(ctx, users)
				if err != nil {
					return errors.New(kafkaops.Reason(err))
				}

				// Text has nothing but the names, which a script can loop over.
				names := &textfmt.Table{}
				wide := &textfmt.Table{Header: []string{"USER", "MECHANISMS"}}
				for _, user := range all {
					names.Add(user.Name)
					wide.Add(user.Name, strings.Join(user.Mechanisms, ","))
				}
				if place.IsWide() {
					return place.Print(cmd.OutOrStdout(), all, wide)
				}
				return place.Print(cmd.OutOrStdout(), all, names)
			})
		},
	}
	place.addFlags(cmd)
	return cmd
}
