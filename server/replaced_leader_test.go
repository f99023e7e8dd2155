package server

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/fetch"
	"varve/ingest"
	"varve/metadata"
)

// TestMarkersThatDoNotCome: a leader that is cut off does not get the markers of a producer's last
// transaction. The producer's next request is for several partitions. Its client must have an
// answer before it gives the request up, or it sends it there again and again.
func TestMarkersThatDoNotCome(t *testing.T) { synctest.Test(t, testMarkersThatDoNotCome) }

func testMarkersThatDoNotCome(t *testing.T) {
	m := newMiniature(t, 0, nil)
	m.open(1, t.TempDir(), nil)
	const partitions = 3
	topic := m.create("wire", partitions, nil, 1)
	producer := ingest.New(m.nodes[1].parts, &scriptedJoin{join: func() error { return nil }}, nil)
	write := func(t *testing.T, as metadata.Producer, implied bool, want error) {
		t.Helper()
		var requests []ingest.PartitionRequest
		for p := range int32(partitions) {
			requests = append(requests, ingest.PartitionRequest{
				TopicPartition: metadata.TopicPartition{TopicID: topic, Partition: p},
				Records:        transactionalBatch(as, 0)})
		}
		txn := ingest.Transaction{ID: "writer", Implied: implied}
		pending := producer.Append(t.Context(), -1, 10, txn, requests, time.Now())
		for _, r := range pending.Wait(t.Context(), testTimeout) {
			if !errors.Is(r.Err, want) {
				t.Errorf("epoch %d: %v, want %v", as.Epoch, r.Err, want)
			}
		}
	}

	for i, c := range []struct {
		name    string
		implied bool
		want    error
	}{
		{"an epoch for each transaction", true, kerr.ConcurrentTransactions},
		{"a client of Kafka 3.7, which takes the other error for final", false, kerr.NotEnoughReplicas},
	} {
		write(t, metadata.Producer{ID: int64(i)}, c.implied, nil)
		began := time.Now()
		write(t, metadata.Producer{ID: int64(i), Epoch: 1}, c.implied, c.want)
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("%s: the answer took %v", c.name, took)
		}
	}
}

// TestAReplacedLeaderSendsClientsAway: others lead what this broker's image still gives to it.
func TestAReplacedLeaderSendsClientsAway(t *testing.T) {
	m := newMiniature(t, 2, nil)
	shared := m.create("shared", 1, nil, 1, 2)
	own := m.create("own", 1, nil, 1)
	cut := m.nodes[1]
	check := func(what string, topic metadata.TopicID, want error) {
		t.Helper()
		tp := metadata.TopicPartition{TopicID: topic}
		wrote := ingest.New(cut.parts, nil, nil).Append(t.Context(), 1, 10, ingest.Transaction{},
			[]ingest.PartitionRequest{{TopicPartition: tp, Records: plainBatch()}}, time.Now()).
			Wait(t.Context(), testTimeout)[0]
		read := fetch.New(cut.parts, nil).Fetch(t.Context(), &fetch.Request{MaxBytes: 1 << 20,
			Partitions: []fetch.PartitionRequest{{TopicPartition: tp, MaxBytes: 1 << 20, CurrentLeaderEpoch: -1,
				LastFetchedEpoch: -1}}})[0]
		read.Records.Release()
		if !errors.Is(wrote.Err, want) || !errors.Is(read.Err, want) {
			t.Errorf("%s: a producer hears %v, a consumer %v, want %v", what, wrote.Err, read.Err, want)
		}
	}

	check("before", shared, nil)
	cut.replaced.Store(true)
	check("another broker has all records", shared, kerr.NotLeaderForPartition)
	check("no other broker can lead", own, nil)
	cut.replaced.Store(false)
	check("the image is current again", shared, nil)
}

func plainBatch() []byte {
	return record.NewBuilder().Add(time.Now().UnixMilli(), nil, []byte("v")).Build()
}
