package scenario

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/metadata"
)

// TestOneBucket: a cluster has one bucket. A broker with another one, or with none, does not start,
// and says what to do: as a leader it would upload where nobody else looks, or begin anew where the
// history has gone on. There may be none yet when it starts.
func TestOneBucket(t *testing.T) {
	t.Parallel()
	url := startTiered(t).url
	other := words("broker --config", testcli.WriteBrokerConfig(t, map[string]string{"node.id": "2",
		"varve.metadata.url": url,
		"varve.bucket.url":   "file://" + t.TempDir()}))
	mustRefuse(t, "give all brokers the same", other...)
	setenv(t, "VARVE_BUCKET_URL", "")
	mustRefuse(t, "varve.bucket.url is not set", other...)
	makeHistory(t, url)
	mustRefuse(t, "varve.bucket.url is not set", other...)
}

// makeHistory is what a broker tells Postgres of an uploaded segment.
func makeHistory(t *testing.T, url string) {
	t.Helper()
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	check(t, err)
	defer s.Close()
	made, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}}}}, false)
	if err != nil || made[0].Err != nil {
		t.Fatal(err, made)
	}
	segment := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: metadata.TopicPartition{TopicID: made[0].ID},
		EndOffset: 10, Uploader: 1, LogBytes: 100, IdxBytes: 10}
	check(t, s.AddIntent(t.Context(), segment))
	check(t, s.CommitSegment(t.Context(), segment, 0))
}
