package cli_test

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/internal/cli/certs"
	"varve/internal/cli/doctor"
	"varve/internal/store/postgres"
	"varve/internal/test/testcli"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestCommandsAgreeOnCertificates: the broker, config check and doctor find the same faults.
func TestCommandsAgreeOnCertificates(t *testing.T) {
	t.Parallel()
	testcli.UseProcesses(t)
	dir, database := t.TempDir(), testpg.URL(t)
	issue := func(dir, name string, lifetime time.Duration, hosts ...string) string {
		path, err := certs.MakeCertificate(dir, name, append(hosts, "127.0.0.1"), lifetime)
		check(t, err)
		return path
	}
	settings := func(id, keystore string) string {
		return writeText(t, "varve.properties", strings.Join([]string{"node.id=" + id, "log.dirs=" + t.TempDir(),
			"varve.http.listen=127.0.0.1:0", "varve.metadata.url=" + database, "listeners=SSL://127.0.0.1:0",
			"ssl.client.auth=required", "ssl.keystore.location=" + keystore,
			"ssl.truststore.location=" + filepath.Join(dir, "ca.pem")}, "\n"))
	}
	expired := settings("1", issue(dir, "old", -time.Hour))
	mustRefuse(t, "expired at", "config", "check", expired)
	mustRefuse(t, "expired at", "broker", "--config", expired)

	// The file's certificate does not matter where a dynamic setting has replaced it.
	store, err := postgres.Open(t.Context(), postgres.Config{URL: database, Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer store.Close()
	check(t, store.AlterConfigs(t.Context(), metadata.ConfigResource{Broker: 1}, []metadata.ConfigEdit{{
		Name:  "listener.name.ssl.ssl.keystore.location",
		Value: new(issue(dir, "new", time.Hour, "broker.invalid"))}}, false))
	_, addr := testcli.StartConfigured(t, expired)

	// Without an authorizer, certificates are locked too, except the broker's.
	as := func(name, command string) []string {
		return words(command, "--brokers", addr, "--command-config", writeText(t, "client.properties",
			"security.protocol=SSL\nssl.keystore.location="+issue(dir, name, time.Hour)+
				"\nssl.truststore.location="+filepath.Join(dir, "ca.pem")))
	}
	mustRefuse(t, "brokers connect", as("admin", "security user lock CN=new")...)
	mustSay(t, "NAME", as("alice", "topic list")...)
	mustSay(t, "locked", as("admin", "security user lock CN=alice")...)
	mustRefuse(t, "", as("alice", "topic list")...)

	issue(dir, "new", time.Hour)
	found, _ := doctorSays(t, "--config", expired)
	wantDiagnosis(t, found["listener SSL"], doctor.DiagnosisWarning, "lacks the name broker.invalid")

	foreign := settings("2", issue(t.TempDir(), "foreign", time.Hour))
	mustRefuse(t, "would not trust", "config", "check", foreign)
	mustRefuse(t, "would not trust", "broker", "--config", foreign)
	found, _ = doctorSays(t, "--config", foreign)
	wantDiagnosis(t, found["certificate of SSL"], doctor.DiagnosisError, "would not trust")
}
