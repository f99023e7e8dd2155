package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/topic"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

// A seekToOptions is one run of varve group seek that needs no backup, and asks only the brokers.
type seekToOptions struct {
	connect.ClientFlags
	// common has the flags that --at-time-of takes, too.
	common *seekOptions

	to, toGroup string // one of them is given, or toFiles
	toFiles     []string
	topics      []string
	partitions  []int32
	allowNew    bool

	target   kafkaops.SeekTarget
	warnings []string // about the plan
}

// A ShownSeek is what varve group seek says of a partition.
type ShownSeek struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    *int64 `json:"prior_offset"` // nil: the group has none
	After     *int64 `json:"new_offset"`   // nil: it stays
	Remark    string `json:"remark,omitempty"`
}

func (s *seekToOptions) addFlags(cmd *cobra.Command) {
	s.AddFlags(cmd)
	s.AddConfigFlag(cmd)
	s.AddAdminURLFlag(cmd)
	flags := cmd.Flags()
	flags.StringVar(&s.to, "to", "", "start, end, an offset, +N or -N from the present offset, or a time")
	flags.StringVar(&s.toGroup, "to-group", "", "take the offsets of this group")
	flags.StringArrayVar(&s.toFiles, "to-file", nil,
		"take the offsets of a file with lines TOPIC,PARTITION,OFFSET; may be repeated")
	flags.StringSliceVar(&s.topics, "topics", nil, "only these topics")
	flags.Int32SliceVarP(&s.partitions, "partitions", "p", nil, "only these partitions; not with --at-time-of")
	flags.BoolVar(&s.allowNew, "allow-new-topics", false, "with --to: also topics in which the group has no offsets")
}

// run sets the offsets, or with --dry-run only shows them.
func (s *seekToOptions) run(cmd *cobra.Command) error {
	if err := s.readFlags(); err != nil {
		return err
	}
	return s.Ask(cmd, func(ctx context.Context, admin *kadm.Client) error {
		ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
		defer cancel()
		seeks, err := s.plan(ctx, admin)
		if err != nil {
			return errors.New(kafkaops.Reason(err))
		}
		if err := s.Print(cmd.OutOrStdout(), showSeeks(seeks), seekTable(seeks)); err != nil {
			return err
		}
		for _, line := range s.warnings {
			cmd.PrintErrln(textfmt.Printable(line))
		}

		if s.common.review.DryRun {
			s.common.say("nothing was changed")
			return nil
		}
		return s.common.execute(admin, seeks)
	})
}

// runAtTimeOf has the offsets of a backup set, with the connection and the format of these flags.
func (s *seekToOptions) runAtTimeOf(cmd *cobra.Command) error {
	if len(s.partitions) > 0 || s.allowNew {
		return errors.New("--at-time-of sets whole topics: leave out --partitions and --allow-new-topics")
	}
	if err := s.Check(); err != nil {
		return err
	}
	if s.Config != "" && s.AdminURL != "" {
		return errors.New("--config reads the backup from the bucket, --admin-url asks a broker: give one of them")
	}

	s.UsesAdmin = s.AdminURL != "" ||
		s.Config+environ.From(cmd.Context()).Get(configfile.EnvName("varve.bucket.url")) == ""
	if s.UsesAdmin {
		s.Brokers = cmp.Or(s.Brokers, s.Bootstrap)
	}
	if s.IsForPrograms() {
		s.common.show = func(seeks []kafkaops.Seek) error { return s.Print(cmd.OutOrStdout(), showSeeks(seeks)) }
	}
	return s.common.run(cmd.Context())
}

func (s *seekToOptions) readFlags() (err error) {
	if s.Config != "" || s.common.onto != "" {
		return errors.New("--config and --onto go with --at-time-of: name the cluster with --brokers or --profile")
	}
	s.Brokers, s.UsesAdmin = cmp.Or(s.Brokers, s.Bootstrap), false

	switch {
	case s.toGroup != "":
	case len(s.toFiles) > 0:
		if s.target.Offsets, err = readOffsetsFiles(s.toFiles); err != nil {
			return fmt.Errorf("--to-file: %w", err)
		}
	default:
		if s.target, err = kafkaops.ParseSeekTarget(s.to, time.Now()); err != nil {
			return fmt.Errorf("--to %s: %w", s.to, err)
		}
	}
	return nil
}

