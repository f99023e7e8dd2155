//go:build e2e && linux

package memory

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestBackgroundWorkStaysWithinTheLimit produces to three replicas until every broker has uploaded segments, and has
// compacted a local log with more offsets than its map holds.
func TestBackgroundWorkStaysWithinTheLimit(t *testing.T) {
	testenv.All(t)
	const partitions, producers, keyedBatches = 24, 96, 50
	s := startCluster(t, 3)
	s.create(t, "tiered", partitions, map[string]*string{"segment.bytes": new(fmt.Sprint(8 * mb)),
		"local.retention.ms": new("1")})
	s.create(t, "compacted", 1, map[string]*string{"cleanup.policy": new("compact"),
		"remote.storage.enable": new("false"), "segment.bytes": new(fmt.Sprint(32 * mb))})

	random := make([]byte, mb/2-100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // never fails
	text := batchOf(record.None, hex.AppendEncode(nil, random), false)
	keyed := record.NewBuilder()
	for key := range uint32(60_000) {
		keyed.Add(1, binary.BigEndian.AppendUint32(nil, key), []byte{})
	}
	writers := []client{s.toLeader("compacted", 0, keyed.Build(), keyedBatches)}
	for p := range int32(partitions) {
		writers = append(writers, s.toLeader("tiered", p, text, 1))
	}

	var done atomic.Bool
	s.measure(t, 1+producers, func(ctx context.Context, i int) (err error) {
		if i > 0 {
			for err == nil && !done.Load() {
				err = writers[1+i%partitions](ctx, i)
				next := time.Now().Truncate(burstInterval).Add(burstInterval)
				time.Sleep(time.Until(next)) //lint:allow test-sleep the pace of a client, not a synchronization
			}
			return err
		}
		defer done.Store(true)
		if err := writers[0](ctx, 0); err != nil {
			return err
		}
		for _, b := range s.cluster.Brokers() {
			testcluster.Eventually(t, timeout, func() error {
				uploaded := b.Metric(t, "varve_tier_copy_segments_total")
				if removed := b.Metric(t, "varve_replica_cleaner_removed_records_total"); uploaded < 8 || removed == 0 {
					return fmt.Errorf("%.0f segments are uploaded, %.0f records compacted away", uploaded, removed)
				}
				return nil
			})
		}
		return nil
	})
}

// burstInterval is how often all producers send at once. Without pauses they would fill the disk.
const burstInterval = 2 * time.Second

// toLeader sends a batch so many times to the leader of a partition.
func (s *scene) toLeader(topic string, partition int32, b record.Batch, requests int) client {
	request := produceRequest(topic, b, partition, partition+1)
	return func(ctx context.Context, _ int) error {
		for ctx.Err() == nil {
			topics, err := s.admin.ListTopics(ctx, topic)
			if err != nil {
				return err
			}
			leader := scene{broker: s.cluster.Broker(int(max(topics[topic].Partitions[partition].Leader, 1)))}
			if err := leader.repeat(request, requests, nil)(ctx, 0); !kerr.IsRetriable(err) {
				return err
			}
		}
		return ctx.Err()
	}
}
