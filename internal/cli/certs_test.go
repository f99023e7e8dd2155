package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheAuthorityKeepsItsName: a certificate named ca would take the place of the authority's, and
// no client would trust the cluster any more.
func TestTheAuthorityKeepsItsName(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	run := func(args ...string) error {
		_, err := runVarve(t, append([]string{"certs", dir}, args...)...)
		return err
	}

	if err := run("ca"); err == nil {
		t.Error("the first certificate is named as the authority")
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("a refused name has left files")
	}

	if err := run("broker.test"); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"ca"}, {"CA", "10.0.0.1"}, {"--name", "Ca"}} {
		if err := run(args...); err == nil || !strings.Contains(err.Error(), "is that of the authority") {
			t.Errorf("varve certs DIR %v: %v", args, err)
		}
	}
	if after, err := os.ReadFile(filepath.Join(dir, "ca.pem")); err != nil || string(after) != string(before) {
		t.Errorf("the authority has another certificate: %v", err)
	}
}

// TestNoCertificateIsBornExpired: such a one would replace the file of a broker.
func TestNoCertificateIsBornExpired(t *testing.T) {
	for _, days := range []string{"0", "-1", "200000"} {
		_, err := runVarve(t, "certs", t.TempDir(), "broker.test", "--days", days)
		if err == nil || !strings.Contains(err.Error(), "--days") {
			t.Errorf("--days %s: %v", days, err)
		}
	}
}
