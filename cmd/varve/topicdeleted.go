package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"varve/metadata/postgres"
)

// standardPrice is the list price of S3 Standard, in US dollars for a GiB and a month.
const standardPrice = 0.023

// A price is what a store takes for a GiB and a month, in any currency.
type price float64

// monthly returns what it costs to keep bytes for a month.
func (p price) monthly(bytes int64) float64 { return float64(p) * float64(bytes) / (1 << 30) }

// check returns an error if no store could take this price.
func (p price) check() error {
	if p < 0 || math.IsNaN(float64(p)) || p > math.MaxFloat32 {
		return fmt.Errorf("--price %v is no price: give what a GiB costs for a month, such as %v", p, standardPrice)
	}
	return nil
}

func topicDeletedCommand() *cobra.Command {
	var place taskPlace
	var out output
	var perGiB float64
	cmd := &cobra.Command{
		Use:   "deleted",
		Short: "List the deleted topics and removed records that can be restored, their size and its price",
		Example: `  varve topic deleted
  varve topic deleted --price 0.0125 --config /etc/varve/varve.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := price(perGiB).check(); err != nil {
				return err
			}
			if err := out.check(); err != nil {
				return err
			}
			return place.run(cmd, &deletedTask{Price: price(perGiB)}, out, tablesOf(cmd, out))
		},
	}
	place.addFlags(cmd)
	out.addFlag(cmd)
	cmd.Flags().Float64Var(&perGiB, "price", standardPrice,
		"what the store takes for a GiB and a month; the default is the list price of S3 Standard in US dollars")
	return cmd
}

// A deletedTask lists what the bucket and the leaders keep for a restore, and what the bucket's
// part costs. It leaves out the topics that the caller may not describe.
type deletedTask struct {
	Price price `json:"price"`
}

func (*deletedTask) path() string { return "topics/deleted" }

func (t *deletedTask) do(ctx context.Context, at site) (any, error) {
	p := t.Price
	if err := p.check(); err != nil {
		return nil, err
	}
	im, err := at.store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := at.store.KeptTopics(ctx)
	if err != nil {
		return nil, err
	}

	deletions, err := at.store.TopicDeletions(ctx)
	if err != nil {
		return nil, err
	}
	removed, err := at.store.RemovedTotals(ctx, undeleteTime(at.cfg, im))
	if err != nil {
		return nil, err
	}
	withheld, err := withheldTotals(ctx, at, im)
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(topics, func(k postgres.KeptTopic) bool { return !maySee(at.rights, k.Name) })
	removed = slices.DeleteFunc(removed, func(r postgres.RemovedTotal) bool { return !maySee(at.rights, r.Topic) })

	table := tabwriter.NewWriter(at.out, 0, 0, 2, ' ', 0)
	printDeleted(table, topics, deletions, p)
	printRemovedTotals(table, removed, p)
	if ofTopics, ofRecords := restorableBytes(topics, removed); ofTopics+ofRecords > 0 {
		bytes := ofTopics + ofRecords
		fmt.Fprintf(table, "\nthe bucket keeps %.1f MB for this: %.2f a month, at %v for a GiB (--price)\n",
			float64(bytes)/1e6, p.monthly(bytes), p)
	}
	printWithheld(table, withheld)
	return append(showRestorable(topics, deletions, removed, p), showWithheld(withheld)...), table.Flush()
}

// A shownRestorable is what JSON says of a deleted topic, or of the removed records of a topic.
type shownRestorable struct {
	Kind  string    `json:"kind"` // topic, records, or disks for records that only these have
	Topic string    `json:"topic"`
	Until time.Time `json:"until"`
	Bytes int64     `json:"bytes"`
	Price float64   `json:"price_a_month"`

	// Only a topic has these.
	Deleted time.Time `json:"deleted,omitzero"`
	By      string    `json:"by,omitempty"`
}

// showRestorable returns what JSON says. The newest one of deletions comes first.
func showRestorable(topics []postgres.KeptTopic, deletions []postgres.LedgerEntry, removed []postgres.RemovedTotal,
	p price) []shownRestorable {
	shown := []shownRestorable{}
	for _, t := range topics {
		one := shownRestorable{Kind: "topic", Topic: t.Name, Until: t.EndsAt.UTC(), Bytes: t.Bytes,
			Price: p.monthly(t.Bytes), Deleted: t.DeletedAt.UTC()}
		if i := slices.IndexFunc(deletions, func(e postgres.LedgerEntry) bool { return e.TopicID == t.ID }); i >= 0 {
			one.By = deletions[i].Who
		}
		shown = append(shown, one)
	}
	for _, t := range removed {
		shown = append(shown, shownRestorable{Kind: "records", Topic: t.Topic, Until: t.EndsAt.UTC(), Bytes: t.Bytes,
			Price: p.monthly(t.Bytes)})
	}
	return shown
}

// restorableBytes sums what the bucket keeps of deleted topics, and of removed records.
func restorableBytes(topics []postgres.KeptTopic, removed []postgres.RemovedTotal) (ofTopics, ofRecords int64) {
	for _, t := range topics {
		ofTopics += t.Bytes
	}
	for _, t := range removed {
		ofRecords += t.Bytes
	}
	return ofTopics, ofRecords
}

// printDeleted prints a line for each topic. The newest one of deletions comes first.
func printDeleted(table io.Writer, topics []postgres.KeptTopic, deletions []postgres.LedgerEntry, p price) {
	if len(topics) == 0 {
		fmt.Fprintln(table, "no deleted topic can be restored")
		return
	}

	fmt.Fprintln(table, "TOPIC\tDELETED\tBY\tUNTIL\tPARTITIONS\tGROUPS\tMB IN THE BUCKET\tPRICE A MONTH")
	for _, t := range topics {
		who := "-"
		if i := slices.IndexFunc(deletions, func(e postgres.LedgerEntry) bool { return e.TopicID == t.ID }); i >= 0 {
			who = printable(deletions[i].Who)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%.1f\t%.2f\n", t.Name, utc(t.DeletedAt), who, utc(t.EndsAt),
			t.Partitions, t.Groups, float64(t.Bytes)/1e6, p.monthly(t.Bytes))
	}
}

// printRemovedTotals prints a line for each topic of which the bucket keeps removed records.
func printRemovedTotals(table io.Writer, removed []postgres.RemovedTotal, p price) {
	if len(removed) == 0 {
		return
	}

	fmt.Fprintln(table, "\nRECORDS REMOVED FROM\tUNTIL\tSEGMENTS\tMB IN THE BUCKET\tPRICE A MONTH")
	for _, t := range removed {
		fmt.Fprintf(table, "%s\t%s\t%d\t%.1f\t%.2f\n", t.Topic, utc(t.EndsAt), t.Segments, float64(t.Bytes)/1e6,
			p.monthly(t.Bytes))
	}
}
