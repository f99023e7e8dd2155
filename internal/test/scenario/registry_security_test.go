package scenario

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/certs"
	"varve/internal/cli/dev"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testoauth"
	"varve/internal/test/testpg"
)

// securedRegistry is a broker with the users of varve dev --secure.
type securedRegistry struct {
	registryClient
	files    *dev.DevSecurity
	kafka    *kgo.Client // as admin
	postgres *testcluster.Proxy
}

func startSecuredRegistry(t *testing.T, more ...registrySettings) securedRegistry {
	t.Helper()
	files, err := dev.NewDevSecurity(t.TempDir(), "127.0.0.1:0")
	check(t, err)
	database, err := url.Parse(testpg.URL(t))
	check(t, err)
	check(t, files.Enrol(t.Context(), database.String(), slog.New(slog.DiscardHandler)))
	link := testcluster.StartProxy(t, database.Host)
	database.Host = link.Addr()
	c := startRegistry(t, append([]registrySettings{files.Settings(),
		{"listeners": "SASL_SSL://127.0.0.1:0", "varve.metadata.url": database.String()}}, more...)...)

	authority, err := os.ReadFile(files.Authority())
	check(t, err)
	c.transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	c.transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(authority)
	options, err := files.Client()
	check(t, err)
	kafka, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.broker.Addr))...)
	check(t, err)
	t.Cleanup(kafka.Close)
	return securedRegistry{c, files, kafka, link}
}

func (c registryClient) login(user, password string) registryClient {
	return c.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func (s securedRegistry) as(user string) registryClient {
	return s.login(user, s.files.Passwords[user])
}

func TestPasswordsAndAudit(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	s := startSecuredRegistry(t, registrySettings{"varve.audit.log": path})
	s.want("GET /subjects", 401, `"error_code":401`)
	s.as("alice").want("POST /subjects/alice.a-value/versions "+firstSchema, 200, "")
	s.as("alice").want("POST /subjects/bob-value/versions "+firstSchema, 403, "40301")
	s.login("alice", "mistyped").want("GET /subjects", 401, "")
	s.login("mistyped", "alice").want("GET /subjects", 401, "")
	s.with("Authorization", "Bearer mistyped").want("GET /subjects", 401, "")

	check(t, kafkaops.SetLock(t.Context(), s.kafka, "User:alice", true))
	s.as("alice").want("GET /subjects", 401, "")
	check(t, kafkaops.SetLock(t.Context(), s.kafka, "User:alice", false))
	s.as("alice").want("GET /subjects", 200, "")
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		_, err := kadm.NewClient(s.kafka).AlterUserSCRAMs(t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: "alice", Mechanism: mechanism, Iterations: 4096, Password: "new"}})
		check(t, err)
	}
	s.as("alice").await("GET /subjects", 401)
	s.login("alice", "new").want("GET /subjects", 200, "")

	s.broker.Stop(t)
	log, err := os.ReadFile(path)
	check(t, err)
	for _, want := range []string{`User:alice.*POST /subjects/.*alice\.a.*ALLOWED`, `User:alice.*"bob".*DENIED`,
		`wrong password for alice.*SASL_AUTHENTICATION_FAILED`, `User:alice.*is locked.*DENIED`} {
		if !regexp.MustCompile(want).Match(log) || strings.Contains(string(log), "mistyped") {
			t.Errorf("want %s, and no password, in\n%s", want, log)
		}
	}
}

