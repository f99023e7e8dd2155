package scenario

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/cli/certs"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testoauth"
)

func TestTableCommands(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	provider := testoauth.Start(t)
	settings := provider.Settings()
	settings["varve.table.enable"], settings["varve.table.commit.interval.ms"] = "true", "100"
	r := startAPIRig(t, settings)
	r.fill("wages", 1, threeRecords()...)
	wages := admin.TopicResource("wages")

	mustSay(t, `"rows": 3,`, r.as("admin", "table describe wages --wait --format json")...)
	mustRefuse(t, `no topic "none"`, r.as("admin", "table describe none --wait")...)
	mustSay(t, "no tables", r.as("alice", "table list")...)
	r.needs("table describe wages", kmsg.ACLOperationDescribe, wages)
	mustSay(t, "wages ready 3 0", r.as("alice", "table list")...)
	mustSay(t, "COLUMNS need READ", r.as("alice", "table describe wages")...)
	r.allow(kmsg.ACLOperationRead, wages)
	mustSay(t, "list<struct<key: string, value: binary>>", r.as("alice", "table describe wages")...)
	mustSay(t, "LOCATION s3://", r.as("alice", "table describe wages")...)
	r.needs("table rebuild wages", kmsg.ACLOperationAlterConfigs, wages)
	mustSay(t, "removes up to 2 rows", r.as("alice", "table rebuild wages --drop-rows 2 --dry-run")...)
	mustRefuse(t, "no rebuild to cancel", r.as("alice", "table rebuild wages --cancel")...)
	mustSay(t, "\nROWS 3\n", r.as("alice", "table rebuild wages --wait")...)
	r.awaitAudit(`"User:alice".*a rebuild of its table.*"ALLOWED"`)
	out := mustSay(t, "CLIENT_ID 'alice'", r.as("alice", "table connect duckdb")...)
	if strings.Contains(out, r.users.Passwords["alice"]) {
		t.Error("the password is printed")
	}

	var got struct {
		Token  string `json:"access_token"`
		Config struct {
			Expires int64 `json:"s3.session-token-expires-at-ms,string"`
		}
	}
	ask := func(handler *http.Handler, method, path, token, kind, body string, want int) {
		t.Helper()
		req, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		req.RemoteAddr = "127.0.0.1:1"
		req.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/" + kind},
			"X-Iceberg-Access-Delegation": {"vended-credentials"}}
		if (*handler).ServeHTTP(w, req); w.Code != want {
			t.Fatalf("%s: %d %s", path, w.Code, w.Body)
		}
		r.must(json.Unmarshal(w.Body.Bytes(), &got))
	}
	const load, tokens = "/iceberg/v1/namespaces/topics/tables/wages", "/iceberg/v1/oauth/tokens"
	const form = "x-www-form-urlencoded"
	catalog, external := r.door.Catalog.Load(), provider.Token("alice", "varve")

	// Nothing outlives the token of an identity provider.
	ask(catalog, "GET", load, provider.Token("alice", "other"), "", "", 401)
	ask(catalog, "GET", load, external, "", "", 200)
	if left := time.Until(time.UnixMilli(got.Config.Expires)); left < 0 || left > 2*time.Hour {
		t.Errorf("the keys last for %s", left)
	}
	ask(catalog, "POST", tokens, external, form,
		"grant_type=urn:ietf:params:oauth:grant-type:token-exchange&subject_token="+external, 401)

	// The catalog's token is no login elsewhere.
	ask(catalog, "POST", tokens, "", form,
		"grant_type=client_credentials&client_id=alice&client_secret="+r.users.Passwords["alice"], 200)
	ask(catalog, "GET", load, got.Token, "", "", 200)
	ask(r.door.API.Load(), "POST", "/api/v1/tables/list", got.Token, "json", "{}", 401)
}

func TestCatalogIsFoundAndFollowsTheConsole(t *testing.T) {
	t.Parallel()
	for console, why := range map[string]string{"true": "has no login",
		testcli.Off("the setting is under test"): "varve.table.catalog.enable"} {
		p, addr, _ := startBroker(t, map[string]string{
			"varve.bucket.url": "file://" + t.TempDir(), "varve.console.enable": console})
		uri := "http://" + p.Address("http") + "/iceberg"
		mustSay(t, uri, words("table connect pyiceberg --brokers", addr)...)
		mustCloseCatalog(t, p, why)
	}
}

func TestCatalogIsClosedIfClientsNeedCertificates(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	dir := t.TempDir()
	keystore, err := certs.MakeCertificate(dir, "broker", []string{"127.0.0.1"}, time.Hour)
	check(t, err)
	p, _, _ := startBroker(t, map[string]string{"listeners": "SSL://127.0.0.1:0", "ssl.client.auth": "required",
		"ssl.keystore.location": keystore, "ssl.truststore.location": filepath.Join(dir, "ca.pem"),
		"varve.bucket.url": "file://" + t.TempDir(), "varve.console.open.enable": "true"})
	mustCloseCatalog(t, p, "No listener")
}

func mustCloseCatalog(t *testing.T, broker *testcli.Program, why string) {
	t.Helper()
	resp, err := http.Get("http://" + broker.Address("http") + "/iceberg/v1/config")
	check(t, err)
	body, err := io.ReadAll(resp.Body)
	check(t, resp.Body.Close())
	if err != nil || resp.StatusCode != http.StatusForbidden || !strings.Contains(string(body), why) {
		t.Errorf("%s %s %v", resp.Status, body, err)
	}
}

// With --admin-url the command opens no connection.
func TestTableConnect(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := certs.MakeCertificate(dir, "broker", []string{"127.0.0.1"}, time.Hour)
	check(t, err)
	ca := filepath.Join(dir, "ca.pem")
	at := func(url string) []string {
		return words("table connect duckdb -X user=alice", "-X", "pass.file="+writeText(t, "password", "secret"),
			"-X", "tls.ca="+ca, "--admin-url", url)
	}
	mustSay(t, "SET ca_cert_file = '"+ca+"';\nATTACH", at("https://broker.invalid/")...)
	mustRefuse(t, "clear text", at("http://broker.invalid")...)
	mustRefuse(t, "remove the path", at("https://broker.invalid/iceberg")...)
	mustRefuse(t, "duckdb|spark", "table", "connect")
}
