package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/time/rate"

	"varve/backup"
	"varve/internal/logging"
	"varve/metadata"
	"varve/metadata/postgres"
	"varve/tiering"
)

// drill tries a restore, and says what a real one would take and lose. Brokers may run.
func (r restoring) drill(ctx context.Context, bucket tiering.Bucket, url string, until time.Time,
	cmd *cobra.Command) error {
	say := sayTo(r.output.sentences(cmd))
	log := newLogger()
	live, err := postgres.Open(ctx, postgres.Config{URL: url, Logger: log})
	if err != nil {
		return aboutURL(err)
	}
	defer live.Close()

	// The drill takes the present time from Postgres, and not from this machine's clock.
	sessions, err := live.Sessions(ctx)
	if err != nil {
		return err
	}

	drill := backup.Drill{Bucket: bucket, Live: live, Scratch: scratchBeside(url, log), Until: until, Logger: log}
	drill.LogEnds = func(ctx context.Context) map[metadata.TopicPartition]int64 {
		ends, err := r.askLogEnds(ctx)
		if err != nil {
			say("not all leaders say where their logs end, so the loss may be greater: %s", printable(err.Error()))
		}
		return ends
	}
	var differences []shownDifference
	drill.Compare = func(live, restored *metadata.Image) { differences = compareImages(live, restored) }
	out, err := drill.Run(ctx, sessions.Now)

	// What a drill has found before it failed is said, too.
	for _, finding := range out.Findings {
		say("%s", printable(finding))
	}
	if err != nil {
		return explained(err)
	}

	say("a restore takes %s. It has the metadata as of %s, which is %s old, and %d segments that were uploaded since",
		out.Took.Round(time.Millisecond), out.TakenAt.UTC().Format(time.RFC3339), out.Age.Round(time.Second),
		out.Adopted)
	say("%d segments were read as a sample\n", out.Read)
	tables := append(lossTables(out.Loss), differenceTables(differences)...)
	if err := r.output.print(cmd.OutOrStdout(), reportDrill(out, differences), tables...); err != nil {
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
func (r restoring) askLogEnds(ctx context.Context) (map[metadata.TopicPartition]int64, error) {
	cfg, err := statusSource{config: r.config, url: r.url}.settings()
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var brokers reach
	client, err := brokers.clientAsBroker(ctx, cfg)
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
	listed, err := listPatiently(ctx, admin.ListEndOffsets, topics.Names()...)
	ends := map[metadata.TopicPartition]int64{}
	listed.Each(func(end kadm.ListedOffset) {
		if end.Err == nil {
			ends[metadata.TopicPartition{TopicID: metadata.TopicID(topics[end.Topic].ID),
				Partition: end.Partition}] = end.Offset
		}
	})
	return ends, cmp.Or(err, listed.Error())
}

// A scratch is a schema beside the live one, in which a drill restores.
type scratch struct {
	postgres.Refill
	schema *postgres.Scratch
}

// scratchBeside returns what makes a scratch in the database at url.
func scratchBeside(url string, log *slog.Logger) func(context.Context) (backup.Scratch, error) {
	return func(ctx context.Context) (backup.Scratch, error) {
		schema, err := postgres.NewScratch(ctx, url)
		if err != nil {
			return nil, err
		}
		return scratch{postgres.Refill{URL: schema.URL, Logger: log}, schema}, nil
	}
}

// Open connects to what Fill has restored.
func (s scratch) Open(ctx context.Context) (backup.Restored, error) {
	return postgres.Open(ctx, postgres.Config{URL: s.URL, Logger: s.Logger})
}

// Drop removes the schema.
func (s scratch) Drop(ctx context.Context) error { return s.schema.Drop(ctx) }

// drillRate is how many bytes per second a broker reads for a drill: as many as `varve tier verify`
// does unless told otherwise, so that clients hardly notice.
const drillRate = 50e6

// drills returns what tries a restore now and then while b is the controller (onDuty).
func (b *broker) drills(bucket tiering.Bucket, onDuty func(context.Context) bool) *backup.Driller {
	log := b.logOf(logging.Backup)
	limit := rate.NewLimiter(drillRate, 1<<20)
	return backup.NewDriller(backup.DrillerConfig{
		Drill: backup.Drill{Bucket: bucket, Live: b.store, Scratch: scratchBeside(b.cfg.MetadataURL, log),
			Paced:  func(ctx context.Context, r io.Reader) io.Reader { return pacedReader{ctx, r, limit} },
			Logger: log},
		Interval: b.cfg.BackupDrillInterval, OnDuty: onDuty, Now: b.clock.Now, Logger: log, Registerer: b.reg})
}
