package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

const (
	// shownRemovals is how many removals are listed without --all.
	shownRemovals = 50
	// readRemovals is how many removed segments are read for that list. One entry of the ledger may
	// tell of many of them, and these get no lines of their own.
	readRemovals = 5000
)

// A tierReport is what JSON says of a topic's history.
type tierReport struct {
	Partitions []shownForecast `json:"partitions"`
	Removals   []shownRemoval  `json:"removals"`
	Erasures   []shownErasure  `json:"erasures"`
	// MoreRemovals says that Removals has only the newest ones.
	MoreRemovals bool `json:"more_removals"`
}

// A shownForecast says what the bucket has of a partition, and what goes next, there or on the
// disks. Each end is one past the last offset.
type shownForecast struct {
	Partition int    `json:"partition"`
	Segments  int    `json:"segments"` // in the bucket; 0: First and End say nothing
	First     int64  `json:"first_offset"`
	End       int64  `json:"end_offset"`
	NextFirst int64  `json:"next_first_offset"`
	NextEnd   int64  `json:"next_end_offset"`
	When      string `json:"when"` // empty: no record is known that could go
	Why       string `json:"why"`
	// DisksUnknown says why the forecast is of the bucket alone. It is empty if it is not.
	DisksUnknown string `json:"disks_unknown"`
}

type shownErasure struct {
	Asked   time.Time  `json:"asked"`
	By      string     `json:"by"`
	Ended   *time.Time `json:"ended"` // nil: not yet
	Receipt string     `json:"receipt"`
}

func tierExplainCommand() *cobra.Command {
	var out output
	var place taskPlace
	var all bool
	cmd := &cobra.Command{
		Use:   "explain TOPIC",
		Short: "Say what retention removes next of a topic, when and why, and what was removed lately",
		Long: `Say what retention removes next of a topic, when and why, and what was removed lately.

It counts what the bucket has, and what the leaders have on their disks. If a leader does not answer, the command says
so, and foresees only what the bucket has. With --config it logs in to the leaders as the broker of that file does.
Removals are kept for at least a week, with the user and the address of each client that has deleted records or the
topic. The command lists the newest 50 of them, unless you ask for --all.

What the topic does not set itself is as on the broker that answers, or as in --config: give the file of a broker.`,
		Example: `  varve tier explain payments
  varve tier explain payments --all
  varve tier explain payments --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := out.check(); err != nil {
				return err
			}
			return place.run(cmd, &explainTask{Topic: args[0], All: all}, out, tablesOf(cmd, out))
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "list every removal that is still known, not only the newest 50")
	place.addFlags(cmd)
	out.addFlag(cmd)
	return cmd
}

// An explainTask says what retention removes next of a topic, and prints its ledger.
type explainTask struct {
	Topic string `json:"topic"`
	All   bool   `json:"all,omitempty"` // a broker of an older version refuses the field
}

func (*explainTask) path() string { return "topics/explain" }

func (t *explainTask) do(ctx context.Context, at site) (any, error) {
	if err := requireOnTopic(at.rights, t.Topic, kmsg.ACLOperationDescribe); err != nil {
		return nil, err
	}
	report := &tierReport{Partitions: []shownForecast{}, Removals: []shownRemoval{}, Erasures: []shownErasure{}}
	if err := explainTier(ctx, at, t.Topic, t.All, report); err != nil {
		return nil, err
	}
	return report, listErasures(ctx, at.out, at.store, t.Topic, report)
}

// explainTier prints the forecast and the removals of a topic, and adds them to report.
func explainTier(ctx context.Context, at site, name string, all bool, report *tierReport) error {
	store := at.store
	im, err := store.Snapshot(ctx)
	if err != nil {
		return err
	}

	ledger, err := store.LedgerOf(ctx, name)
	if err != nil {
		return err
	}

	// The ledger still says who has deleted a topic.
	table := tabwriter.NewWriter(at.out, 0, 0, 2, ' ', 0)
	topic := im.ByName[name]
	if topic == nil && len(ledger) == 0 {
		return fmt.Errorf("there is no topic %q", name)
	}
	if topic == nil {
		fmt.Fprintf(table, "there is no topic %s now\n", name)
		report.addRemovals(table, linesOfLedger(ledger[0].TopicID, ledger, nil), all)
		return table.Flush()
	}

	// A forecast gives away the settings of retention.
	if at.rights.May(kmsg.ACLOperationDescribeConfigs, topicResource(name)) {
		if report.Partitions, err = foreseeAt(ctx, at, im, topic); err != nil {
			return err
		}
		printForecasts(table, report.Partitions)
	} else {
		fmt.Fprintln(table, "what goes next is left out: that needs the right DESCRIBE_CONFIGS on the topic")
	}

	limit := readRemovals
	if all {
		limit = math.MaxInt32
	}
	removals, err := store.Removals(ctx, topic.ID, limit)
	report.MoreRemovals = len(removals) == limit
	report.addRemovals(table, linesOfLedger(topic.ID, ledger, removals), all)
	return errors.Join(err, table.Flush())
}

// offsets names a range by its first and its last offset. end is one past the last one.
func offsets(base, end int64) string { return fmt.Sprintf("%d to %d", base, end-1) }

// foreseeAt returns a forecast for each partition of a topic.
func foreseeAt(ctx context.Context, at site, im *metadata.Image, topic *metadata.Topic) ([]shownForecast, error) {
	// Brokers decide about time by Postgres's clock, so the forecast takes that one, too.
	sessions, err := at.store.Sessions(ctx)
	if err != nil {
		return nil, err
	}

	// The cluster's defaults may have been changed while brokers run. Those go before the file.
	settings := at.cfg.WithDynamic(im.BrokerConfigs[metadata.NoBroker], nil).Topic(topic.Configs)
	ask, end := at.ask.orAsBroker(at.cfg, im)
	defer end()
	f := forecaster{store: at.store, ask: ask, topic: topic, settings: settings, now: sessions.Now}
	return f.foresee(ctx, topic.Partitions)
}

func printForecasts(table io.Writer, forecasts []shownForecast) {
	fmt.Fprintln(table, "PARTITION\tIN THE BUCKET\tGOES NEXT\tWHEN\tWHY")
	for _, f := range forecasts {
		inBucket := "nothing"
		if f.Segments > 0 {
			inBucket = fmt.Sprintf("%s in %d segments", offsets(f.First, f.End), f.Segments)
		}

		next := "nothing"
		switch {
		case f.When != "":
			next = offsets(f.NextFirst, f.NextEnd)
		case f.DisksUnknown != "":
			next = "not known"
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%s\n", f.Partition, inBucket, next, f.When, f.Why)
	}

	for _, sentence := range blindSpots(forecasts) {
		fmt.Fprintln(table, printable(sentence))
	}
}
