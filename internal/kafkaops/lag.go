package kafkaops

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Lag returns how far a committed offset is behind the end of its partition. As in Kafka's tools,
// records that retention has removed count too. A client may commit beyond the end: that is no lag.
func Lag(committed, end int64) int64 { return max(end-committed, 0) }

// maxSkipped is over how many batches without a record the search for the next one goes.
const maxSkipped = 3

// AgeAt returns how many seconds old the first record at a place is; nil: that is not known. end is
// the end of the partition.
func AgeAt(ctx context.Context, client *kgo.Client, at FetchPlace, end int64) *int64 {
	for range maxSkipped {
		if at.Offset >= end {
			return new(int64) // only markers of transactions are left
		}
		answer, err := FetchOnce(ctx, client, at, false)
		if err != nil {
			return nil
		}
		found, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: at.Offset, Topic: at.Topic,
			Partition: at.Partition}, answer, kgo.DefaultDecompressor(), nil)
		if len(found.Records) > 0 {
			age := max(int64(time.Since(found.Records[0].Timestamp).Seconds()), 0)
			return &age
		}
		if found.Err != nil || next <= at.Offset {
			return nil
		}
		at.Offset = next
	}
	return nil
}
