package main

import "github.com/spf13/cobra"

func groupCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "See how far consumer groups have read, and change them"}
	cmd.AddCommand(groupListCommand(), groupDescribeCommand(), groupDeleteCommand(), groupSeekCommand())
	return cmd
}

// groupSeekLong is the help of varve group seek.
const groupSeekLong = `Set a consumer group back to the offsets that it had at an earlier moment.

The offsets come from the newest backup in the bucket that is not later than the moment. Backups are kept for 30 days:
all of the last hour, one an hour of the last day, then one a day.

The group must have no members: stop its consumers first. The offsets of before are saved in a file, and the command
says how to go back to them. With --dry-run, it only shows what it would change.

The command finds the brokers in Postgres, and logs in to them as the broker of --config does. With --bootstrap and
--command-config it logs in as somebody else.`

func groupSeekCommand() *cobra.Command {
	var s seeking
	cmd := &cobra.Command{
		Use:   "seek GROUP",
		Short: "Set a consumer group back to the offsets that it had at an earlier moment",
		Long:  groupSeekLong,
		Example: `  varve group seek billing --at-time-of 2026-12-20T14:29:00Z --dry-run --config /etc/varve/varve.yaml
  varve group seek billing --at-time-of 2026-12-20T14:29:00Z --topic payments --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.group = args[0]
			s.out = cmd.OutOrStdout()
			return s.run(cmd.Context())
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&s.moment, "at-time-of", "", "the moment, as in 2026-12-24T18:00:00Z")
	flags.StringArrayVar(&s.topics, "topic", nil, "only this topic; may be repeated")
	flags.BoolVar(&s.dryRun, "dry-run", false, "only show what would change")
	flags.StringVar(&s.save, "save", "", "file that gets the offsets of before (default GROUP-offsets-TIME.csv)")
	flags.StringVar(&s.config, "config", "", "configuration file of a broker, .yaml or .properties")
	flags.StringVar(&s.bootstrap, "bootstrap", "", "ask the brokers at HOST:PORT[,HOST:PORT...]")
	s.addSettingsFlag(cmd)
	_ = cmd.MarkFlagRequired("at-time-of") // fails only for a flag that is not there
	return cmd
}
