// Package registry has varve registry.
package registry

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"varve/internal/cli/connect"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

// Command returns varve registry.
func Command() *cobra.Command {
	cmd := group("registry", "Manage the schema registry",
		group("schema", "Register, read and delete schemas", createCommand(), getCommand(), listCommand(),
			deleteCommand(), checkCommand(), referencesCommand()),
		group("subject", "List and delete subjects", subjectListCommand(), subjectDeleteCommand()),
		group("compatibility-level", "Show or set how schemas may change", levelGetCommand(), levelSetCommand()),
		group("mode", "Show or set which writes the registry accepts", modeGetCommand(), modeSetCommand(),
			modeResetCommand()),
		contextsCommand(), importCommand())
	cmd.Aliases = []string{"sr"}
	return cmd
}

func group(name, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short}
	cmd.AddCommand(commands...)
	return cmd
}

// A run is one execution of a command.
type run struct {
	connect.ClientFlags
	cmd      *cobra.Command
	registry *client.Client
}

// withRegistry gives cmd the flags of a connection, and has it call do. All its arguments are subjects or contexts.
func withRegistry(cmd *cobra.Command, do func(ctx context.Context, r *run, subjects []string) error) *cobra.Command {
	r := &run{cmd: cmd}
	r.AddFlags(cmd)
	r.AddRegistryFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := r.Check(); err != nil {
			return err
		}
		for _, name := range []string{"schema", "from"} {
			if f := cmd.Flags().Lookup(name); f != nil && f.Changed && f.Value.String() == "" {
				return errors.New("--" + name + " cannot be empty")
			}
		}
		for i, arg := range args {
			if arg == "" { // an unset shell variable must not mean the whole registry
				return errors.New("a subject cannot be empty")
			}
			if args[i], err = catalog.ParseScope(arg); err != nil {
				return err
			}
		}
		if r.registry, err = r.Registry(cmd.Context(), nil); err != nil {
			return err
		}
		defer r.registry.Close()
		return do(cmd.Context(), r, args)
	}
	return cmd
}

func require(cmd *cobra.Command, flag string) {
	_ = cmd.MarkFlagRequired(flag) // fails only for a flag that is not there
}

// offer has the shell complete a flag with values.
func offer[T ~string](cmd *cobra.Command, flag string, values ...T) {
	var names []string
	for _, value := range values {
		names = append(names, string(value))
	}
	// It fails only for a flag that is not there.
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
}