// Each user has one permission, and logs in by a token.
func TestPermissions(t *testing.T) {
	t.Parallel()
	provider := testoauth.Start(t)
	s := startSecuredRegistry(t, provider.Settings())
	as := func(user string) registryClient {
		return s.with("Authorization", "Bearer "+provider.Token(user, "varve"))
	}
	s.with("Authorization", "Bearer "+provider.Token("admin", "other")).want("GET /subjects", 401, "")
	guid := registryEntry(t, as("admin").want("POST /subjects/t-value/versions "+firstSchema, 200, "")).GUID

	users := map[string]registryClient{"none": as("none")}
	for user, acl := range map[string]*kadm.ACLBuilder{
		"read":    kadm.NewACLs().Topics("t").Operations(kadm.OpRead),
		"write":   kadm.NewACLs().Topics("t").Operations(kadm.OpWrite),
		"delete":  kadm.NewACLs().Topics("t").Operations(kadm.OpDelete),
		"config":  kadm.NewACLs().Topics("t").Operations(kadm.OpAlterConfigs),
		"other":   kadm.NewACLs().Topics("u").Operations(kadm.OpAll),
		"cluster": kadm.NewACLs().Clusters().Operations(kadm.OpAlter),
	} {
		_, err := kadm.NewClient(s.kafka).CreateACLs(t.Context(),
			acl.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+user).AllowHosts("127.0.0.1"))
		check(t, err)
		users[user] = as(user)
	}

	for _, row := range [][2]string{
		{"read write", "GET /schemas/ids/1"},
		{"read write", "GET /schemas/ids/1/schema"},
		{"read write", "GET /schemas/ids/1/subjects"},
		{"read write", "GET /schemas/ids/1/versions"},
		{"read write", "GET /schemas/guids/" + guid},
		{"read write", "GET /schemas/guids/" + guid + "/ids"},
		{"read write", "GET /subjects/t-value/versions"},
		{"read write", "GET /subjects/t-value/versions/1"},
		{"read write", "GET /subjects/t-value/versions/1/schema"},
		{"read write", "GET /subjects/t-value/versions/1/referencedby"},
		{"read write", "POST /subjects/t-value " + firstSchema},
		{"read write", "POST /compatibility/subjects/t-value/versions " + firstSchema},
		{"write", "POST /subjects/t-key/versions " + firstSchema},
		{"config", `PUT /config/t-value {"compatibility":"FULL"}`},
		{"config", "DELETE /config/t-value"},
		{"config cluster", `PUT /mode/t-value {"mode":"READWRITE"}`},

		{"cluster", `PUT /config {"compatibility":"FULL"}`},
		{"cluster", `PUT /varve/reserved-ids {"maxId":1}`},
		{"cluster", `PUT /mode {"mode":"READWRITE"}`},
		{"cluster", "DELETE /contexts/.x"},
		{"delete", "DELETE /subjects/t-key/versions/1"},
		{"delete", "DELETE /subjects/t-key?permanent=true"},
	} {
		for user, c := range users {
			status, text, _ := c.send(row[1])
			if may := slices.Contains(strings.Fields(row[0]), user); may && status/100 != 2 || !may && status != 403 {
				t.Errorf("%s by %s: %d %s", row[1], user, status, text)
			}
		}
	}
	users["write"].want("DELETE /mode/t-value", 403, "")
	users["config"].want("DELETE /mode/t-value", 200, "")
	users["config"].want(`PUT /mode/t-key {"mode":"IMPORT"}`, 403, "")
	for _, line := range []string{"GET /subjects", "GET /schemas"} {
		users["read"].want(line, 200, "t-value")
		if got := users["other"].want(line, 200, ""); got != "[]" {
			t.Errorf("%s shows %s", line, got)
		}
	}

	users["delete"].want("DELETE /subjects/t-value", 200, "")
	users["delete"].want("DELETE /subjects/t-value?permanent=true", 200, "")
	for _, line := range []string{"GET /schemas/ids/1", "GET /schemas/guids/" + guid} {
		users["read"].want(line+"?permanent=true", 200, "Order")
		users["other"].want(line+"?permanent=true", 403, "40301")
	}
}

func TestClientCertificates(t *testing.T) {
	t.Parallel()
	s := startSecuredRegistry(t, registrySettings{"listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
		"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([^,]*).*$/$1/"})
	s.want("GET /subjects", 0, "")

	path, err := certs.MakeCertificate(filepath.Dir(s.files.Authority()), "alice", []string{"alice"}, time.Hour)
	check(t, err)
	pair, err := tls.LoadX509KeyPair(path, path)
	check(t, err)
	s.transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.transport.TLSClientConfig.RootCAs,
		Certificates: []tls.Certificate{pair}}}
	s.want("POST /subjects/alice.a-value/versions "+firstSchema, 200, "")
	s.want("POST /subjects/bob-value/versions "+firstSchema, 403, "User:alice")
}

func TestReadsAndLoginsOutlastPostgres(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startSecuredRegistry(t)
	const register = "POST /subjects/alice.a-value/versions "
	s.as("admin").want(register+firstSchema, 200, "")

	s.postgres.Cut(testcluster.Refused)
	alice := s.as("alice")
	alice.want("GET /schemas/ids/1", 200, "Order")
	alice.want("GET /subjects/alice.a-value/versions/latest", 200, "Order")
	alice.want(register+firstSchema, 200, `"id":1`)
	alice.want("GET /schemas/ids/2", 503, "")
	if status, text, _ := alice.send(register + secondSchema); status < 500 {
		t.Errorf("a new schema gets %d %s", status, text)
	}
	s.postgres.Heal()
	alice.await(register+secondSchema, 200)
}

func TestRenewedCertificate(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startSecuredRegistry(t)
	s.transport.TLSClientConfig.ServerName = "renewed.test"
	s.want("GET /", 0, "certificate")
	_, err := certs.MakeCertificate(filepath.Dir(s.files.Authority()), "127.0.0.1",
		[]string{"127.0.0.1", "::1", "localhost", "renewed.test"}, time.Hour)
	check(t, err)
	s.as("alice").await("GET /", 200)
}