// plan returns a seek for each partition that the flags choose, by topic and partition.
func (s *seekToOptions) plan(ctx context.Context, admin *kadm.Client) ([]kafkaops.Seek, error) {
	now, err := s.common.currentOffsets(ctx, s.Client)
	if err == nil && s.toGroup != "" {
		var other *kafkaops.Group
		other, err = kafkaops.FindOffsets(ctx, admin, s.toGroup)
		s.target.Offsets = other.Committed
	}
	if err != nil {
		return nil, err
	}
	names, err := s.chooseTopics(now)
	if err != nil {
		return nil, err
	}
	topics, err := kafkaops.FindTopics(ctx, admin, names...)
	if err != nil {
		return nil, err
	}

	partitions, err := kafkaops.ChoosePartitions(topics, s.partitions)
	if err != nil {
		return nil, err
	}
	for name := range s.target.Offsets {
		if t, isChosen := topics[name.Topic]; isChosen && int(name.Partition) >= len(t.Partitions) {
			return nil, fmt.Errorf("topic %s has no partition %d", name.Topic, name.Partition)
		}
	}
	if s.target.Offsets != nil {
		partitions = slices.DeleteFunc(partitions, func(p kafkaops.PartitionInfo) bool {
			return s.target.Offsets.At(p.PartitionName) == kafkaops.Unknown
		})
	}
	if len(partitions) == 0 {
		return nil, fmt.Errorf("%q has no offsets in partitions %v", s.source(), s.partitions)
	}

	if s.target.Anchor == kafkaops.AtTime {
		s.common.say("each partition goes to its first record from %s on:", s.target.Time.UTC().Format(time.RFC3339))
	}
	seeks, err := planSeeks(ctx, s.Client, partitions, now, s.target)
	if err == nil {
		s.warnings = kafkaops.SeekWarnings(ctx, kafkaops.Direct(s.Client), s.Index(), partitions, s.target, seeks)
	}
	return seeks, err
}

// source names where the offsets of --to-group or --to-file come from.
func (s *seekToOptions) source() string { return s.toGroup + strings.Join(s.toFiles, ", ") }

// planSeeks plans the way from the offsets of now to a target. One partition that fails stops it.
func planSeeks(ctx context.Context, client *kgo.Client, partitions []kafkaops.PartitionInfo, now kafkaops.Offsets,
	target kafkaops.SeekTarget) ([]kafkaops.Seek, error) {
	leaders := kafkaops.Retrying(client)
	g := kafkaops.Group{Committed: now}
	logs := kafkaops.LogRanges(ctx, leaders, partitions, false)
	return kafkaops.PlanSeeks(ctx, leaders, g.Progress(partitions, logs), target)
}

// chooseTopics returns the topics in which offsets are set. now has the offsets of the group.
func (s *seekToOptions) chooseTopics(now kafkaops.Offsets) ([]string, error) {
	source := now
	whose := fmt.Sprintf("group %q", s.common.group)
	remedy := "check the names, or give --topics and --allow-new-topics"
	if s.target.Offsets != nil {
		source = s.target.Offsets
		whose = fmt.Sprintf("%q", s.source())
		remedy = "check the names"
	}
	known := map[string]bool{}
	for name := range source {
		known[name.Topic] = true
	}

	// A mistyped name would make a new group, and leave the one that was meant as it is.
	for _, name := range s.common.topics {
		if !known[name] && (!s.allowNew || s.target.Offsets != nil) {
			return nil, fmt.Errorf("%s has no offsets in topic %q: %s", whose, name, remedy)
		}
	}
	if len(s.common.topics) > 0 {
		return s.common.topics, nil
	}
	if len(known) == 0 {
		return nil, fmt.Errorf("%s has no offsets: %s", whose, remedy)
	}
	return slices.Sorted(maps.Keys(known)), nil
}

// showSeeks returns what JSON says of seeks.
func showSeeks(seeks []kafkaops.Seek) []ShownSeek {
	shown := []ShownSeek{}
	for _, k := range seeks {
		shown = append(shown, ShownSeek{k.Topic, k.Partition, kafkaops.OrNil(k.Committed), kafkaops.OrNil(k.To),
			k.Remark()})
	}
	return shown
}

