package restore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/backup"
	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/buckets"
	"varve/internal/cli/connect"
	"varve/internal/configfile"
	"varve/internal/kafkaops"
	"varve/internal/logging"
	"varve/internal/textfmt"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// drill tries a restore, and says what a real one would take and lose. Brokers may run.
func (r restoreOptions) drill(ctx context.Context, bucket tiering.Bucket, url string, until time.Time,
	cmd *cobra.Command) error {
	say := sayTo(r.output.Sentences(cmd))
	log := logging.NewStderr()
	live, err := postgres.Open(ctx, postgres.Config{URL: url, Logger: log})
	if err != nil {
		return configfile.WrapMetadataError(err)
	}
	defer live.Close()

	// The drill takes the present time from Postgres, and not from this machine's clock.
	sessions, err := live.Sessions(ctx)
	if err != nil {
		return err
	}

	drill := backup.Drill{Bucket: bucket, Live: live, Scratch: admin.ScratchBeside(url, log), Until: until, Logger: log}
	drill.LogEnds = func(ctx context.Context) map[metadata.TopicPartition]int64 {
		ends, err := r.askLogEnds(ctx)
		if err != nil {
			say("not all leaders say where their logs end, so the loss may be greater: %s", textfmt.Printable(err.Error()))
		}
		return ends
	}
	var differences []shownDifference
	drill.Compare = func(live, restored *metadata.Image) { differences = compareImages(live, restored) }
	out, err := drill.Run(ctx, sessions.Now)

	// What a drill has found before it failed is said, too.
	for _, finding := range out.Findings {
		say("%s", textfmt.Printable(finding))
	}
	if err != nil {
		return buckets.Explain(err)
	}

	say("a restore takes %s. It has the metadata as of %s, which is %s old, and %d segments that were uploaded since",
		out.Took.Round(time.Millisecond), out.TakenAt.UTC().Format(time.RFC3339), out.Age.Round(time.Second),
		out.Adopted)
	say("%d segments were read as a sample\n", out.Read)
	tables := append(lossTables(out.Loss), differenceTables(differences)...)
	if err := r.output.Print(cmd.OutOrStdout(), reportDrill(out, differences), tables...); err != nil {
		return err
	}

	// A cluster at work always has a loss, and differences for a minute after each change. So only
	// findings make the drill fail.
	if len(out.Findings) > 0 {
		return fmt.Errorf("a restore would lack something of %d partitions, and %d segments cannot be read",
			out.Partitions, out.Segments)
	}
	return nil
}

// askLogEnds asks the brokers where their logs end. It logs in as the broker
// of --config. Beside an error it returns the ends that it has learned.
func (r restoreOptions) askLogEnds(ctx context.Context) (map[metadata.TopicPartition]int64, error) {
	cfg, err := connect.PostgresFlags{Config: r.config, URL: r.url}.Settings(ctx)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	var brokers connect.BootstrapFlags
	client, err := brokers.ClientAsBroker(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	// Leaders answer with the names of topics, and the drill knows them by their ids.
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	listed, err := kafkaops.ListWithRetry(ctx, admin.ListEndOffsets, topics.Names()...)
	ends := map[metadata.TopicPartition]int64{}
	listed.Each(func(end kadm.ListedOffset) {
		if end.Err == nil {
			ends[metadata.TopicPartition{TopicID: metadata.TopicID(topics[end.Topic].ID),
				Partition: end.Partition}] = end.Offset
		}
	})
	return ends, cmp.Or(err, listed.Error())
}
