package topic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"varve/internal/admin/erase"
	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/httpapi"
	"varve/internal/store/postgres"
	"varve/metadata"
)

const (
	// How often the command asks Postgres, or a broker, how far the erasure has come. A broker checks
	// the password each time.
	erasurePollInterval       = 200 * time.Millisecond
	erasureBrokerPollInterval = time.Second
	// erasureCloseTimeout bounds the cleanup, which also follows an interrupt.
	erasureCloseTimeout = 10 * time.Second
	// The command says what it waits for when that changes, but at most every erasureProgressMin.
	// It repeats itself after erasureProgressMax.
	erasureProgressMin = time.Second
	erasureProgressMax = time.Minute
)

// topicEraseLong is the help of varve topic erase.
const topicEraseLong = `Erase all records with some keys for good, on the brokers' disks and in the bucket.

All other records keep their offsets. Brokers and clients run meanwhile. Records with these keys that are written later
stay. Nothing brings the erased ones back: no restore, and no backup.

The brokers do the work, and read the whole topic for it, except segments whose key filters exclude the keys: erase many
keys at once. The command first estimates the time and the price of that, also with --dry-run.

It waits until every broker is done, and prints a receipt. If it is interrupted, the brokers go on. The same command
waits for them again, and --receipt does so without the keys. Postgres gets hashes of the keys, until the end.

If no topic has the name, the keys are erased in the deleted one that varve topic restore would bring back. It stays
deleted, and no client can read it meanwhile.

Without --config the command asks a broker, which needs varve.api.erase.enable=true. The user needs ALTER on the cluster
and DELETE on the topic.

The receipt says which keys matched no record. Quotes and spaces are part of a key: if a line of --keys-file has them
and matches nothing, the exit code is 1.

Keys match as with varve topic consume --key: '{"id": 7}' finds that key in JSON, in Kafka Connect's wrapper, and with
any version of its schema. If some keys of the topic cannot be decoded, the exit code is 1. With --key-encoding raw, hex
or base64, and below feature level 5, keys match byte for byte.

In a bucket with versioning, the brokers also delete the old versions that have such records. Soft delete, at
Google and Azure, keeps deleted objects for days: the command then ends with exit code 1 and the date when the last one
goes. From that date on, --receipt gives 0.

Exit code 0: the topic has none of these records any more; 1: not yet, or the receipt says what stays: an object that
another topic needs, or versions that the store does not delete or list. Repeat the command when that has changed.`

// An eraseOptions is one run of varve topic erase.
type eraseOptions struct {
	topic    string
	keys     []string
	keyFiles []string
	encoding string
	receipt  string
	deleted  string
	fullScan bool
	timeout  time.Duration
	review   output.Review
	output   output.Format

	cmd   *cobra.Command
	flags connect.Flags
	admin connect.Admin

	estimate *erase.Estimate // may be nil
	sources  []keySource     // of each key
	indexes  []int           // of each key, as in erase.Result; nil from an earlier release
}

