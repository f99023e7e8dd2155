package postgres_test

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestEndpointsAreOfOneRegistration: a broker goes back to a release that knows host and port
// alone. It registers without touching the endpoints that the newer one told, which are not where
// it listens.
func TestEndpointsAreOfOneRegistration(t *testing.T) {
	url := testpg.URL(t)
	s := openURL(t, url)
	b := newBroker(1).join(t, s) // the cluster begins at the level of the first release
	b.Endpoints = []metadata.Endpoint{
		{Listener: "INTERNAL", Host: "localhost", Port: b.Port, Security: metadata.Plaintext},
		{Listener: "EXTERNAL", Host: "world.test", Port: 9092, Security: metadata.Plaintext}}
	b.join(t, s)
	if got := snapshot(t, s).Brokers[1].Endpoints; !slices.Equal(got, b.Endpoints) {
		t.Fatalf("told %+v, stored %+v", b.Endpoints, got)
	}

	// What release 4e95ecd writes when it registers.
	exec(t, connect(t, url), `UPDATE broker SET epoch = epoch + 1, incarnation = $1,
		host = 'old.test', port = 9000`, uuid.New())
	old := snapshot(t, s).Brokers[1]
	if at, found := old.Endpoint("EXTERNAL"); !found || at.Host != "old.test" || at.Port != 9000 {
		t.Errorf("clients are sent to %+v", at)
	}

	// The newer release again.
	b.Incarnation = uuid.New()
	if _, err := s.Register(t.Context(), b.Registration); err != nil {
		t.Fatal(err)
	}
	if got := snapshot(t, s).Brokers[1].Endpoints; !slices.Equal(got, b.Endpoints) {
		t.Errorf("told %+v, stored %+v", b.Endpoints, got)
	}
}
