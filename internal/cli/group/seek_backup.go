package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/backup"
	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/base/logging"
	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/httpapi"
)

// A seekOptions is one run of varve group seek.
type seekOptions struct {
	flags  *connect.Flags
	group  string
	moment string   // as the operator has written it
	topics []string // empty: all
	onto   string   // the topic that gets the offsets of the only one of topics; empty: that one itself
	share  bool     // it is a share group, or is to become one
	save   string   // path, empty: a name that tells group and time
	out    io.Writer

	cmd     *cobra.Command
	review  output.Review
	cluster output.Target // as the user has named it

	show func([]kafkaops.Seek) error // nil: printSeeks
}

func (s *seekOptions) run(ctx context.Context) error {
	if s.onto != "" && len(s.topics) != 1 {
		return errors.New("--onto takes the offsets of one topic: name that with --topic")
	}
	until, err := kafkaops.ParseTime(s.moment, time.Now())
	if err != nil {
		return fmt.Errorf("--at-time-of %w", err)
	}
	cluster, err := s.flags.Resolve(ctx)
	if err != nil {
		return err
	}
	cfg, backedUp, err := s.readBackup(ctx, cluster, admin.OffsetsRequest{Group: s.group, At: until})
	if err != nil {
		return err
	}
	then, err := s.choose(backedUp)
	if err != nil {
		return err
	}

	// The time limit begins only now, because a backup may take long to read.
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	client, err := s.connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer client.Close()
	adm := kadm.NewClient(client)

	if err := backedUp.CheckCluster(ctx, adm); err != nil {
		return fmt.Errorf("asking the brokers: %w", err)
	}
	seeks, err := s.plan(ctx, client, then)
	if err != nil {
		return fmt.Errorf("asking the brokers: %w", err)
	}
	if s.show == nil {
		s.show = func(seeks []kafkaops.Seek) error { return printSeeks(s.out, seeks) }
	}
	if err := s.show(seeks); err != nil {
		return err
	}

	// A partition without an offset to go to is printed, and stays as it is.
	seeks = slices.DeleteFunc(seeks, func(k kafkaops.Seek) bool { return k.To == kafkaops.Unknown })
	if s.review.DryRun || len(seeks) == 0 {
		s.say("nothing was changed")
		return nil
	}
	return s.execute(adm, seeks)
}

func (s *seekOptions) say(format string, args ...any) {
	_, _ = fmt.Fprintf(s.out, format+"\n", args...)
}

// isChosen returns true if the operator wants the offsets of a topic to be set back.
func (s *seekOptions) isChosen(topic string) bool {
	return len(s.topics) == 0 || slices.Contains(s.topics, topic)
}

// readBackup returns the offsets of then. cfg has the settings of --config, and is nil if a broker
// was asked.
func (s *seekOptions) readBackup(ctx context.Context, cluster *connect.Cluster,
	t admin.OffsetsRequest) (cfg *config.Broker, then *admin.GroupOffsetsAt, err error) {
	if s.flags.UsesAdmin {
		broker, err := cluster.AdminAPI(ctx)
		if err == nil {
			then, err = connect.Do(ctx, broker, httpapi.GroupOffsets, t)
		}
		return nil, then, err
	}

	set, err := cluster.Settings(ctx)
	if err == nil {
		err = cluster.VerifyBucket(ctx, set["varve.bucket.url"])
	}
	if err != nil {
		return nil, nil, err
	}
	if cfg, err = config.NewBroker(set); err != nil {
		return nil, nil, err
	}
	then, err = (&admin.Service{Config: cfg, Log: logging.NewStderr()}).GroupOffsets(ctx, admin.Superuser{}, t, nil)
	return cfg, then, err
}

// choose returns the offsets of a backup in the chosen topics.
func (s *seekOptions) choose(backedUp *admin.GroupOffsetsAt) ([]backup.GroupOffset, error) {
	then := backedUp.GroupOffsets()

	// A name may be mistyped, and what it names may be younger than the backup.
	at := textfmt.UTC(backedUp.TakenAt)
	if len(then) == 0 {
		return nil, fmt.Errorf("the backup of %s has no offsets of a group %q: check the name, or take a later moment",
			at, s.group)
	}
	for _, topic := range s.topics {
		if !slices.ContainsFunc(then, func(o backup.GroupOffset) bool { return o.Topic == topic }) {
			return nil, fmt.Errorf("the backup of %s has no offsets of group %q in a topic %q: check the name, or "+
				"take a later moment", at, s.group, topic)
		}
	}

	s.say("offsets of group %q as of %s:", s.group, at)
	return slices.DeleteFunc(then, func(o backup.GroupOffset) bool { return !s.isChosen(o.Topic) }), nil
}

