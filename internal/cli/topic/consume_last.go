package topic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// The exit codes of --last for a key without a value.
const (
	exitDeleted = 3
	exitAbsent  = 4
)

// refetchPause is how long a leaderLog waits after a fetch has failed.
const refetchPause = 250 * time.Millisecond

func (c *ConsumeOptions) checkLastFlags(cmd *cobra.Command) error {
	if !c.last {
		return nil
	}
	if len(c.keyTexts) != 1 || cmd.Flags().NArg() != 1 {
		return errors.New("--last needs one topic and one --key")
	}
	for _, name := range []string{"offset", "num", "group", "share-group", "where", "regex"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--last finds the one last record of a key: leave out --%s", name)
		}
	}
	c.committed = true
	return nil
}

// runLast prints the last committed record of the key. If that has no value, the error has an exit code of its own.
func (c *ConsumeOptions) runLast(ctx context.Context, topic string) error {
	parts, err := c.FindParts(ctx, []string{topic})
	if err != nil {
		return err
	}
	client, err := c.Open(ctx, kgo.MetadataMinAge(refetchPause))
	if err != nil {
		return err
	}
	defer client.Close()
	decoder := newRecordDecoder(c, client)
	defer decoder.registry.Close()

	matches := func(r *kgo.Record) (bool, error) {
		_, wanted, err := decoder.prepare(ctx, new(*r)) // it may replace the fields
		return wanted, err
	}
	var spans []kafkaops.Span
	for _, p := range parts {
		spans = append(spans, p.Written())
	}
	search := kafkaops.LastSearch{Log: &leaderLog{client: client, committed: true}, Skipper: c.newSkipper(),
		Matches: matches}
	found, err := search.Find(ctx, spans)
	if err != nil {
		return err
	}

	if len(found) == 0 {
		return &output.ExitError{Code: exitAbsent, Err: fmt.Errorf("topic %s has no record of this key", topic)}
	}
	last := slices.MaxFunc(found, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	if len(found) > 1 {
		fmt.Fprintf(c.decoding.notes, "warning: %d partitions have this key: partition %d counts, whose record has "+
			"the newest timestamp\n", len(found), last.Partition)
	}
	if last.Value == nil {
		return &output.ExitError{Code: exitDeleted, Err: fmt.Errorf("the key was deleted at %s, by offset %d of %s-%d",
			textfmt.UTC(last.Timestamp), last.Offset, topic, last.Partition)}
	}

	decoded, _, err := decoder.prepare(ctx, last)
	if err != nil {
		return err
	}
	return errors.Join(c.Printed.print(decoded), c.Printed.flush())
}

// A leaderLog is a kafkaops.Log that follows the leaders of one topic.
type leaderLog struct {
	client    *kgo.Client
	committed bool
	leaders   map[int32]int32 // by partition; nil: they have to be looked up
}

// Range implements kafkaops.Log.
func (l *leaderLog) Range(ctx context.Context, p kafkaops.PartitionInfo) kafkaops.LogRange {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	if err := l.findLeader(ctx, &p); err != nil {
		return kafkaops.LogRange{Err: err}
	}
	logs := kafkaops.LogRanges(ctx, kafkaops.Retrying(l.client), []kafkaops.PartitionInfo{p}, l.committed)
	return logs[p.PartitionName]
}

// Fetch implements kafkaops.Log. It tries again for the time of a request.
func (l *leaderLog) Fetch(ctx context.Context, p kafkaops.PartitionInfo, offset int64) (kafkaops.Fetched, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	for {
		got, err := l.fetchOnce(ctx, p, offset)
		if code, isCode := errors.AsType[*kerr.Error](err); err == nil || isCode && !code.Retriable {
			return got, err
		}
		l.leaders = nil
		select {
		case <-time.After(refetchPause):
		case <-ctx.Done():
			return got, err
		}
	}
}

func (l *leaderLog) fetchOnce(ctx context.Context, p kafkaops.PartitionInfo, offset int64) (kafkaops.Fetched, error) {
	if err := l.findLeader(ctx, &p); err != nil {
		return kafkaops.Fetched{}, err
	}
	return kafkaops.Fetch(ctx, l.client.Broker(int(p.Leader)), p,
		kafkaops.FetchOptions{Offset: offset, MaxBytes: maxFetchBytes, Committed: l.committed})
}

func (l *leaderLog) findLeader(ctx context.Context, p *kafkaops.PartitionInfo) error {
	if l.leaders == nil {
		topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(l.client), p.Topic)
		if err != nil {
			return err
		}
		l.leaders = map[int32]int32{}
		for _, is := range kafkaops.Partitions(topics) {
			l.leaders[is.Partition] = is.Leader
		}
	}
	p.Leader = l.leaders[p.Partition]
	return nil
}
