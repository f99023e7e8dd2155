package broker

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/bucket/objstore"
	"varve/internal/config/feature"
	"varve/internal/protocol"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/tiering"
)

// unshippedTimeout is how long a backup waits for a broker's commit records.
const unshippedTimeout = 2 * time.Second

func (b *broker) tailInterval() time.Duration {
	if b.bucket == nil {
		return 0
	}
	return b.current().TailInterval
}

// A backupSource is the database, together with the commit records that only the brokers have.
type backupSource struct{ b *broker }

// Dump implements backup.Source. The dump may have offsets of transactions that no tail has yet. It stores their
// records, so that a restore can take those offsets back.
func (s backupSource) Dump(ctx context.Context, segmentsSince time.Time,
	table func(name string, columns []string, rows func(w io.Writer) error) error) (metadata.Moment, error) {
	moment, err := s.b.store.Dump(ctx, segmentsSince, table)
	if err != nil {
		return moment, err
	}
	unshipped := commits.Unshipped{Incarnation: s.b.owner.Restore, Records: s.b.unshippedCommits(ctx)}
	if len(unshipped.Records) == 0 {
		return moment, nil
	}
	var object bytes.Buffer
	w := gzip.NewWriter(&object)
	if err := errors.Join(json.NewEncoder(w).Encode(unshipped), w.Close()); err != nil {
		return moment, err
	}
	return moment, s.b.bucket.Put(ctx, commits.UnshippedKey, bytes.NewReader(object.Bytes()),
		tiering.PutOptions{Size: int64(object.Len()), CRC32C: crc32.Checksum(object.Bytes(), objstore.Castagnoli)})
}

// unshippedCommits leaves out the brokers that do not respond: a backup must not depend on them.
func (b *broker) unshippedCommits(ctx context.Context) []commits.Record {
	ctx, cancel := context.WithTimeout(ctx, unshippedTimeout)
	defer cancel()
	im := b.publisher.Image()
	ids := slices.Collect(maps.Keys(im.Brokers))
	found := make([][]commits.Record, len(ids))
	var requests sync.WaitGroup
	for i, id := range ids {
		if id == b.slowPeers.self {
			found[i], _ = b.commits.Unshipped(0)
		} else if im.Live(id) && im.CheckLevel(feature.CommitRecords) == nil {
			requests.Go(func() {
				req := &kmsg.WriteTxnMarkersRequest{Version: 2}
				protocol.UnshippedCommits.Set(&req.UnknownTags, nil)
				resp, _ := b.slowPeers.Ask(ctx, id, req)
				if resp, ok := resp.(*kmsg.WriteTxnMarkersResponse); ok {
					_ = protocol.UnshippedCommits.GetJSON(&resp.UnknownTags, &found[i])
				}
			})
		}
	}
	requests.Wait()
	return slices.Concat(found...)
}
