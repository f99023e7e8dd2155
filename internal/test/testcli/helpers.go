package testcli

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// NewClient returns a Kafka client that is quick to ask for metadata again.
func NewClient(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	quick := []kgo.Opt{kgo.SeedBrokers(addr), kgo.MetadataMinAge(50 * time.Millisecond)}
	client, err := kgo.NewClient(append(quick, options...)...)
	Check(t, err)
	t.Cleanup(client.Close)
	return client
}

// MustProduce writes a record to the client's default topic.
func MustProduce(t *testing.T, client *kgo.Client, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), ProcessTime)
	defer cancel()
	Check(t, client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
}

// GoneServer returns an address at which connections end at once, as with a server that is away.
// The test holds it, so that nobody else listens there.
func GoneServer(t *testing.T) string {
	t.Helper()
	p := testcluster.StartProxy(t, "")
	p.Cut(testcluster.Refused)
	return p.Addr()
}

// ProxiedDatabase returns a proxy to a database, which the test can cut, and the URL that leads through it.
func ProxiedDatabase(t *testing.T, database string) (*testcluster.Proxy, string) {
	t.Helper()
	u, err := url.Parse(database)
	Check(t, err)
	link := testcluster.StartProxy(t, u.Host)
	u.Host = link.Addr()
	return link, u.String()
}

// WriteText writes a new file, and returns its path.
func WriteText(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	Check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Eventually waits until done returns nil.
func Eventually(t *testing.T, done func() error) {
	t.Helper()
	Check(t, testwait.Retry(ProcessTime, 10*time.Millisecond, done))
}

// Check ends the test if err is not nil.
func Check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
