package postgres_test

import (
	neturl "net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A commit comes while its shard is being taken over. It waits for the outcome, and is refused: the
// next coordinator would not know of it.
func TestOffsetsAgainstATakeover(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	epoch := shardOwner(t, s)

	takeover := connect(t, url)
	exec(t, takeover, `BEGIN`)
	exec(t, takeover, `UPDATE coordinator_shard SET epoch = epoch + 1`)
	commit := metadata.OffsetCommit{GroupID: "g", Offset: metadata.Offset{TopicPartition: tp, Offset: 1}}
	done := make(chan error, 1)
	go func() { done <- commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{commit}) }()
	awaitWaiting(t, url, 1)
	exec(t, takeover, `COMMIT`)
	wantKafka(t, <-done, kerr.NotCoordinator)
}

// A commit waits for a lock when its connection breaks. Postgres goes on with its statements later,
// and must not commit them: the coordinator may have stored a newer offset by then.
func TestOffsetsThatWereGivenUpAreNotCommitted(t *testing.T) {
	url := testpg.URL(t)
	proxied, err := neturl.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	link := testcluster.StartProxy(t, proxied.Host)
	proxied.Host = link.Addr()
	s := openURL(t, proxied.String())
	tp, _ := led(t, s)
	epoch := shardOwner(t, s)
	commit := func(offset int64) error {
		o := metadata.Offset{TopicPartition: tp, Offset: offset}
		return commitOffsets(t.Context(), s, 3, epoch, []metadata.OffsetCommit{{GroupID: "g", Offset: o}})
	}
	if err := commit(10); err != nil {
		t.Fatal(err)
	}

	other := connect(t, url)
	exec(t, other, `BEGIN`)
	exec(t, other, `SELECT FROM grp_offset FOR UPDATE`)
	done := make(chan error, 1)
	go func() { done <- commit(20) }()
	awaitWaiting(t, url, 1)
	link.Cut(testcluster.Refused)
	if err := <-done; err == nil {
		t.Fatal("committed without a connection")
	}

	// The transaction that was given up holds its shard until it ends.
	exec(t, other, `ROLLBACK`)
	exec(t, other, `SELECT FROM coordinator_shard FOR UPDATE`)
	if offset := testpg.Count(t, url, `SELECT off FROM grp_offset`); offset != 10 {
		t.Errorf("offset %d", offset)
	}
}
