package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/table"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/httpapi"
	"varve/internal/mirror"
	"varve/internal/table/publish"
)

const tableCheckInterval = time.Minute

func statusCommand() *cobra.Command {
	var o options
	var wait bool
	cmd := &cobra.Command{Use: "status [NAME]", Short: "Show lag, problems, and the time until the source deletes",
		Long: `Show what the brokers have reported in the last seconds. HEADROOM is the estimated time until the source
deletes what is not copied. The exit status is 1 if there is a problem.`,
		Args: cobra.MaximumNArgs(1), Example: "  varve mirror status prod --wait"}
	cmd.Flags().BoolVar(&wait, "wait", false,
		"show progress until the copy and its tables have caught up, or there is a problem")
	return o.bind(cmd, func(args []string) error {
		return o.place.Admin(cmd.Context(), func(a connect.Admin) error {
			var all []mirror.Status
			var problems int
			err := connect.Poll(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context) (string, bool, error) {
				var err error
				all, err = connect.Do(ctx, a, httpapi.Mirrors, admin.MirrorsRequest{Name: strings.Join(args, "")})
				for _, s := range all {
					problems += s.CountProblems()
				}
				if line := behind(all); wait && line != "" && problems == 0 {
					return line, false, nil
				}
				return "", true, err
			})
			if err != nil {
				return err
			} else if len(all) == 0 {
				return o.out.PrintOrSay(cmd.OutOrStdout(), all, "no mirrors: see varve mirror create --help\n")
			} else if problems > 0 {
				err = errors.New(textfmt.Count(problems, "problem"))
			} else if wait {
				err = awaitTables(cmd, a, all)
			}
			return errors.Join(o.out.Print(cmd.OutOrStdout(), all, tables(all)...), err)
		})
	})
}

// awaitTables returns when the tables of following topics have what these have now.
func awaitTables(cmd *cobra.Command, a connect.Admin, all []mirror.Status) error {
	follows := map[string]bool{}
	for _, s := range all {
		for _, t := range s.Topics {
			follows[t.Topic] = t.State == mirrorstate.Following
		}
	}

	tables, err := connect.Do(cmd.Context(), a, httpapi.ListTables, admin.TablesRequest{})
	if err != nil && strings.HasPrefix(err.Error(), admin.ErrNoTable.Error()) { // the cluster has no bucket
		return nil
	}
	if err != nil {
		return err
	}
	for _, t := range tables {
		if !follows[t.Topic] {
			continue
		}
		req := admin.TableRequest{Topic: t.Topic, Latest: t.Namespace == "latest"}
		if err := awaitTable(cmd, a, req); err != nil {
			return fmt.Errorf("the table of %s: %w", t.Topic, err)
		}
	}
	return nil
}

// awaitTable is table.Wait, but gives up if a job of the table fails and it makes no progress.
func awaitTable(cmd *cobra.Command, a connect.Admin, req admin.TableRequest) error {
	for pending := int64(-1); ; {
		ctx, cancel := context.WithTimeout(cmd.Context(), tableCheckInterval)
		info, err := table.Wait(ctx, a, req, cmd.ErrOrStderr())
		isStillWaiting := err != nil && ctx.Err() != nil && cmd.Context().Err() == nil
		cancel()
		if !isStillWaiting || info == nil {
			return err
		}

		now := *cmp.Or(info.Pending, &pending)
		failures := slices.DeleteFunc(info.Errors, func(e admin.TableError) bool { return e.Job == publish.ErrorJob })
		if now == pending && len(failures) > 0 {
			return fmt.Errorf("its job %s fails: see varve table describe %s", failures[0].Job, req.Topic)
		}
		pending, req.Until = now, info.Until
	}
}

// behind returns a line about a topic that has never caught up, or not in the last seconds.
func behind(all []mirror.Status) string {
	for _, s := range all {
		for _, t := range s.Topics {
			if t.State == mirrorstate.Following && !t.CaughtUp {
				return fmt.Sprintf("the lag of %s is %s", t.Topic, t.LagText())
			}
			if t.State == mirrorstate.FailingOver {
				return "a new copy of " + t.Topic + " begins"
			}
		}
	}
	return ""
}

func tables(all []mirror.Status) []*textfmt.Table {
	topics := &textfmt.Table{Header: []string{"MIRROR", "TOPIC", "STATE", "LAG", "BEHIND", "HEADROOM"}}
	notes := &textfmt.Table{Header: []string{"ABOUT", "NOTE"}}
	note := func(about, kind string, texts ...string) {
		for _, text := range texts {
			if text != "" {
				notes.Add(about, kind+text)
			}
		}
	}
	for _, s := range all {
		if s.State != string(mirrorstate.Following) || len(s.Topics) == 0 {
			note(s.Name, "the mirror is ", s.State)
		}
		note(s.Name, "problem: ", s.Problems...)
		note(s.Name, "", mirror.RegistryNote(s.SchemaContext))
		note(s.Name, "in use here, and no longer copied: group ", s.LocalGroups...)
		for _, t := range s.Topics {
			topics.Add(s.Name, t.Topic, t.State, t.LagText(), mirror.Seconds(t.LagSeconds),
				mirror.Seconds(t.HeadroomSeconds))
			note(t.Topic, "problem: ", t.Problem)
			for _, gap := range t.Gaps {
				note(t.Topic, "problem: ", gap+". To accept that: varve tier accept-loss "+t.Topic)
			}
			note(t.Topic, "", t.Notes...)
			note(t.Topic, "", t.Skipped...)
		}
	}
	if len(notes.Rows) == 0 {
		return []*textfmt.Table{topics}
	}
	return []*textfmt.Table{topics, notes}
}
