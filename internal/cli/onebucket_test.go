package cli

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/metadata/postgres"
)

// TestOneBucket: a cluster has one bucket. A broker with another one, or with none, does not start,
// and says what to do: as a leader it would upload where nobody else looks, or begin anew where the
// history has gone on. There may be none yet when it starts.
func TestOneBucket(t *testing.T) {
	url := testpg.URL(t)
	p := startProgram(t, brokerArguments(t, t.TempDir(), url)...)
	p.await(t, "ready ")
	other := brokerArguments(t, t.TempDir(), url)
	t.Setenv("VARVE_NODE_ID", "2")
	refused(t, other, "give all brokers the same")
	t.Setenv("VARVE_BUCKET_URL", "")
	refused(t, other, "varve.bucket.url is not set")
	makeHistory(t, url)
	refused(t, other, "varve.bucket.url is not set")
}

func refused(t *testing.T, args []string, why string) {
	t.Helper()
	p := startProgram(t, args...)
	if err := p.end(t); err == nil || !strings.Contains(p.said(), why) {
		t.Errorf("%v\n%s", err, p.said())
	}
}

// makeHistory is what a broker tells Postgres of an uploaded segment.
func makeHistory(t *testing.T, url string) {
	t.Helper()
	s, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	made, err := s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "flights",
		Assignment: [][]metadata.BrokerID{{1}}}}, false)
	if err != nil || made[0].Err != nil {
		t.Fatal(err, made)
	}
	segment := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: metadata.TopicPartition{TopicID: made[0].ID},
		EndOffset: 10, Uploader: 1, LogBytes: 100, IdxBytes: 10}
	if err := s.AddIntent(t.Context(), segment); err != nil {
		t.Fatal(err)
	}
	if err := s.CommitSegment(t.Context(), segment, 0); err != nil {
		t.Fatal(err)
	}
}
