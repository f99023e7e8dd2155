package main

import "github.com/spf13/cobra"

func groupCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "See how far consumer groups have read, and change them"}
	cmd.AddCommand(groupListCommand(), groupDescribeCommand(), groupDeleteCommand(), groupSeekCommand())
	return cmd
}

// groupSeekLong is the help of varve group seek.
const groupSeekLong = `Set the offsets of a consumer group.

  --to start, --to end     where each partition begins or ends
  --to 4711                that offset
  --to -100, --to +100     so far before or after the group's offset
  --to -1h, --to TIME      the first record from then on. TIME is 2026-12-24, 2026-12-24T18:00:00Z, or since 1970
                           a number of 10, 13 or 19 digits. For an offset of that length, write offset:N
  --to-group, --to-file    the offsets of another group, or of a file
  --at-time-of MOMENT      the offsets that the group had then

The group must have no members: stop its consumers first. The offsets of before are saved in a file, and the command
says how to go back to them. With --dry-run, it only shows what it would change.

With --at-time-of, the offsets come from the newest backup in the bucket that is not later than the moment. The bucket
has the offsets of each backup of the last week, which is one a minute by default, and then of one a day for 30 days.

These offsets follow a topic that was restored under another name. A fork, and a topic of restored records, have the
offsets of their original, too: name the original with --topic, and the new topic with --onto.

--at-time-of has the broker at --admin-url read the backup. With --config it reads the bucket itself, finds the brokers
in Postgres, and logs in to them as the broker of that file does, unless you give --brokers or --profile.`

func groupSeekCommand() *cobra.Command {
	var s seeking
	to := seekingTo{common: &s}
	cmd := &cobra.Command{
		Use:   "seek GROUP",
		Short: "Set the offsets of a group: to either end, an offset or a time, or back to those of a moment",
		Long:  groupSeekLong,
		Example: `  varve group seek billing --to -1h --dry-run
  varve group seek billing --to 4711 --topics payments -p 3
  varve group seek billing --at-time-of 2026-12-20T14:29:00Z --dry-run
  varve group seek billing --at-time-of 2026-12-20T14:29:00Z --topic payments --config /etc/varve/varve.yaml
  varve group seek billing --at-time-of 2026-12-20T14:29:00Z --topic payments --onto check --config varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.group = args[0]
			s.topics = append(s.topics, to.topics...)
			s.out = to.sentences(cmd)
			if cmd.Flags().Changed("at-time-of") {
				return to.runAtTimeOf(cmd)
			}
			return to.run(cmd)
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&s.moment, "at-time-of", "", "the moment, as in 2026-12-24T18:00:00Z")
	flags.StringArrayVar(&s.topics, "topic", nil, "only this topic, by the name that it had then; may be repeated")
	flags.StringVar(&s.onto, "onto", "", "set the offsets of --topic in this topic instead, such as a fork of it")
	flags.BoolVar(&s.dryRun, "dry-run", false, "only show what would change")
	flags.StringVar(&s.save, "save", "", "file that gets the offsets of before (default GROUP-offsets-TIME.csv)")
	flags.StringVar(&s.config, "config", "", "configuration file of a broker, .yaml or .properties")
	flags.StringVar(&s.bootstrap, "bootstrap", "", "ask the brokers at HOST:PORT[,HOST:PORT...]")
	s.addSettingsFlag(cmd)
	to.addFlags(cmd)

	cmd.MarkFlagsOneRequired("to", "to-group", "to-file", "at-time-of")
	cmd.MarkFlagsMutuallyExclusive("to", "to-group", "to-file", "at-time-of")
	cmd.MarkFlagsMutuallyExclusive("bootstrap", "brokers")
	return cmd
}
