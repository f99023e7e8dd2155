package scenario

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestSearchesFindTheOldestRecordInsideABatch: no header tells of hour 5, and a search skips the segments whose minimum
// timestamp is later.
func TestSearchesFindTheOldestRecordInsideABatch(t *testing.T) {
	t.Parallel()
	for _, transactional := range []bool{false, true} {
		t.Run(fmt.Sprint("transactional=", transactional), func(t *testing.T) {
			t.Parallel()
			c := startTiered(t, keepRecords)
			c.create(fastUploads)
			options := []kgo.Opt{kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.Lz4Compression())}
			if transactional {
				options = append(options, kgo.TransactionalID("job"))
			}
			producer := c.newClient(options...)

			if transactional {
				check(t, producer.BeginTransaction())
			}
			for _, hours := range [][]int{{10, 11}, {20, 5, 21}, {30, 31}} {
				for _, hour := range hours {
					r := &kgo.Record{Value: fmt.Appendf(nil, "n%d %500s", hour, ""), Timestamp: march(hour)}
					producer.Produce(t.Context(), r, nil)
				}
				check(t, producer.Flush(t.Context()))
			}
			if transactional {
				check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
			}

			const live = `SELECT count(*) FROM remote_segment WHERE state = 1 AND `
			c.awaitCount(1, live+`base_offset <= 6 AND end_offset > 6`)
			c.awaitCount(1, live+fmt.Sprint(`min_timestamp = `, march(5).UnixMilli()))
			wantNumbered(t, "the hour", c.ask("topic consume flights -f %v -o @2024-03-01T05:00:1h"), 5)
		})
	}
}
