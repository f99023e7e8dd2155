package postgres_test

import (
	"testing"
	"time"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// All brokers die at once, and one of three does not come back. What was acknowledged is on the
// disks of the two others: they lead everything.
func TestTwoOfThreeComeBack(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	brokers := map[metadata.BrokerID]*broker{}
	for id := metadata.BrokerID(1); id <= 3; id++ {
		brokers[id] = newBroker(id)
		brokers[id].Durable = true
		brokers[id].join(t, s)
	}

	id := topic(t, s, "flights", ids{1, 2, 3}, ids{2, 3, 1}, ids{3, 1, 2})
	epoch := acquire(t, s, 1, time.Minute)

	for _, back := range (ids{1, 2}) {
		brokers[back].reborn(t, s)
		brokers[back].beat(t, s, time.Minute)
	}

	x := metadata.Suspicion{By: 1, ByEpoch: brokers[1].epoch, Suspect: 3, Epoch: brokers[3].epoch}
	if fenced, err := s.FenceSuspect(t.Context(), x); err != nil || !fenced {
		t.Fatal(fenced, err)
	}
	pass(t, s, epoch)

	for _, p := range snapshot(t, s).Topics[id].Partitions {
		if p.Leader != 1 && p.Leader != 2 || len(p.ISR) != 2 {
			t.Errorf("leader %d, ISR %v", p.Leader, p.ISR)
		}
	}
}

// A broker that dies once more while it starts stays in sync by the metadata, and keeps nobody else
// from it.
func TestWhoDiesWhileStartingKeepsNobodyOut(t *testing.T) {
	s := openURL(t, testpg.URL(t))
	brokers := map[metadata.BrokerID]*broker{}
	for id := metadata.BrokerID(1); id <= 3; id++ {
		brokers[id] = newBroker(id)
		brokers[id].Durable = true
		brokers[id].join(t, s)
	}
	id := topic(t, s, "flights", ids{1, 2, 3})
	tp := metadata.TopicPartition{TopicID: id}
	alter := func(isr ...metadata.BrokerID) {
		t.Helper()
		out, err := s.AlterISR(t.Context(), 1, brokers[1].epoch,
			[]metadata.ISRChange{isrChange(snapshot(t, s).Partition(tp), isr...)})
		if err != nil || out[0].Err != nil {
			t.Fatal(err, out)
		}
	}
	alter(1, 2)
	brokers[2].reborn(t, s)
	if p := snapshot(t, s).Partition(tp); len(p.ISR) != 2 {
		t.Fatalf("%+v", p)
	}
	alter(1, 2, 3)
}
