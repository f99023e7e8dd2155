package registry

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
)

func subjectListCommand() *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{Use: "list", Short: "List the subjects", Aliases: []string{"ls"}, Args: cobra.NoArgs}
	addDeleted(cmd, &deleted)
	prefixes := cmd.Flags().StringArray("prefix", nil,
		"only those that begin so; :.name: selects a context; may be repeated")

	return withRegistry(cmd, func(ctx context.Context, r *run, _ []string) error {
		if len(*prefixes) == 0 {
			return r.printNames(r.registry.Subjects(ctx, "", deleted))
		}

		all := []string{}
		for _, prefix := range *prefixes {
			subjects, err := r.registry.Subjects(ctx, prefix, deleted)
			if err != nil {
				return err
			}
			all = append(all, subjects...)
		}
		slices.Sort(all)
		return r.printNames(slices.Compact(all), nil)
	})
}

func subjectDeleteCommand() *cobra.Command {
	return withDeletion(&cobra.Command{Use: "delete SUBJECT...", Short: "Delete subjects with all their versions",
		Args: cobra.MinimumNArgs(1)}, &versionFlag{})
}

func contextsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "contexts", Short: "List the contexts, each of which has its own subjects and ids",
		Args: cobra.NoArgs}
	return withRegistry(cmd, func(ctx context.Context, r *run, _ []string) error {
		return r.printNames(r.registry.Contexts(ctx))
	})
}

func (r *run) printNames(names []string, err error) error {
	if err != nil {
		return err
	}
	t := &textfmt.Table{}
	for _, name := range names {
		t.Add(name)
	}
	return r.Print(r.cmd.OutOrStdout(), names, t)
}
