package table

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/cli/connect"
	"varve/internal/config/environ"
	"varve/internal/table/snippet"
)

func connectCommand() *cobra.Command {
	var brokers connect.Flags
	cmd := &cobra.Command{
		Use:   "connect " + strings.Join(snippet.Engines, "|"),
		Short: "Print what a query engine needs to read the tables",
		Long: `Print what a query engine needs to read the tables, as the catalog varve: SQL for DuckDB and ClickHouse,
spark-defaults.conf, Trino's varve.properties, or Python that defines catalog.

The engine logs in as this command's user. No secret is printed: the engine reads VARVE_PASS or VARVE_OAUTH_TOKEN,
and ClickHouse gets a placeholder. The brokers name the URL; behind a proxy or a port mapping, give --admin-url.`,
		Example: `  varve table connect duckdb > varve.sql
  varve table connect trino --admin-url https://varve.example.com > varve.properties`,
		Args:      cobra.ArbitraryArgs,
		ValidArgs: snippet.Engines,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return errors.New("name one engine, which then sees all tables: varve table " + cmd.Use)
			}
			ctx, engine := cmd.Context(), strings.ToLower(args[0])
			if _, err := snippet.For(engine, snippet.Target{}); err != nil {
				return err // before any broker is asked
			}
			cluster, err := brokers.Resolve(ctx)
			if err != nil {
				return err
			}
			cfg, err := brokers.Read(ctx)
			if err != nil {
				return err
			}
			target := snippet.Target{OAuth: cfg.UsesOAuth()}
			target.User, _ = cfg.Login()
			if target.URL, err = cluster.AdminURL(ctx); err != nil {
				return err
			}
			if strings.HasPrefix(target.URL, "https:") {
				target.CA = cfg.CAFile()
			}
			text, err := snippet.For(engine, target)
			if err != nil {
				return err
			}
			for _, name := range []string{"VARVE_PASS", "VARVE_OAUTH_TOKEN"} {
				if strings.Contains(text, name) && environ.From(ctx).Get(name) == "" {
					cmd.PrintErrf("set %s in the engine's environment\n", name)
				}
			}
			if target.CA != "" && engine != "duckdb" {
				cmd.PrintErrf("the engine must trust %s: see docs/tables.md\n", target.CA)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), text)
			return err
		},
	}
	brokers.AddFlags(cmd)
	brokers.AddAdminURLFlag(cmd)
	return cmd
}
