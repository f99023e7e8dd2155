package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/offline"
	"varve/internal/admin/restore"
	"varve/internal/base/logging"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/registry"
	"varve/internal/registry/client"
	"varve/internal/registry/rest"
)

// reloadTimeout is how long a client waits for a response, before which the bucket's metadata may be read again.
const reloadTimeout = 15 * time.Minute

const skipOpenFlag = "skip-open-transactions"

// A Purpose is what a command needs of the topics that it reads from a bucket.
type Purpose int

// The purposes.
const (
	ForOffsets Purpose = iota
	ForRecords
	ForCommittedRecords
)

// A Selection is the part of a bucket that a command reads. It sees the names and settings of all topics.
type Selection struct {
	Topics     func(name string) bool // nil: none
	Partitions []int32                // empty: all
	Purpose    Purpose
}

// A bucketReading is a bucket that stands in for the cluster.
type bucketReading struct {
	source   *offline.Source
	registry func() (*registry.Service, error)
}

// AddBucketFlags adds the flags that WithBucket needs.
func (f *Flags) AddBucketFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Bucket, "bucket", "",
		"read from the cluster's bucket at this URL, without brokers or Postgres; see docs/replay.md")
	cmd.Flags().StringVar(&f.BucketSource, "bucket-source", "",
		"with --bucket of a clone: the URL of the bucket that it was cloned from")
}

// AddSkipOpenFlag adds to the flags of a bucket one for commands that read committed records.
func (f *Flags) AddSkipOpenFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.SkipsOpen, skipOpenFlag, false,
		"with --bucket of a cluster that is gone: take open transactions for aborted, and read on behind them")
}

// CheckBucketFlags returns an error if a flag of a bucket is empty, or if --bucket comes with a flag of these names.
func (f *Flags) CheckBucketFlags(cmd *cobra.Command, excluded ...string) error {
	flags := cmd.Flags()
	switch {
	case f.Bucket == "" && flags.Changed("bucket"): // a shell variable may not be set
		return errors.New("--bucket is empty: give a URL, as in s3://bucket/prefix")
	case f.Bucket == "" && flags.Changed("bucket-source"):
		return errors.New("--bucket-source is for the bucket of a clone: give --bucket, too")
	case f.Bucket == "" && f.SkipsOpen:
		return fmt.Errorf("--%s is for the bucket of a cluster that is gone: give --bucket, too", skipOpenFlag)
	case f.Bucket == "":
		return nil
	}
	for _, name := range excluded {
		if flags.Changed(name) {
			dashes := "--"[:min(len(name), 2)]
			return fmt.Errorf("--bucket reads without a cluster: leave out %s%s", dashes, name)
		}
	}
	return nil
}

// WithBucket calls do. With --bucket, Open, Registry and Index lead to that bucket meanwhile, and the error also says
// what it lacks.
func (f *Flags) WithBucket(cmd *cobra.Command, wanted Selection, do func() error) error {
	var excluded []string
	if f.cmd != nil { // else the command's flags of a connection belong to other Flags
		excluded = []string{"brokers", "X", "profile", "command-config", "registry"}
	}
	if err := f.CheckBucketFlags(cmd, excluded...); err != nil {
		return err
	}
	if f.Bucket == "" {
		return do()
	}
	if f.SkipsOpen && wanted.Purpose != ForCommittedRecords {
		return fmt.Errorf("--%s is for committed records: give --read-committed, too", skipOpenFlag)
	}

	source, err := f.openBucket(cmd, wanted)
	if err != nil {
		return inTermsOfFlags(buckets.Explain(err))
	}
	defer source.Close()
	f.reading = &bucketReading{source: source,
		registry: sync.OnceValues(func() (*registry.Service, error) { return source.Registry(cmd.Context()) })}

	if wanted.Purpose == ForOffsets {
		return errors.Join(do(), source.Gaps())
	}
	if err := source.CheckTiered(); err != nil {
		return err
	}
	if source.EndsAtOpenTransaction() {
		cmd.PrintErrf("note: if the cluster is gone, its open transactions never end: --%s reads on behind them\n",
			skipOpenFlag)
	}
	return outcomeOf(do(), source)
}

// outcomeOf returns the error of a command that has read records, and ended with err.
func outcomeOf(err error, source *offline.Source) error {
	if err == nil { // a client may have read ahead into a gap
		return source.Doubts()
	}
	if err := source.Failures(); err != nil {
		return buckets.Explain(err)
	}

	// No exit code may say that a key is absent.
	doubts := source.Doubts()
	if doubts != nil {
		return errors.Join(errors.New(err.Error()), doubts)
	}
	return err
}

func (f *Flags) openBucket(cmd *cobra.Command, wanted Selection) (*offline.Source, error) {
	bucket, err := buckets.OpenToRead(cmd.Context(), f.Bucket, f.BucketSource)
	if err != nil {
		return nil, err
	}
	return offline.Open(cmd.Context(), offline.Config{SkipsOpen: f.SkipsOpen,
		ViewOptions: restore.ViewOptions{Bucket: bucket, Topics: wanted.Topics, Partitions: wanted.Partitions,
			Committed: wanted.Purpose == ForCommittedRecords, Log: logging.NewWriter(cmd.ErrOrStderr())},
		Note: func(text string) { cmd.PrintErrln("note:", textfmt.Printable(text)) }})
}

// inTermsOfFlags names the flags where an error names the settings of a broker.
func inTermsOfFlags(err error) error {
	return errors.New(strings.NewReplacer(buckets.SourceSetting, "--bucket-source", bucketSetting, "--bucket").
		Replace(err.Error()))
}

// kafka returns a client whose connections stay in this process.
func (b *bucketReading) kafka(options ...kgo.Opt) (*kgo.Client, error) {
	dial := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		b.source.Serve(far)
		return near, nil
	}
	own := []kgo.Opt{kgo.SeedBrokers(net.JoinHostPort(offline.Host, strconv.Itoa(offline.Port))), kgo.Dialer(dial),
		kgo.RequestTimeoutOverhead(reloadTimeout), kgo.DisableFetchSessions(), kgo.DisableClientMetrics()}
	return kgo.NewClient(append(own, options...)...)
}

func (b *bucketReading) schemas() (*client.Client, error) {
	service, err := b.registry()
	if err != nil {
		return nil, err
	}
	return client.New("http://"+offline.Host, rest.InProcess(service, registry.Broker{}))
}
