package registry

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/registry/catalog"
)

func createCommand() *cobra.Command {
	var file schemaFlags
	var version versionFlag
	var id int32
	cmd := &cobra.Command{
		Use:   "create SUBJECT --schema FILE",
		Short: "Register a schema as the next version of a subject, unless the subject has it",
		Example: `  varve registry schema create orders-value --schema order.avsc
  varve registry schema create orders-value --schema order.proto --references money.proto:money:1`,
		Args: cobra.ExactArgs(1),
	}
	file.add(cmd)
	require(cmd, "schema")
	version.add(cmd, "the version to give it, in the mode IMPORT")
	cmd.Flags().Int32Var(&id, "id", 0, "the id to give it, in the mode IMPORT")

	return withRegistry(cmd, func(ctx context.Context, r *run, args []string) error {
		request, err := file.read(cmd)
		if err != nil {
			return err
		}
		request.ID, request.Version = id, version.number
		e, err := r.registry.Register(ctx, args[0], request)
		if err == nil && e.Version == 0 {
			e, err = r.registry.Lookup(ctx, args[0], request, false)
		}
		if err != nil {
			return err
		}
		e.Subject, e.Type = args[0], request.Type // not every registry repeats them
		shown, table := show([]catalog.Entry{e}, false)
		return r.Print(cmd.OutOrStdout(), shown[0], table)
	})
}

// A Compatibility is what varve registry schema check-compatibility prints.
type Compatibility struct {
	Compatible bool     `json:"compatible"`
	Messages   []string `json:"messages"`
}

func checkCommand() *cobra.Command {
	var file schemaFlags
	var version versionFlag
	cmd := &cobra.Command{
		Use:     "check-compatibility SUBJECT --schema FILE",
		Short:   "Check whether a subject would accept a schema; fails if not",
		Example: `  varve registry schema check-compatibility orders-value --schema order.avsc`,
		Args:    cobra.ExactArgs(1),
	}
	file.add(cmd)
	require(cmd, "schema")
	version.add(cmd, "compare only with this version, or latest (default: as the compatibility level says)")

	return withRegistry(cmd, func(ctx context.Context, r *run, args []string) error {
		request, err := file.read(cmd)
		if err != nil {
			return err
		}
		result, err := r.registry.CheckCompatibility(ctx, args[0], version.number, request)
		if err != nil {
			return err
		}
		shown := Compatibility{result.IsCompatible, append([]string{}, result.Messages...)}
		if shown.Compatible {
			return r.PrintOrSay(cmd.OutOrStdout(), shown, "the schema is compatible\n")
		}
		text := textfmt.PrintableLines(strings.Join(result.Messages, "\n")) + "\n"
		return errors.Join(r.PrintOrSay(cmd.OutOrStdout(), shown, text),
			fmt.Errorf("the schema is not compatible with %s", args[0]))
	})
}

func deleteCommand() *cobra.Command {
	var version versionFlag
	cmd := &cobra.Command{
		Use:     "delete SUBJECT --schema-version VERSION",
		Short:   "Delete a version of a subject",
		Example: `  varve registry schema delete orders-value --schema-version 2`,
		Args:    cobra.ExactArgs(1),
	}
	version.add(cmd, "a number, or latest")
	require(cmd, "schema-version")
	return withDeletion(cmd, &version)
}
