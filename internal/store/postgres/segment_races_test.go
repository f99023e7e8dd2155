package postgres_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testpg"
)

// An upload ends while another leader is being elected. Its commit waits for the outcome, and is
// refused: the next leader may have other records at these offsets.
func TestCommitSegmentAgainstAnElection(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	tp, _ := led(t, s)
	seg := newSegment(tp, 0, 10)
	if err := s.AddIntent(t.Context(), seg); err != nil {
		t.Fatal(err)
	}

	election := connect(t, url)
	exec(t, election, `BEGIN`)
	exec(t, election, `UPDATE partition SET leader_epoch = leader_epoch + 1`)
	done := make(chan error, 1)
	go func() { done <- s.CommitSegment(t.Context(), seg, 0) }()
	await(t, "the commit waits or ends", func() bool {
		return len(done) > 0 || testpg.Count(t, url, `SELECT count(*) FROM pg_stat_activity
			WHERE wait_event_type = 'Lock' AND datname = current_database()`) > 0
	})
	exec(t, election, `COMMIT`)
	wantKafka(t, <-done, kerr.FencedLeaderEpoch)
}
