package postgres_test

import (
	"testing"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestChooseBucket: of brokers that start at once with different buckets, one chooses. It may
// correct itself until the cluster uses the bucket.
func TestChooseBucket(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	conn := connect(t, url)
	if _, err := s.ClusterID(t.Context()); err != nil {
		t.Fatal(err)
	}
	const yes, wait, no = "chosen", "another one is choosing", "claimed"
	ask := func(id metadata.BrokerID, want, when string) {
		t.Helper()
		got := wait
		switch chosen, claimed, err := s.ChooseBucket(t.Context(), id); {
		case err != nil:
			t.Fatal(err)
		case chosen:
			got = yes
		case claimed:
			got = no
		}
		if got != want {
			t.Errorf("broker %d, %s: %s, want %s", id, when, got, want)
		}
	}
	claim := func() {
		t.Helper()
		if err := s.ClaimBucket(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	ask(1, yes, "first")
	ask(2, wait, "second, before the first has registered")
	newBroker(1).join(t, s)
	newBroker(2).join(t, s)
	ask(1, yes, "again, for its write had failed")
	exec(t, conn, `UPDATE cluster SET bucket_at = bucket_at - interval '2 minutes'`)
	ask(2, yes, "long after the first has chosen and written nothing")
	claim()
	ask(2, no, "with another place, while others are live")
	without := func(want bool, when string) {
		t.Helper()
		if may, err := s.DoWithoutBucket(t.Context(), 1); err != nil || may != want {
			t.Errorf("broker 1 may do without a bucket %s: %v, %v", when, may, err)
		}
	}
	without(false, "while others have one")

	// These have registered as a broker of the first release does.
	exec(t, conn, `UPDATE broker SET endpoints_epoch = -1`)
	without(true, "while the others are of a release that does not say when it gives the bucket up")
	claim()

	exec(t, conn, `UPDATE broker_lease SET expires_at = '-infinity'`)
	ask(1, yes, "with another place, alone")

	claim()
	without(true, "alone")
	ask(2, yes, "in a cluster that has none any more")
	claim()

	tp := metadata.TopicPartition{TopicID: topic(t, s, "flights", []metadata.BrokerID{1})}
	upload(t, s, tp, 0, 10)
	without(false, "when there is history")
	ask(1, no, "when there is history")
}
