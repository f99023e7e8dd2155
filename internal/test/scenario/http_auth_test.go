package scenario

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"varve/internal/cli/dev"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/secure"
	"varve/internal/test/testpg"
)

// A scraper asks a broker's HTTP port as Prometheus does.
type scraper struct {
	address string
	client  *http.Client
}

func newScraper(t *testing.T, address, authority string) *scraper {
	t.Helper()
	text, err := os.ReadFile(authority)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(text)
	return &scraper{address, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}}
}

// ask returns the answer's text, and an error if its status is not the wanted one. An empty user
// gives no password.
func (s *scraper) ask(path, user, password string, want int) (string, error) {
	r, err := http.NewRequest(http.MethodGet, "https://"+s.address+path, nil)
	if err != nil {
		return "", err
	}
	if user != "" {
		r.SetBasicAuth(user, password)
	}
	answer, err := s.client.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return "", err
	}
	challenged := strings.HasPrefix(answer.Header.Get("WWW-Authenticate"), "Basic ")
	if answer.StatusCode != want || challenged != (want == http.StatusUnauthorized) {
		return "", fmt.Errorf("%s as %q: %s %v, want %d\n%.200s", path, user, answer.Status, answer.Header, want, text)
	}
	return string(text), nil
}

// startFortress starts a broker whose listener and HTTP port encrypt and want a login.
func startFortress(t *testing.T, database string) (*testcli.Program, *dev.DevSecurity) {
	t.Helper()
	users := secure.NewUsers(t)
	c := testcli.BuildCluster(t, testcluster.DefaultIntervals(), users.Option(), testcluster.Database(database),
		testcluster.Set("varve.audit.log", "stderr"))
	return testcli.RunBroker(t, c.Broker(1)), users.DevSecurity
}

// TestMetricsForUsers: with varve.http.security.protocol=SASL_SSL everybody may ask for health, and
// metrics and profiles are for users who may describe the cluster.
func TestMetricsForUsers(t *testing.T) {
	t.Parallel()
	testcli.UseProcesses(t)
	database := testpg.URL(t)
	p, users := startFortress(t, database)
	address := p.Address("http")
	s := newScraper(t, address, users.Authority())
	ask := func(path, user, password string, want int) string {
		t.Helper()
		text, err := s.ask(path, user, password, want)
		if err != nil {
			t.Error(err)
		}
		return text
	}

	ask("/livez", "", "", http.StatusOK)
	ask("/readyz", "", "", http.StatusOK)
	for _, path := range []string{"/metrics", "/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/profile",
		"/debug/pprof/trace"} {
		ask(path, "", "", http.StatusUnauthorized)
	}
	metrics := ask("/metrics", "admin", users.Passwords["admin"], http.StatusOK)
	if !strings.Contains(metrics, `varve_server_certificate_expiry_timestamp_seconds{listener="SASL_SSL"} 1.`) {
		t.Error("no metric says when the certificate expires")
	}
	ask("/metrics", "admin", "guessed", http.StatusUnauthorized) // while the right one is remembered
	ask("/metrics", "nobody", "guessed", http.StatusUnauthorized)

	// A user without the right is told what an administrator has to type.
	why := ask("/metrics", "alice", users.Passwords["alice"], http.StatusForbidden)
	if !strings.Contains(why, "--allow-principal User:alice --operation Describe --cluster") {
		t.Errorf("alice hears %q", why)
	}
	p.Await(t, `"principal":"User:alice","clientHost":"127.0.0.1","listener":"HTTP","api":"GET /metrics"`)
	testcli.RunAdvice(t, why, "security acl create", "--brokers", p.Address("kafka"), "--command-config",
		users.File("admin", "client.properties"))
	testcluster.Eventually(t, processTime, func() error {
		_, err := s.ask("/metrics", "alice", users.Passwords["alice"], http.StatusOK)
		return err
	})

	p.Stop(t)
}