func topicEraseCommand() *cobra.Command {
	var e eraseOptions
	cmd := &cobra.Command{
		Use:   "erase TOPIC",
		Short: "Erase all records with some keys for good, on the brokers' disks and in the bucket",
		Long:  topicEraseLong,
		Example: `  varve topic erase customers --key customer-4711 --dry-run --config /etc/varve/varve.yaml
  varve topic erase customers --key customer-4711 --key customer-815 --brokers broker-1:9092
  varve topic erase customers --key '{"id": 7}' --config /etc/varve/varve.yaml
  varve topic erase customers --keys-file keys.txt --key-encoding hex --format json --config /etc/varve/varve.yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			e.topic = args[0]
			e.cmd = cmd
			keys, err := e.checkFlags()
			if err != nil {
				return err
			}
			return e.flags.Admin(cmd.Context(), func(a connect.Admin) error {
				e.admin = a
				return e.run(cmd.Context(), keys)
			})
		},
	}

	e.flags.AddAdminFlags(cmd)
	e.review.AddFlags(cmd)
	e.output.AddFlag(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&e.keys, "key", nil, "a key whose records are erased; may be repeated")
	flags.StringArrayVar(&e.keyFiles, "keys-file", nil,
		"file with a key on each line; -: standard input; may be repeated")
	flags.StringVar(&e.encoding, "key-encoding", "text", "of the keys: text, raw (exact bytes), hex or base64")
	flags.Lookup("dry-run").Usage = "only show where the bucket and the leaders have such records"
	flags.BoolVar(&e.fullScan, "full-scan", false, "read all segments, also those whose key filters exclude the keys")
	flags.StringVar(&e.receipt, "receipt", "", "id of an earlier erasure: wait for its end, and print its receipt")
	flags.StringVar(&e.deleted, "deleted", "", "erase in the deleted topic of this name that has this id")
	flags.DurationVar(&e.timeout, "timeout", 0, "stop waiting after this time, such as 30m; the brokers go on")
	AllowOneValue(cmd, "receipt", "deleted")
	return cmd
}

// checkFlags returns the keys that the flags name: none with --receipt.
func (e *eraseOptions) checkFlags() ([][]byte, error) {
	if err := e.output.Check(); err != nil {
		return nil, err
	}
	if e.timeout < 0 {
		return nil, errors.New("--timeout is a time such as 30m, or 0 for no limit")
	}
	if e.receipt == "" {
		return e.readKeys()
	}
	if len(e.keys) > 0 || len(e.keyFiles) > 0 || e.review.DryRun || e.deleted != "" {
		return nil, errors.New("--receipt is about an earlier erasure: leave out --key, --keys-file, --deleted and " +
			"--dry-run")
	}
	if e.fullScan {
		return nil, errors.New("--receipt is about an earlier erasure: leave out --full-scan")
	}
	return nil, nil
}

// tell writes a line for the person who waits. Standard output has only the receipt.
func (e *eraseOptions) tell(format string, args ...any) {
	fmt.Fprintln(e.cmd.ErrOrStderr(), textfmt.Printable(fmt.Sprintf(format, args...)))
}

func (e *eraseOptions) run(ctx context.Context, keys [][]byte) error {
	cluster := e.admin.Cluster.ID(ctx)
	ref, err := e.begin(ctx, keys)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), erasureCloseTimeout)
		defer cancel()
		_, _ = connect.Do(ctx, e.admin, httpapi.CloseErasure, ref) // else the brokers or a later erasure do it
	}()

	r, err := e.await(ctx, ref)
	if err != nil {
		return err
	}
	r.ClusterID = cluster
	if err := r.print(e.cmd.OutOrStdout(), e.output); err != nil {
		return err
	}
	return r.failure()
}

// begin returns the erasure to wait for: that of --receipt, or a new one for keys.
func (e *eraseOptions) begin(ctx context.Context, keys [][]byte) (erase.Ref, error) {
	ref := erase.Ref{Topic: e.topic, ID: e.receipt}
	if e.receipt != "" {
		_, err := connect.Do(ctx, e.admin, httpapi.ErasureStatus,
			erase.StatusRequest{Ref: ref, Brief: true})
		return ref, err
	}

	req := erase.Request{Topic: e.topic, TopicID: e.deleted, Keys: keys, DryRun: e.review.DryRun, ValidateOnly: true,
		FullScan: e.fullScan}
	target, err := connect.Do(ctx, e.admin, httpapi.Erase, req)
	if err != nil {
		return ref, err
	}
	req.DecodeKeys = target.CanDecodeKeys && e.encoding == "text"
	called := "topic " + e.topic
	if target.DeletedAt != nil {
		called = fmt.Sprintf("the topic %s that was deleted at %s", e.topic, textfmt.UTC(*target.DeletedAt))
	} else if e.deleted != "" {
		return ref, fmt.Errorf("--deleted %s is no deleted topic %s: it exists, so leave out --deleted", e.deleted,
			e.topic)
	}
	if e.estimate = target.Estimate; e.estimate != nil {
		e.tell("%s", describeEstimate(e.estimate))
	}
	if target.ColdBytes > 0 {
		e.tell("the brokers will read %.1f MB in colder storage classes, which the store may bill or move to a "+
			"dearer tier", float64(target.ColdBytes)/1e6)
	}
	if !e.review.DryRun {
		if target.Mirror != "" {
			e.tell("%s", target.Mirror)
		}
		for _, t := range target.DeadLetterTopics {
			e.tell("%s", deadLetterAdvice(t))
		}
		var p plan.Plan
		p.Remove("all records of %s from %s, and their rows in its tables. Nothing brings them back",
			textfmt.Count(metadata.NewKeySet(nil, req.NormalizedKeys()).Len(), "key"), called)
		if approved, err := e.review.Approve(e.cmd, &e.flags, e.output, p); !approved {
			return ref, err
		}
	}

	// The name may have gone to another topic while the person was asked.
	req.TopicID, req.ValidateOnly = target.TopicID.String(), false
	started, err := connect.Do(ctx, e.admin, httpapi.Erase, req)
	ref.ID, e.indexes = started.ID.String(), started.KeyIndexes
	switch {
	case err != nil:
	case started.Joined:
		e.tell("erasure %s of these keys is under way already; records that were written since it began stay", ref.ID)
	case !e.review.DryRun:
		e.tell("erasure %s has begun; the brokers go on with it if this command ends", ref.ID)
	}
	return ref, err
}

func describeEstimate(e *erase.Estimate) string {
	price := "has no price in varve.tier.prices"
	if e.Price != nil {
		price = fmt.Sprintf("costs about %.2f by varve.tier.prices (default: US dollars)", *e.Price)
	}
	if e.UnknownClassBytes > 0 {
		price += fmt.Sprintf(", or more if the bucket's default class, which %s have, is cold",
			textfmt.Bytes(e.UnknownClassBytes))
	}
	return fmt.Sprintf("estimate: a full scan of %s (%s) takes %v at varve.erase.max.bytes.per.second, and %s. Key "+
		"filters lower both; rewrites, tables and old versions add to them", textfmt.Count(int(e.Segments), "segment"),
		textfmt.Bytes(e.Bytes), time.Duration(e.Seconds)*time.Second, price)
}

// await returns the receipt when an erasure has ended, or the time of --timeout is over. With
// --config it outlasts an outage of Postgres, as the brokers do, unless the file names another one by then.
func (e *eraseOptions) await(ctx context.Context, ref erase.Ref) (*ShownReceipt, error) {
	interval := erasureBrokerPollInterval
	if e.admin.IsLocal() {
		interval = erasurePollInterval
	}
	resume := fmt.Sprintf("`varve topic erase %s --receipt %s` waits for them", ref.Topic, ref.ID)
	began := time.Now()
	toldAt := began
	told := ""
	for {
		late := e.timeout > 0 && time.Since(began) >= e.timeout
		status, err := connect.Do(ctx, e.admin, httpapi.ErasureStatus,
			erase.StatusRequest{Ref: ref, Brief: !late})
		_, away := errors.AsType[*postgres.UnavailableError](err)
		switch {
		case ctx.Err() != nil && e.review.DryRun:
			return nil, output.ErrDeclined
		case ctx.Err() != nil:
			return nil, errors.New("the brokers go on: " + resume)
		case errors.Is(err, connect.ErrPostgresMoved) && !e.review.DryRun:
			return nil, fmt.Errorf("%w. The brokers go on: `varve topic erase %s --receipt %s --config %s` waits for "+
				"them", connect.ErrPostgresMoved, ref.Topic, ref.ID, textfmt.ShellWord(e.flags.Config))
		case err != nil && !e.admin.IsLocal() && !e.review.DryRun:
			return nil, fmt.Errorf("%w. If the brokers go on, %s", err, resume)
		case err != nil && (!away || late):
			return nil, err
		case err == nil && status.Receipt != nil:
			return e.newReceipt(status), nil
		}

		news := "waiting for Postgres"
		if !away {
			news = fmt.Sprintf("round %d, %s found: %s", status.Round, textfmt.Count(int(status.Found), "segment"),
				strings.Join(status.WaitingFor, "; "))
		}
		if since := time.Since(toldAt); news != told && since >= erasureProgressMin || since >= erasureProgressMax {
			e.tell("%s", news)
			told = news
			toldAt = time.Now()
		}
		wait.Sleep(ctx, interval)
	}
}
