package cli_test

import (
	"os"
	"path/filepath"
	"testing"
)

// TestTheAuthorityKeepsItsName: a certificate named ca would take the place of the authority's, and
// no client would trust the cluster any more.
func TestTheAuthorityKeepsItsName(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "certs")
	const refusal = "is that of the authority"
	mustRefuse(t, refusal, "certs", dir, "ca")
	if _, err := os.Stat(dir); err == nil {
		t.Error("a refused name has left files")
	}

	mustSay(t, "", "certs", dir, "broker.test")
	before, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	check(t, err)
	for _, args := range [][]string{{"ca"}, {"CA", "10.0.0.1"}, {"--name", "Ca"}} {
		mustRefuse(t, refusal, append([]string{"certs", dir}, args...)...)
	}
	if after, err := os.ReadFile(filepath.Join(dir, "ca.pem")); err != nil || string(after) != string(before) {
		t.Errorf("the authority has another certificate: %v", err)
	}
}

// TestNoCertificateIsBornExpired: such a one would replace the file of a broker.
func TestNoCertificateIsBornExpired(t *testing.T) {
	t.Parallel()
	for _, days := range []string{"0", "-1", "200000"} {
		mustRefuse(t, "--days", "certs", t.TempDir(), "broker.test", "--days", days)
	}
}
