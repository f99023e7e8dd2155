// Package bucket has varve bucket.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config/configfile"
	"varve/tiering"
)

// Command returns varve bucket.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "bucket", Short: "Look whether a bucket does what Varve needs"}
	cmd.AddCommand(bucketCheckCommand())
	return cmd
}

// bucketCheckLong is the help of varve bucket check.
const bucketCheckLong = `Put, read and delete a few small objects in a bucket, and say what fails, why, and what to do.
Nothing else in the bucket is touched, and brokers may use it meanwhile. The exit status is 1 if anything failed.
A warning says if varve topic erase could not delete old versions. Nothing else needs that, so the exit status stays 0.

The credentials are found as a broker finds them: run this where the broker runs, as its user and with its environment.`

func bucketCheckCommand() *cobra.Command {
	var address, path string
	var out output.Format
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Put, read and delete small objects in a bucket, and say what fails, why, and what to do",
		Long:  bucketCheckLong,
		Example: `  varve bucket check --config /etc/varve/varve.yaml
  varve bucket check --url 's3://logs/varve?region=eu-central-1'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := out.Check(); err != nil {
				return err
			}

			// --url goes before the configuration.
			if address == "" {
				set, err := configfile.Load(cmd.Context(), path)
				if err != nil {
					return err
				}
				address = set["varve.bucket.url"]
			}
			if address == "" {
				return errors.New("varve.bucket.url is not set: give --url s3://bucket/prefix, or --config FILE")
			}

			b, err := buckets.Open(cmd.Context(), address)
			if err != nil {
				return buckets.Explain(err)
			}
			return printBucketCheck(cmd, &out, b)
		},
	}
	cmd.Flags().StringVar(&address, "url", "", "URL of the bucket [env: VARVE_BUCKET_URL]")
	cmd.Flags().StringVar(&path, "config", "", "configuration file of a broker, .yaml or .properties")
	out.AddFlag(cmd)
	return cmd
}

// A CheckedBucket is what varve bucket check has found.
type CheckedBucket struct {
	Steps         []connect.Outcome `json:"steps"`
	KeepsVersions bool              `json:"keeps_versions"` // false also if the store does not tell
	// ErasureProblem says why an erasure could not list, read or delete old versions.
	ErasureProblem string `json:"erasure_problem,omitempty"`
	// TakeoverProblem says why partitions could not be taken over from the bucket after a crash.
	TakeoverProblem string `json:"takeover_problem,omitempty"`
}

// printBucketCheck prints the outcome of each step. The error counts those that failed.
func printBucketCheck(cmd *cobra.Command, out *output.Format, b tiering.Bucket) error {
	var found CheckedBucket
	var text strings.Builder
	failed := 0
	steps := buckets.Check(cmd.Context(), b)
	for _, step := range steps {
		o := connect.Outcome{Name: step.What, OK: step.Err == nil}
		result := "ok"
		if !o.OK {
			failed++
			o.Error = textfmt.OneLine(buckets.Explain(step.Err))
			result = "FAILED: " + o.Error
		}
		found.Steps = append(found.Steps, o)
		fmt.Fprintf(&text, "%-24s%s\n", step.What, result)
	}

	found.KeepsVersions = buckets.KeepsVersions(cmd.Context(), b)
	if found.KeepsVersions {
		fmt.Fprintln(&text, "note:", buckets.VersionsStay)
	}
	if failed == 0 {
		if err := buckets.CheckVersions(cmd.Context(), b); err != nil {
			found.ErasureProblem = textfmt.OneLine(buckets.Explain(err))
			fmt.Fprintln(&text, "warning: varve topic erase has to list, read and delete old versions:",
				found.ErasureProblem)
		}

		found.TakeoverProblem = takeoverProblem(cmd.Context(), b)
		if found.TakeoverProblem != "" {
			fmt.Fprintln(&text, "warning:", found.TakeoverProblem)
		}
	}
	if err := out.PrintOrSay(cmd.OutOrStdout(), found, text.String()); err != nil {
		return err
	}

	if failed > 0 {
		return fmt.Errorf("the bucket fails in %d of %d steps", failed, len(steps))
	}
	return nil
}

// takeoverProblem returns why b is not known to support takeovers after a crash, or nothing.
func takeoverProblem(ctx context.Context, b tiering.Bucket) string {
	switch ok, err := buckets.CanFence(ctx, b); {
	case err != nil:
		return "it is not known whether the store can fence a broker: " + textfmt.OneLine(buckets.Explain(err))
	case !ok:
		return buckets.CannotFence
	}
	return ""
}
