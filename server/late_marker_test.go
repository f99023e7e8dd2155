package server

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/coordinator/txn"
	"varve/metadata"
)

// keepsMarkers is a loopback that keeps the requests for markers. It implements txn.Peers.
type keepsMarkers struct {
	loopback
	kept chan kmsg.Request
}

// Ask implements txn.Peers.
func (k *keepsMarkers) Ask(ctx context.Context, id metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	if markers, ok := req.(*kmsg.WriteTxnMarkersRequest); ok {
		k.kept <- markers
	}
	return k.loopback.Ask(ctx, id, req)
}

// TestLateMarker: a connection between two brokers ends, and the coordinator sends its markers
// again on the next one. What the leader has yet to read of the old one comes when the next
// transaction has begun. The client has one epoch for all, so that the marker looks like that of
// the new transaction. It must not commit records that are about to be aborted.
func TestLateMarker(t *testing.T) {
	t.Parallel()
	leader := &keepsMarkers{kept: make(chan kmsg.Request, 100)}
	s, addr := transactionServerWith(t, func(c *Config) { coordinate(t, c, txn.Config{Peers: leader}) })
	leader.server = s

	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	options := []kgo.Opt{kgo.SeedBrokers(addr), kgo.MaxVersions(kversion.V3_6_0()),
		kgo.RecordPartitioner(kgo.ManualPartitioner())}
	producer, err := kgo.NewClient(append(options, kgo.TransactionalID("writer"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()

	write(ctx, t, producer, "a", true)
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "wire", Value: []byte("b")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	// The partition has the marker, or the coordinator would not have let the producer go on.
	late := <-leader.kept
	if _, err := s.Answer(ctx, late); err != nil {
		t.Fatal(err)
	}
	if err := producer.EndTransaction(ctx, kgo.TryAbort); err != nil {
		t.Fatal(err)
	}

	write(ctx, t, producer, "c", true)
	if got, want := copyNext(ctx, t, options, 4), []string{"a", "a", "c", "c"}; !slices.Equal(got, want) {
		t.Errorf("committed are %q, want %q", got, want)
	}
}
