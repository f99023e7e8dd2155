package server

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/coordinator/txn"
	"varve/metadata"
)

// holdsMarkers is a loopback that holds requests for markers back. It implements txn.Peers.
type holdsMarkers struct {
	loopback
	held    chan struct{} // gets an element for each request
	release chan struct{} // closed when they may pass
}

// Ask implements txn.Peers.
func (h *holdsMarkers) Ask(ctx context.Context, id metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	if _, ok := req.(*kmsg.WriteTxnMarkersRequest); ok {
		h.held <- struct{}{}
		select {
		case <-h.release:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h.loopback.Ask(ctx, id, req)
}

// TestFencedProducerGetsNoAcknowledgement: a leader takes the batches of an open transaction until
// it has the abort marker. So the next producer with the id gets no answer before that.
func TestFencedProducerGetsNoAcknowledgement(t *testing.T) {
	t.Parallel()
	for name, versions := range map[string]*kversion.Versions{
		"an epoch for each transaction": kversion.Stable(),
		"the same epoch":                kversion.V3_6_0(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader := &holdsMarkers{held: make(chan struct{}, 100), release: make(chan struct{})}
			s, addr := transactionServerWith(t, func(c *Config) { coordinate(t, c, txn.Config{Peers: leader}) })
			leader.server = s
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			fenced := beginWriting(ctx, t, addr, "writer", kgo.MaxVersions(versions))

			successor, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.TransactionalID("writer"))
			if err != nil {
				t.Fatal(err)
			}
			defer successor.Close()
			initialized := make(chan error, 1)
			go func() {
				_, _, err := successor.ProducerID(ctx)
				initialized <- err
			}()

			<-leader.held
			if err := fenced.ProduceSync(ctx, &kgo.Record{Topic: "wire"}).FirstErr(); err != nil {
				t.Fatalf("a record before the marker: %v", err)
			}
			if len(initialized) > 0 {
				t.Error("the successor is initialized, and the fenced producer's record is acknowledged")
			}

			close(leader.release)
			if err := <-initialized; err != nil {
				t.Fatal(err)
			}
			late := fenced.ProduceSync(ctx, &kgo.Record{Topic: "wire", Partition: 1}).FirstErr()
			if !errors.Is(late, kerr.InvalidProducerEpoch) {
				t.Errorf("a record after the successor's start: %v", late)
			}
		})
	}
}
