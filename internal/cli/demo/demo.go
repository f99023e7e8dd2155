// Package demo has varve demo.
package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/testdata/flights"
)

// A demo takes real events through the whole path and compares what comes back with what went in.
type demo struct {
	connect.Flags
	http    string // address of the broker's metrics; empty: none
	records int
	keep    bool
	table   bool
	timeout time.Duration

	output output.Format
	out    io.Writer // for people
	topic  string
	cl     *kgo.Client
	adm    *kadm.Client
	source source
}

const (
	demoPartitions = 3
	// fewestEvents fill a segment of each partition: only sealed segments go to the bucket.
	fewestEvents = 100_000
)

// demoLong is the help of varve demo.
const demoLong = `Take 336,776 real events (testdata/flights) through the whole path, and compare every record with
its source:

  1. produce them with keys into a tiered topic with small segments
  2. wait until the sealed segments are in the bucket and their local copies are gone
  3. replay the topic from offset 0, and from a timestamp

With --table, the events are JSON in the topic flights, which stays and becomes an Iceberg table.

The exit status is 1 if one byte differs. A profile counts only if it is named.`

// Command returns varve demo.
func Command() *cobra.Command {
	d := demo{}
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Take real events to the bucket and back and compare every byte",
		Long:  demoLong,
		Example: `  varve dev                                     # in another terminal
  varve demo
  varve demo --brokers 127.0.0.1:19092 --http 127.0.0.1:19644 --records 100000`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.records < fewestEvents || d.records > flights.Count {
				return fmt.Errorf("--records %d: take %d to %d, fewer do not fill a segment of each partition",
					d.records, fewestEvents, flights.Count)
			}
			if err := d.output.Check(); err != nil {
				return err
			}
			if (cmd.Flags().Changed("brokers") || d.Profile != "") && !cmd.Flags().Changed("http") {
				d.http = "" // the default may be another cluster's
			}
			d.out = d.output.Sentences(cmd)
			return d.run(cmd.Context(), cmd.OutOrStdout())
		},
	}

	d.IgnoresCurrent = true // the current profile may be that of production
	d.AddFlags(cmd)
	cmd.Flags().StringVar(&d.Brokers, "bootstrap", "", "the same as --brokers")
	cmd.MarkFlagsMutuallyExclusive("bootstrap", "brokers")
	d.output.AddFlag(cmd)
	cmd.Flags().StringVar(&d.http, "http", "127.0.0.1:9644",
		"address of the broker's metrics, for the number of requests; empty: do without")
	cmd.Flags().IntVar(&d.records, "records", flights.Count, "how many events")
	cmd.Flags().BoolVar(&d.keep, "keep", false, "keep the topic")
	cmd.Flags().BoolVar(&d.table, "table", false, "keep the topic as flights, and make a table of it")
	cmd.Flags().DurationVar(&d.timeout, "timeout", 5*time.Minute, "give up after this time")
	return cmd
}

// run takes the events through the whole path and prints the result to out. It returns an error if
// one byte differs, or if d.timeout has passed.
func (d *demo) run(ctx context.Context, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()

	// Each run has a topic of its own, so that it finds no records of an earlier run.
	d.topic = "varve-demo-" + strings.ToLower(rand.Text()[:8])
	if d.table {
		d.topic, d.keep = tableTopic, true
	}
	d.cl, err = d.Open(ctx, kgo.DefaultProduceTopic(d.topic), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(50_000))
	if err != nil {
		return err
	}
	defer d.cl.Close()
	d.adm = kadm.NewClient(d.cl)

	// The topic is deleted even if ctx has ended because the time is up.
	if err := d.create(ctx); err != nil {
		return err
	}
	if !d.keep {
		defer func() {
			clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			defer cancel()
			if _, deleteErr := d.adm.DeleteTopic(clean, d.topic); err == nil {
				err = deleteErr
			}
		}()
	}

	// The time of the upload is measured from the first record until the last sealed segment is
	// live.
	before := d.requests(ctx)
	started := time.Now()
	if err := d.produce(ctx); err != nil {
		return fmt.Errorf("producing: %w", err)
	}
	tier, err := d.awaitTier(ctx)
	if err != nil {
		return err
	}
	uploaded := time.Since(started)

	replayed := time.Now()
	if err := d.replay(ctx); err != nil {
		return fmt.Errorf("replaying from offset 0: %w", err)
	}
	took := time.Since(replayed)
	if err := d.replayByTime(ctx); err != nil {
		return fmt.Errorf("replaying by timestamp: %w", err)
	}

	result := d.result(ctx, tier, uploaded, took, before)
	if d.table {
		if result.TableBytes, err = d.makeTable(ctx); err != nil {
			return fmt.Errorf("making the table: %w", err)
		}
	}
	return d.output.PrintOrSay(out, result, result.text())
}

func (d *demo) create(ctx context.Context) error {
	// Only sealed segments go to the bucket, so the segments are small: 1 MiB. Local copies go
	// after a second, so that the replay has to read from the bucket.
	configs := map[string]*string{}
	for name, value := range map[string]string{"segment.bytes": "1048576", "retention.ms": "-1",
		"local.retention.ms": "1000"} {
		configs[name] = &value
	}
	_, err := d.adm.CreateTopic(ctx, demoPartitions, 1, configs, d.topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("topic %s exists: if an earlier demo made it, run varve topic delete %[1]s", d.topic)
	}
	return err
}

// sizes returns how many bytes the topic has on local disk and in the bucket. DescribeLogDirs lists
// the bucket, too, when a request names no topics.
func (d *demo) sizes(ctx context.Context) (local, remote int64) {
	dirs, err := d.adm.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return 0, 0
	}
	dirs.Each(func(dir kadm.DescribedLogDir) {
		// The bucket is listed as one more log directory, with its URL as the path.
		into := &local
		if strings.Contains(dir.Dir, "://") {
			into = &remote
		}
		for _, p := range dir.Topics[d.topic] {
			*into += p.Size
		}
	})
	return local, remote
}