// connect returns a client of the brokers. It logs in as the broker whose configuration is cfg,
// unless the operator has said otherwise.
func (s *seekOptions) connect(ctx context.Context, cfg *config.Broker) (*kgo.Client, error) {
	f := s.flags
	if cfg == nil || cfg.MetadataURL == "" && f.Config == "" || f.Brokers+f.Bootstrap+f.Profile != "" || len(f.X) > 0 {
		return f.Open(ctx)
	}
	if f.Settings != "" {
		return nil, errors.New("--command-config says how to log in at the listener of --bootstrap: give both")
	}
	client, seeds, err := connect.ClientAsBroker(ctx, cfg)
	s.flags = &connect.Flags{Brokers: seeds} // for undoCommand
	if cfg.InterBroker.Encrypted() || cfg.InterBroker.LogsIn() {
		s.flags.Settings = "client.properties"
	}
	return client, err
}

// plan compares the offsets of then with those of now, and with what the logs still have.
func (s *seekOptions) plan(ctx context.Context, client *kgo.Client,
	then []backup.GroupOffset) ([]kafkaops.Seek, error) {
	admin := kadm.NewClient(client)
	topics, err := listTopics(ctx, admin, then)
	if err != nil {
		return nil, err
	}
	then, others, err := s.aim(then, topics)
	if err != nil {
		return nil, err
	}

	now, err := s.currentOffsets(ctx, client)
	if err != nil {
		return nil, err
	}
	target := kafkaops.SeekTarget{Offsets: kafkaops.Offsets{}}
	for _, o := range then {
		target.Offsets[kafkaops.PartitionName{Topic: o.Topic, Partition: o.Partition}] = max(o.Offset, 0)
	}

	// A chosen partition that has only an offset of now is shown, and stays.
	aimed := topicIDs(then)
	partitions := slices.DeleteFunc(kafkaops.Partitions(topics), func(p kafkaops.PartitionInfo) bool {
		_, isAimed := aimed[p.Topic]
		isShown := isAimed || s.onto == "" && s.isChosen(p.Topic) && !others[p.Topic]
		return !isShown || max(now.At(p.PartitionName), target.Offsets.At(p.PartitionName)) == kafkaops.Unknown
	})
	return planSeeks(ctx, client, partitions, now, target)
}

// printSeeks prints the table of --at-time-of.
func printSeeks(out io.Writer, seeks []kafkaops.Seek) error {
	if len(seeks) == 0 {
		return nil
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "TOPIC\tPARTITION\tNOW\tTHEN\tDIFFERENCE")
	for _, k := range seeks {
		rest := "-"
		if k.Committed != kafkaops.Unknown && k.To != kafkaops.Unknown {
			rest = fmt.Sprint(k.To - k.Committed)
		}
		switch {
		case k.To == kafkaops.Unknown:
			rest += "\tstays: there is no offset of then"
		case k.To > k.Wanted:
			rest += fmt.Sprintf("\tgoes to %d, where the log begins now: the records before it are gone", k.To)
		case k.To < k.Wanted:
			rest += fmt.Sprintf("\tgoes to %d, where the log ends now: it has no later records", k.To)
		}
		_, _ = fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", k.Topic, k.Partition,
			textfmt.OrDash(kafkaops.OrNil(k.Committed)), textfmt.OrDash(kafkaops.OrNil(k.Wanted)), rest)
	}
	return table.Flush()
}

// listTopics returns all topics. It fails if a topic of then cannot be described: a list leaves out
// what the user may not see, and that would pass for deleted.
func listTopics(ctx context.Context, admin *kadm.Client, then []backup.GroupOffset) (kadm.TopicDetails, error) {
	named, err := admin.ListTopics(ctx, slices.Collect(maps.Keys(topicIDs(then)))...)
	if err != nil {
		return nil, err
	}
	for _, t := range named.Sorted() {
		if t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("topic %s: %w", t.Topic, t.Err)
		}
	}

	all, err := admin.ListTopicsWithInternal(ctx)
	maps.DeleteFunc(all, func(_ string, t kadm.TopicDetail) bool { return t.Err != nil })
	return all, err
}

