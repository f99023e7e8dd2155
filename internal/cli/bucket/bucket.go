// Package bucket has varve bucket.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/softdelete"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config"
	"varve/internal/config/configfile"
)

// Command returns varve bucket.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "bucket", Short: "Look whether a bucket does what Varve needs"}
	cmd.AddCommand(bucketCheckCommand())
	return cmd
}

// bucketCheckLong is the help of varve bucket check.
const bucketCheckLong = `Put, read, list and delete small objects in a bucket, and say what fails, why, and what to do.
Nothing else in the bucket is touched, and brokers may use it meanwhile. The exit status is 1 if anything failed.
A warning says if varve topic erase could not delete old versions. Nothing else needs that, so the exit status stays 0.
A note says until when soft delete keeps what is deleted.

With --full it then runs the tests that Varve's drivers have to pass, below a new prefix: ranges, the order and pages of
listings, conditional puts, uploads in parts, odd keys, versions and more. They put about 1,200 small objects and send
140 MB. It deletes them again, also after an interrupt, and says what stays. The report has no credentials.

The credentials are found as a broker finds them: run this where the broker runs, as its user and with its environment.`

func bucketCheckCommand() *cobra.Command {
	var address, path string
	var full bool
	var out output.Format
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Put, read and delete small objects in a bucket, and say what fails, why, and what to do",
		Long:  bucketCheckLong,
		Example: `  varve bucket check --config /etc/varve/varve.yaml
  varve bucket check --url 's3://logs/varve?region=eu-central-1'
  varve bucket check --full --url gs://logs/varve`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}

			// --url goes before the configuration.
			if address == "" {
				return checkConfiguredBucket(cmd, &out, path, full)
			}
			return runBucketCheck(cmd, &out, address, full)
		},
	}
	cmd.Flags().StringVar(&address, "url", "", "URL of the bucket [env: VARVE_BUCKET_URL]")
	cmd.Flags().StringVar(&path, "config", "", "configuration file of a broker, .yaml or .properties")
	cmd.Flags().BoolVar(&full, "full", false, "also run the drivers' tests below a new prefix, and print a report")
	out.AddFlag(cmd)
	return cmd
}

// checkConfiguredBucket checks the store that a broker with the configuration file at path would use.
func checkConfiguredBucket(cmd *cobra.Command, out *output.Format, path string, full bool) error {
	ctx := cmd.Context()
	set, err := configfile.Load(ctx, path)
	if err != nil {
		return err
	}
	own := set["varve.bucket.url"]
	if own == "" {
		return errors.New("varve.bucket.url is not set: give --url s3://bucket/prefix, or --config FILE")
	}

	configfile.AddSecrets(ctx, set)
	cfg, _ := config.Examine(set) // other settings do not matter here
	route, unknown := buckets.ReadRoute(ctx, cfg.MetadataURL, own)
	if note := route.DescribeDestination(own); note != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "note:", note)
	}
	if err := runBucketCheck(cmd, out, route.Destination(), full); err != nil || unknown == nil {
		return err
	}

	// Without Postgres, only the mark that a move leaves in a store tells of it.
	b, err := buckets.OpenExisting(ctx, own)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = objstore.CheckUnmarked(ctx, b)
	}
	return buckets.Explain(err)
}

// A CheckedBucket is what varve bucket check has found.
type CheckedBucket struct {
	Steps         []connect.Outcome `json:"steps"`
	KeepsVersions bool              `json:"keeps_versions"` // false also if the store does not tell
	// ErasureProblem says why an erasure could not list, read or delete old versions.
	ErasureProblem string `json:"erasure_problem,omitempty"`
	// TakeoverProblem says why partitions could not be taken over from the bucket after a crash.
	TakeoverProblem string `json:"takeover_problem,omitempty"`
	// SoftDeleteUntil is until when soft delete keeps an object that is deleted now.
	SoftDeleteUntil *time.Time `json:"soft_delete_until,omitempty"`
	// NoBucketYet says that the URL names a directory which no broker has used.
	NoBucketYet bool `json:"no_bucket_yet,omitempty"`
	// Full is there with --full, unless a step has failed.
	Full *FullReport `json:"full,omitempty"`
}

// runBucketCheck checks the bucket at address, and prints the outcome. The error says what has failed.
func runBucketCheck(cmd *cobra.Command, out *output.Format, address string, full bool) error {
	ctx := cmd.Context()
	u, err := buckets.ParseURL(address)
	if err != nil {
		return err
	}
	trial, err := buckets.OpenTrial(ctx, address, "")
	if err != nil {
		return buckets.Explain(err)
	}
	defer trial.Close()

	found := checkBucket(ctx, trial)
	if full && found.failures() == 0 {
		found.Full = checkFully(ctx, trial, u, cmd.ErrOrStderr())
	}

	var text strings.Builder
	found.writeText(&text)
	if err := out.PrintOrSay(cmd.OutOrStdout(), found, text.String()); err != nil {
		return err
	}
	return found.failure()
}

func checkBucket(ctx context.Context, trial *buckets.Trial) CheckedBucket {
	findings := buckets.Examine(ctx, trial.Bucket)
	found := CheckedBucket{NoBucketYet: trial.Unused, KeepsVersions: findings.KeepsVersions}
	for _, step := range findings.Steps {
		o := connect.Outcome{Name: step.What, OK: step.Err == nil}
		if !o.OK {
			o.Error = describe(step.Err)
		}
		found.Steps = append(found.Steps, o)
	}
	if found.failures() > 0 {
		return found
	}

	if !findings.SoftDeleteUntil.IsZero() {
		found.SoftDeleteUntil = new(findings.SoftDeleteUntil.UTC())
	}
	if findings.Erasure != nil {
		found.ErasureProblem = describe(findings.Erasure)
	}
	found.TakeoverProblem = findings.TakeoverProblem(describe)
	return found
}

// failures counts the steps that have failed.
func (c CheckedBucket) failures() (n int) {
	for _, step := range c.Steps {
		if !step.OK {
			n++
		}
	}
	return n
}

// failure returns why the exit status is not 0.
func (c CheckedBucket) failure() error {
	switch {
	case c.failures() > 0:
		return fmt.Errorf("the bucket fails in %d of %d steps", c.failures(), len(c.Steps))
	case c.Full == nil:
		return nil
	case c.Full.failures() > 0:
		return fmt.Errorf("the bucket fails in %d of %d checks", c.Full.failures(), len(c.Full.Checks))
	case c.Full.Interrupted:
		return errors.New("the check was interrupted")
	}
	return nil
}

func (c CheckedBucket) writeText(out io.Writer) {
	for _, step := range c.Steps {
		result := "ok"
		if !step.OK {
			result = "FAILED: " + step.Error
		}
		fmt.Fprintf(out, "%-24s%s\n", step.Name, result)
	}

	if c.NoBucketYet {
		fmt.Fprintln(out, "note:", buckets.NoBucketYet)
	}
	if c.KeepsVersions {
		fmt.Fprintln(out, "note:", buckets.VersionsStay)
	}
	if c.SoftDeleteUntil != nil {
		fmt.Fprintln(out, "note:", softdelete.Describe(*c.SoftDeleteUntil))
	}
	if c.ErasureProblem != "" {
		fmt.Fprintln(out, "warning: varve topic erase has to list, read and delete old versions:", c.ErasureProblem)
		fmt.Fprintln(out, "note:", buckets.VersionsAreHeld)
	}
	if c.TakeoverProblem != "" {
		fmt.Fprintln(out, "warning:", c.TakeoverProblem)
	}
	if c.Full != nil {
		c.Full.writeText(out)
	}
}
