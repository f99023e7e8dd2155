package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/cli/output"
	"varve/internal/cli/topic"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

// A ShownSchema is what the commands print of a version.
type ShownSchema struct {
	Subject    string             `json:"subject"`
	Version    int32              `json:"version"`
	ID         int32              `json:"id"`
	GUID       string             `json:"guid,omitempty"`
	Type       schema.Type        `json:"type"`
	Deleted    bool               `json:"deleted"`
	References []schema.Reference `json:"references,omitempty"`
	Schema     string             `json:"schema"`
}

func show(entries []catalog.Entry, withDeleted bool) ([]ShownSchema, *textfmt.Table) {
	t := &textfmt.Table{Header: []string{"SUBJECT", "VERSION", "ID", "TYPE", "DELETED", "GUID"}, Wide: []string{"GUID"}}
	if !withDeleted {
		t.Wide = append(t.Wide, "DELETED")
	}
	shown := []ShownSchema{}
	for _, e := range entries {
		shown = append(shown, ShownSchema{e.Subject, e.Version, e.ID, e.GUID, e.Type, e.Deleted, e.References, e.Text})
		t.Add(e.Subject, e.Version, e.ID, e.Type, e.Deleted, e.GUID)
	}
	return shown, t
}

func (r *run) printSchemas(entries []catalog.Entry, withDeleted bool) error {
	shown, table := show(entries, withDeleted)
	return r.Print(r.cmd.OutOrStdout(), shown, table)
}

type getOptions struct {
	file               schemaFlags
	version            versionFlag
	id                 int32
	deleted, printText bool
}

func getCommand() *cobra.Command {
	var o getOptions
	cmd := &cobra.Command{
		Use:   "get [SUBJECT]",
		Short: "Find a schema by its version, its id or its text",
		Example: `  varve registry schema get orders-value --print-schema
  varve registry schema get --id 7
  varve registry schema get orders-value --schema order.avsc`,
		Args: cobra.MaximumNArgs(1),
	}
	o.file.add(cmd)
	o.version.add(cmd, "a number, or latest (the default)")
	addDeleted(cmd, &o.deleted)
	cmd.Flags().Int32Var(&o.id, "id", 0, "find the versions with this id; SUBJECT may then be a context, as :.name:")
	topic.AllowOneValue(cmd, "id")
	cmd.Flags().BoolVar(&o.printText, "print-schema", false, "print the schema's text instead of a table")
	cmd.MarkFlagsMutuallyExclusive("schema", "schema-version", "id")

	return withRegistry(cmd, func(ctx context.Context, r *run, args []string) error {
		entries, err := o.find(ctx, r, strings.Join(args, ""))
		switch {
		case err != nil:
			return err
		case len(entries) == 0:
			return fmt.Errorf("no version has the id %d: try --deleted, or another subject", o.id)
		case !o.printText || r.IsForPrograms():
			return r.printSchemas(entries, o.deleted)
		}
		text := entries[0].Text
		if indented := new(bytes.Buffer); json.Indent(indented, []byte(text), "", "  ") == nil {
			text = indented.String()
		}
		if output.IsTerminal(cmd.OutOrStdout()) { // a file must get the same schema
			text = textfmt.PrintableLines(text)
		}
		_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.TrimRight(text, "\n"))
		return err
	})
}

func (o *getOptions) find(ctx context.Context, r *run, subject string) ([]catalog.Entry, error) {
	switch {
	case r.cmd.Flags().Changed("id"):
		entries, err := r.registry.EntriesByID(ctx, o.id, subject, o.deleted)
		isOther := func(e catalog.Entry) bool { return catalog.IsSubject(subject) && e.Subject != subject }
		return slices.DeleteFunc(entries, isOther), err
	case subject == "":
		return nil, errors.New("give a subject, or --id")
	case o.file.path == "":
		e, err := r.registry.Version(ctx, subject, cmp.Or(o.version.number, catalog.Latest), o.deleted)
		return []catalog.Entry{e}, err
	}
	request, err := o.file.read(r.cmd)
	if err != nil {
		return nil, err
	}
	e, err := r.registry.Lookup(ctx, subject, request, o.deleted)
	return []catalog.Entry{e}, err
}

func listCommand() *cobra.Command {
	var deleted bool
	cmd := &cobra.Command{Use: "list [SUBJECT...]", Short: "List the versions of some or all subjects",
		Aliases: []string{"ls"}}
	addDeleted(cmd, &deleted)

	return withRegistry(cmd, func(ctx context.Context, r *run, subjects []string) (err error) {
		if len(subjects) == 0 {
			if subjects, err = r.registry.Subjects(ctx, "", deleted); err != nil {
				return err
			}
		}
		shown := output.NewProgress(cmd.ErrOrStderr(), output.IsTerminal(cmd.ErrOrStderr()), int64(len(subjects)),
			"subjects")
		var all []catalog.Entry
		for _, subject := range subjects {
			entries, err := r.registry.Entries(ctx, subject, deleted)
			if err != nil {
				shown.Clear()
				return err
			}
			all = append(all, entries...)
			shown.Add(1)
		}
		shown.Clear()
		return r.printSchemas(all, deleted)
	})
}

func referencesCommand() *cobra.Command {
	var deleted bool
	version := versionFlag{catalog.Latest}
	cmd := &cobra.Command{Use: "references SUBJECT", Short: "List the schemas that refer to a version of a subject",
		Args: cobra.ExactArgs(1)}
	version.add(cmd, "a number, or latest")
	addDeleted(cmd, &deleted)

	return withRegistry(cmd, func(ctx context.Context, r *run, args []string) error {
		ids, err := r.registry.ReferencedBy(ctx, args[0], version.number)
		if err != nil {
			return err
		}
		var all []catalog.Entry
		for _, id := range ids {
			entries, err := r.registry.EntriesByID(ctx, id, catalog.Qualify(catalog.ContextOf(args[0]), ""), deleted)
			if err != nil {
				return err
			}
			all = append(all, entries...)
		}
		return r.printSchemas(all, deleted)
	})
}