// aim gives the offsets of then the names of the topics in which they are to be set, and says what
// it changes. It leaves out those that have no place any more.
//
// others are the names that belong to another topic by now. A topic that was made again has other
// records, among which the offsets of then mean nothing.
func (s *seekOptions) aim(then []backup.GroupOffset, topics kadm.TopicDetails) (aimed []backup.GroupOffset,
	others map[string]bool, err error) {
	if _, found := topics[s.onto]; s.onto != "" && !found {
		return nil, nil, fmt.Errorf("--onto: there is no topic %q", s.onto)
	}
	names := map[kadm.TopicID]string{}
	for _, t := range topics {
		names[t.ID] = t.Topic
	}

	ids := topicIDs(then)
	targets := map[string]string{}
	others = map[string]bool{}
	for _, was := range slices.Sorted(maps.Keys(ids)) {
		target := cmp.Or(s.onto, names[ids[was]])
		targets[was] = target
		others[was] = target != was

		_, taken := topics[was]
		switch {
		case s.onto != "":
			s.say("the offsets of topic %s go to topic %s", was, target)
		case target == "" && taken:
			s.say("topic %s is left out: it was deleted since, and made again with other records", was)
		case target == "":
			s.say("topic %s is left out: it was deleted since", was)
		case target != was:
			s.say("topic %s was restored as %s since: the offsets go there", was, target)
		}
	}

	for _, o := range then {
		o.Topic = targets[o.Topic]
		if o.Topic == "" {
			continue
		}
		if _, found := topics[o.Topic].Partitions[o.Partition]; !found {
			s.say("partition %d is left out: topic %s does not have it", o.Partition, o.Topic)
			continue
		}
		aimed = append(aimed, o)
	}
	return aimed, others, nil
}

// topicIDs returns the ids that topics had then, by name.
func topicIDs(then []backup.GroupOffset) map[string]kadm.TopicID {
	ids := map[string]kadm.TopicID{}
	for _, o := range then {
		ids[o.Topic] = kadm.TopicID(o.TopicID)
	}
	return ids
}

// execute sets the offsets if that is approved, and says how to go back to the present ones.
func (s *seekOptions) execute(admin *kadm.Client, seeks []kafkaops.Seek) error {
	g := &kafkaops.Group{Name: s.group, IsShare: s.share}
	if approved, err := s.review.Approve(s.cmd, s.cluster, output.Format{}, g.PlanOfSeeks(seeks)); !approved {
		return err
	}

	// The time limit begins anew, because a person may have taken long to answer.
	ctx, cancel := context.WithTimeout(s.cmd.Context(), connect.RequestTimeout)
	defer cancel()

	// The offsets of now are saved first: nothing else has them once they are overwritten.
	before, after := kafkaops.SeekOffsets(seeks)
	path, err := s.saveOffsets(before)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the present offsets cannot be saved: %w. --save FILE chooses "+
			"another file", err)
	}

	err = g.SetOffsets(ctx, admin, after)
	hasMembers := errors.Is(err, kafkaops.ErrGroupHasMembers)
	if hasMembers || errors.Is(err, kafkaops.ErrDeadLetters) {
		if path != "" {
			_ = os.Remove(path) // it is of no use
		}
		if !hasMembers {
			return fmt.Errorf("nothing was changed, because %w", err)
		}
		return fmt.Errorf("nothing was changed, because group %q has members: stop its consumers, and repeat the "+
			"command when they have left", s.group)
	}
	if err != nil {
		return fmt.Errorf("some offsets may be set, and others not: %w. %s", err, s.wayBack(path))
	}

	s.say("the offsets are set. %s", s.wayBack(path))
	return nil
}

// saveOffsets writes the present offsets to a new file, in the format that kafka-consumer-groups.sh
// reads, and returns its path. If the group has none, there is no file, and the path is empty.
func (s *seekOptions) saveOffsets(offsets kafkaops.Offsets) (path string, err error) {
	var lines strings.Builder
	for _, p := range slices.SortedFunc(maps.Keys(offsets), kafkaops.PartitionName.Compare) {
		fmt.Fprintf(&lines, "%s,%d,%d\n", p.Topic, p.Partition, offsets[p])
	}
	if lines.Len() == 0 {
		return "", nil
	}

	path = s.save
	if path == "" { // a group's name may have slashes, and whatever else
		path = url.QueryEscape(s.group) + "-offsets-" + time.Now().UTC().Format("20060102T150405Z") + ".csv"
	}

	// An earlier run may have saved what is still needed, so no file is overwritten.
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(lines.String())
	return path, errors.Join(err, file.Close())
}

// wayBack says how to bring back the offsets that saveOffsets has written to the file at path.
func (s *seekOptions) wayBack(path string) string {
	if path == "" {
		return "The group had none there before"
	}
	return "This command brings back those of before:\n  " + s.undoCommand(path)
}

// undoCommand returns the command that sets the offsets which the file at path has.
func (s *seekOptions) undoCommand(path string) string {
	group := textfmt.ShellWord(s.group)
	if strings.HasPrefix(group, "-") { // it would be taken for a flag
		group = "-- " + group
	}
	return fmt.Sprintf("varve group seek%s --to-file %s %s", s.flags.FlagsAgain(), textfmt.ShellWord(path), group)
}
