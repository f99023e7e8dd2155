package restore

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/backup"
	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/base/progress"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/client/kafkaops"
	"varve/internal/config/configfile"
	"varve/internal/inventory"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// Drill tries a restore in a schema of its own beside the live database, and reports what a real
// one would take and lose. Brokers may run. connect returns a client of them, which Drill closes.
func Drill(ctx context.Context, o Options, connect func(context.Context) (*kgo.Client, error)) (*DrillReport, error) {
	say := sayTo(o.Progress)
	live, err := postgres.Open(ctx, postgres.Config{URL: o.MetadataURL, Logger: o.Log})
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	defer live.Close()

	clonedFrom, err := live.ClonedFrom(ctx)
	if err == nil {
		err = cmp.Or(objstore.CheckUnmarked(ctx, o.Bucket), buckets.CheckSource(ctx, o.Bucket, clonedFrom))
	}
	if err != nil {
		return nil, buckets.Explain(err)
	}

	// The drill takes the present time from Postgres, and not from this machine's clock.
	sessions, err := live.Sessions(ctx)
	if err != nil {
		return nil, err
	}

	trial := &tailDrill{Options: o, report: newReport(io.Discard)}
	drill := backup.Drill{Bucket: o.Bucket, Live: live, Scratch: trial.newScratch, Reconcile: trial.reconcile,
		Until: o.Until, Logger: o.Log}
	drill.LogEnds = func(ctx context.Context) map[metadata.TopicPartition]int64 {
		ends, err := logEnds(ctx, connect)
		if err != nil {
			say("not all leaders say where their logs end, so the loss may be greater: %s",
				textfmt.Printable(err.Error()))
		}
		return ends
	}
	var differences []difference
	drill.Compare = func(live, restored *metadata.Image) { differences = compareImages(live, restored) }
	drill.Spill = o.scratchSpace()
	out, err := drill.Run(progress.WithLogger(ctx, o.Log), sessions.Now)
	for _, key := range trial.report.Tails.Damaged {
		out.Findings = append(out.Findings, describeDamagedTail(key))
	}

	// What a drill has found before it failed is said, too.
	for _, finding := range out.Findings {
		say("%s", textfmt.Printable(finding))
	}
	if err != nil {
		return nil, buckets.Explain(err)
	}

	say("a restore takes %s. It has the metadata as of %s, which is %s old, and %s uploaded since",
		out.Took.Round(time.Millisecond), out.TakenAt.UTC().Format(time.RFC3339), out.Age.Round(time.Second),
		textfmt.Count(out.Adopted, "segment"))
	if n := len(trial.report.Tails.Recovered); n > 0 {
		say("tail objects have later records of %s", textfmt.Count(n, "partition"))
	}
	for _, f := range trial.report.Tails.FewerReplicas {
		say("%s", f)
	}
	report := reportDrill(out, differences)
	report.Tails, report.NotChecked = trial.report.Tails, drilled.Unchecked(inventory.Restore)
	for _, u := range report.NotChecked {
		say("%s", u)
	}
	say("read %s as a sample\n", textfmt.Count(out.Read, "segment"))
	return report, nil
}

// drilled says which steps of a restore a Drill has tried when it succeeds.
var drilled = inventory.Reports{
	inventory.Backups:      inventory.Checked(),
	inventory.Segments:     inventory.Checked("the records outside the sample, which `varve tier verify` reads"),
	inventory.Tails:        inventory.Checked(),
	inventory.Topics:       inventory.Checked(),
	inventory.Transactions: inventory.Skipped("how those end that are open in the bucket"),
	inventory.Schemas:      inventory.Checked(),
	inventory.Tables:       inventory.Checked("their files, which `varve tier verify` reads"),
	inventory.Mirrors:      inventory.Skipped("that they are paused"),
	inventory.Owner:        inventory.Skipped("the permission to write, which `varve bucket check` tests"),
}

// A tailDrill reads and checks the tail objects that a restore without disks would use. It makes no segments.
type tailDrill struct {
	Options
	report  *Report
	scratch *admin.Scratch
}

// newScratch implements backup.Drill.Scratch.
func (t *tailDrill) newScratch(ctx context.Context) (_ backup.Scratch, err error) {
	t.scratch, err = admin.NewScratch(ctx, t.MetadataURL, t.Log)
	return t.scratch, err
}

// reconcile implements backup.Drill.Reconcile. It also tries the step of tables, which only reads the bucket.
func (t *tailDrill) reconcile(ctx context.Context, survey *backup.Survey, _ backup.Restored,
	c *backup.Checkpoint) (backup.Differences, map[metadata.TopicPartition]int64, error) {
	t.DisksLost, t.report.checkpoint = true, c
	store := t.scratch.Store
	d, shipped, err := t.Options.reconcile(ctx, survey, store, t.report)
	if err != nil {
		return d, nil, err
	}
	missing, err := shipped.readMissing(ctx, d.Missing)
	if err != nil {
		return d, nil, err
	}
	targets, err := shipped.targets(ctx, missing)
	if err == nil {
		err = shipped.index.Replay(ctx, targets, tiering.ReplayOptions{})
	}
	if err == nil {
		err = t.reconcileTables(ctx, store, t.report)
	}
	t.report.addTails(targets, shipped.index.Damaged())
	ends := map[metadata.TopicPartition]int64{}
	for _, target := range targets {
		ends[target.TopicPartition] = target.End
	}
	return d, ends, err
}

// logEnds asks the brokers where their logs end. Beside an error it returns the ends that it has
// learned.
func logEnds(ctx context.Context,
	connect func(context.Context) (*kgo.Client, error)) (map[metadata.TopicPartition]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	client, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	// Leaders respond with the names of topics, and the drill knows them by their ids.
	adm := kadm.NewClient(client)
	topics, err := adm.ListTopics(ctx)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	partitions := kafkaops.Partitions(topics)
	listed := kafkaops.ListOffsets(ctx, kafkaops.Retrying(client), partitions, kafkaops.Latest, false)
	ends := map[metadata.TopicPartition]int64{}
	for _, p := range partitions {
		end := listed[p.PartitionName]
		if end.Err == nil {
			ends[metadata.TopicPartition{TopicID: p.TopicID, Partition: p.Partition}] = end.Offset
		}
		err = cmp.Or(err, end.Err)
	}
	return ends, cmp.Or(err, topics.Error())
}