func seekTable(seeks []kafkaops.Seek) *textfmt.Table {
	t := &textfmt.Table{Header: []string{"TOPIC", "PARTITION", "NOW", "NEW", "DIFFERENCE", "REMARK"}}
	for _, k := range showSeeks(seeks) {
		difference := ""
		if k.Before != nil && k.After != nil {
			difference = fmt.Sprint(*k.After - *k.Before)
		}
		t.Add(k.Topic, k.Partition, textfmt.OrDash(k.Before), textfmt.OrDash(k.After), difference, k.Remark)
	}
	return t
}

// groupSeekLong is the help of varve group seek.
const groupSeekLong = `Set the offsets of a consumer group, or the start offsets of a share group.

  --to start, --to end     where each partition begins or ends
  --to 4711                that offset
  --to -100, --to +100     so far before or after the group's offset
  --to -1h, --to TIME      the first record from then on. TIME is 2026-12-24, 2026-12-24T18:00:00Z, -7d, or since 1970
                           a number of 10, 13 or 19 digits. For an offset of that length, write offset:N
  --to-group, --to-file    the offsets of another group, or of a file
  --at-time-of MOMENT      the offsets that the group had then

The group must have no members: stop its consumers first. The offsets of before are saved in a file, and the command
says how to go back to them. With --dry-run, it only shows what it would change. A terminal asks first if the group
would skip records, or is a share group.

A share group gets every record from its new start offset on, also those that it had finished. To create one at a
position, give --share, --topics and --allow-new-topics.

With --at-time-of, the offsets come from the newest backup in the bucket that is not later than the moment. The bucket
has the offsets of each backup of the last week, which is one a minute by default, and then of one a day for 30 days.

These offsets follow a topic that was restored under another name. A fork, and a topic of restored records, have the
offsets of their original, too: name the original with --topic, and the new topic with --onto.

--at-time-of has a broker read the backup. With --config it reads the bucket itself, finds the brokers
in Postgres, and logs in to them as the broker of that file does, unless you give --brokers or --profile.`

func groupSeekCommand() *cobra.Command {
	var s seekOptions
	to := seekToOptions{common: &s}
	s.flags = &to.Flags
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
			s.out = to.Sentences(cmd)
			s.cmd = cmd
			s.cluster = &to.Flags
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
	flags.BoolVar(&s.share, "share", false, "if the group does not exist, create a share group")
	flags.StringVar(&s.save, "save", "", "file that gets the offsets of before (default GROUP-offsets-TIME.csv)")
	flags.StringVar(&to.Bootstrap, "bootstrap", "", "ask the brokers at HOST:PORT[,HOST:PORT...]")
	to.addFlags(cmd)
	s.review.AddFlags(cmd)
	topic.AllowOneValue(cmd, "to-group", "onto")

	cmd.MarkFlagsOneRequired("to", "to-group", "to-file", "at-time-of")
	cmd.MarkFlagsMutuallyExclusive("to", "to-group", "to-file", "at-time-of")
	cmd.MarkFlagsMutuallyExclusive("bootstrap", "brokers")
	return cmd
}

// currentOffsets returns the offsets of the group, and finds out its type.
func (s *seekOptions) currentOffsets(ctx context.Context, client *kgo.Client) (kafkaops.Offsets, error) {
	g, err := kafkaops.FindOffsets(ctx, kadm.NewClient(client), s.group)
	switch {
	case err != nil:
		return nil, err
	case g.IsShare:
		s.share = true
		s.say("a share group forgets acknowledgements and delivery counts in these partitions")
	case s.share && len(g.Committed) > 0:
		return nil, fmt.Errorf("--share: %q is a consumer group: choose another name, or delete it", s.group)
	case !s.share && len(g.Committed) == 0:
		// A consumer group would take the name that was prepared for a queue.
		configs, _ := kafkaops.GroupConfigs(ctx, client, s.group) // a seek needs no permission for them
		for _, c := range configs {
			if c.Source == kmsg.ConfigSourceGroupConfig && config.IsShareSetting(c.Name) {
				return nil, fmt.Errorf("%q has %s, a setting of share groups: give --share, or delete the setting",
					s.group, c.Name)
			}
		}
	}
	return g.Committed, nil
}
