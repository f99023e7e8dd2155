package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

func TestWhatClientsGetForAnEmptyBatch(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	produce(t, p, "x")
	done, err := p.Append(record.Empty(record.NewBuilder().Add(1, nil, nil).Add(1, nil, nil).Build()), -1, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	acked(t, p, done.LastOffset+1)

	type batch struct {
		first, last int64
		isMarker    bool
	}
	const sameLimit, higherLimit = 1 << 20, 50 << 20
	for _, c := range []struct {
		client   string
		version  int16
		maxBytes int32
		want     batch
	}{
		{"kafka-go", 10, sameLimit, batch{0, 2, true}},
		{"sarama", 10, higherLimit, batch{2, 2, true}},
		{"kafkajs", 11, sameLimit, batch{2, 2, true}},
		{"Java", 12, higherLimit, batch{1, 2, false}},
		{"a repair", 17, sameLimit, batch{1, 2, false}},
	} {
		req := fetchOne(id, 1)
		req.MaxBytes = c.maxBytes
		req.Topics[0].Topic = "t"
		data := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, c.version).Topics[0].Partitions[0].RecordBatches
		b, rest, err := record.Split(data)
		if err != nil || len(rest) > 0 {
			t.Fatalf("%s: %d bytes are not one batch: %v", c.client, len(data), err)
		}
		if got := (batch{b.BaseOffset(), b.LastOffset(), b.Control()}); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.client, got, c.want)
		}
	}
}
