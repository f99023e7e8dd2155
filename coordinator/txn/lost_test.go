package txn

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

func TestACommitWaitsUntilItIsKnownWhetherRecordsAreLost(t *testing.T) {
	t.Parallel()
	offline := metadata.Partition{Leader: metadata.NoBroker}
	rebuilt := metadata.Partition{Recovery: metadata.Recovering}
	for name, test := range map[string]struct {
		state   metadata.Partition // of p0
		topic   string
		written metadata.TopicPartition
		commit  bool
		want    *kerr.Error
	}{
		"offline":           {offline, "t", p0, true, kerr.ConcurrentTransactions},
		"being rebuilt":     {rebuilt, "t", p0, true, kerr.ConcurrentTransactions},
		"led":               {metadata.Partition{}, "t", p0, true, nil},
		"whole in a bucket": {metadata.Partition{Leader: metadata.NoBroker, BucketInSync: true}, "t", p0, true, nil},
		"deleted":           {offline, metadata.DeletedPrefix + topic.String(), p0, true, nil},
		"only used earlier": {offline, "t", p1, true, nil},
		"an abort":          {offline, "t", p0, false, nil},
	} {
		s := newStage(t)
		producer := s.initialize(noID).value
		s.add(implied, producer, p0)
		producer = s.finish(producer, true, true).value
		s.add(implied, producer, test.written)

		image := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{
			topic: {ID: topic, Name: test.topic, Partitions: []*metadata.Partition{&test.state, {}}}}}
		reply := coordinator.NewReply[metadata.Producer]()
		s.send(finish{reply: reply, producer: producer, commit: test.commit, renews: true, image: image})
		want(t, name, heard(reply).err, test.want)
		want(t, name+": it still runs", s.machine.ongoing(), test.want != nil)
	}
}

// The store has aborted the transaction, and the coordinator loads the row again.
func TestAProducerGoesOnAfterALoss(t *testing.T) {
	t.Parallel()
	for name, scope := range map[string]scope{"epoch bumps": implied, "one epoch": declared} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, renews := newStage(t), scope == implied
			producer := s.initialize(noID).value
			s.add(scope, producer, p0, p1)
			s.machine = restore(txnrow.AbortEverywhere(s.postgres), s.now, expiry, s.moment())
			s.send(tick{})

			next := metadata.Producer{ID: producer.ID, Epoch: producer.Epoch + 1}
			want(t, "markers", s.delivered,
				[]metadata.Decision{{Producer: next, Fences: true, Left: []metadata.TopicPartition{p0, p1}}})
			want(t, "a further partition", s.add(scope, producer, p2).err, kerr.ProducerFenced)
			if renews {
				want(t, "commit", s.finish(producer, true, true).err, kerr.InvalidTxnState)
				want(t, "abort", s.finish(producer, false, true).value, next)
			} else {
				want(t, "commit", s.finish(producer, true, false).err, kerr.ProducerFenced)
				want(t, "the next epoch", s.initialize(producer).value, next)
			}
			want(t, "the next transaction", s.add(scope, next, p0), outcome[struct{}]{})
			want(t, "its commit", s.finish(next, true, renews).err, nil)
		})
	}
}
