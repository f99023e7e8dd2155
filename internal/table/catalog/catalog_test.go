package catalog_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/auth/userlock"
	"varve/internal/table/credentials"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

func TestRoutes(t *testing.T) {
	f := newFixture(t)
	dotted := f.addTable("A.b-c")
	f.allow(kmsg.ACLOperationRead, "A.b-c")
	token := f.logIn()
	for _, c := range []struct {
		request string
		status  int
		text    string
	}{
		{"GET /config?warehouse=any", 200, `"HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}"`},
		{"GET /namespaces", 200, `[["topics"]]`},
		{"GET /namespaces?parent=topics", 200, `"namespaces":[]`},
		{"GET /namespaces/topics", 200, `["topics"]`},
		{"HEAD /namespaces/topics", 204, ""},
		{"GET /namespaces/other/tables", 404, "NoSuchNamespaceException"},
		{"GET /namespaces/topics/tables?pageToken=", 200, `"name":"orders"`},
		{"HEAD /namespaces/topics/tables/orders", 204, ""},
		{"GET /namespaces/topics/tables/orders", 200, `"config":{},"metadata":` + content},
		{"GET /namespaces/topics%1FA/tables/b-c", 200, dotted.MetadataKey},
		{"GET /namespaces/topics/tables/a.b-c", 200, dotted.MetadataKey},
		{"GET /namespaces/topics%1Forders/tables/snapshots", 404, "NoSuchTableException"},
		{"GET /namespaces/other/tables/orders", 404, "NoSuchTableException"},
		{"GET /namespaces/topics/views", 404, `"code":404`},
		{"POST /namespaces/topics/tables/orders", 403, "read-only"},
		{"DELETE /namespaces/topics/tables/orders", 403, "read-only"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		f.want(newRequest(method, "/iceberg/v1"+path, "Authorization", "Bearer "+token), c.status, c.text)
		f.want(newRequest(method, "/iceberg/v1"+path), 401, "NotAuthorizedException")
	}

	f.must(f.bucket.Delete(t.Context(), []string{dotted.MetadataKey}))
	f.want(get(token, tablesPath+"/A.b-c"), 503, "log has the cause")
	f.want(get(token, tablesPath+"/A.b-c"), 503, "repaired")
	f.must(f.store.Reset(t.Context(), f.orders, time.Hour))
	f.want(get(token, tablesPath+"/orders"), 503, "repaired")
}

func TestHiddenTopicsChangeNoResponse(t *testing.T) {
	f := newFixture(t)
	token := f.logIn()
	responses := func() (all string) {
		for _, path := range []string{"/wages", "/WAGES", "/wages/credentials"} {
			all += f.want(get(token, tablesPath+path), 404, "").Body.String()
		}
		for _, path := range []string{"", "/Orders", "/ORDERS"} {
			all += f.want(get(token, tablesPath+path), 200, "").Body.String()
		}
		return all
	}
	before := responses()
	f.addTable("wages")
	f.addTable("Orders")
	if after := responses(); after != before || f.audited[0].Resource != "wages" {
		t.Errorf("before: %s\nafter: %s\naudited: %v", before, after, f.audited)
	}

	f.allow(kmsg.ACLOperationDescribe, "*")
	f.allow(kmsg.ACLOperationRead, "WAGES")
	f.want(get(token, tablesPath), 200, "wages")
	for _, path := range []string{"/wages", "/WAGES", "/wages/credentials", "/Orders"} {
		f.want(get(token, tablesPath+path), 403, "READ")
	}
	f.want(get(token, tablesPath+"/ORDERS"), 404, "")
}

func TestLoginAndRenewal(t *testing.T) {
	f := newFixture(t)
	f.want(tokenRequest("grant_type=client_credentials&client_id=alice&client_secret=no"), 401, "invalid_client")
	if len(f.audited) != 1 || f.audited[0].Detail != "wrong password for alice" {
		t.Errorf("audited: %v", f.audited)
	}
	f.want(tokenRequest("grant_type=client_credentials&client_id=alice"), 401, "invalid_client")
	f.want(tokenRequest("grant_type=password"), 400, "unsupported_grant_type")
	f.want(tokenRequest(strings.Repeat("a", 1<<17)), 400, "invalid_request")

	first := f.logIn()
	f.now = f.now.Add(credentials.TokenTTL - time.Minute)
	second := f.decode(exchange(first)).Token
	f.now = f.now.Add(time.Minute)
	f.want(exchange(first), 401, "")
	withPassword := exchange(first)
	withPassword.SetBasicAuth("alice", "first")
	f.want(withPassword, 200, "access_token")

	keys := f.decode(get(second, tablesPath+"/orders/credentials")).Credentials[0].Config
	f.want(f.s3(keys, "GET", ""), 200, content)
	f.want(get(keys["s3.session-token"], tablesPath), 401, "")
	keys["s3.session-token"] = second
	f.want(f.s3(keys, "GET", ""), 403, "InvalidAccessKeyId")
}

func TestCredentialsEnd(t *testing.T) {
	f := newFixture(t)
	token := f.logIn()
	keys := f.vend(token)
	for name, c := range map[string]struct {
		change      func()
		catalog, s3 int
	}{
		"another broker": {f.start, 200, 200},
		"expiry":         {func() { f.now = f.now.Add(credentials.KeysTTL) }, 401, 403}, // DuckDB renews on 403
		"new password":   {func() { f.setPassword("second") }, 401, 403},
		"deleted user":   {func() { f.access = &metadata.Access{ACLs: f.access.ACLs} }, 401, 403},
		"disabled table": {func() { f.topics = nil }, 404, 403},
		"deleted topic":  {func() { f.topics[0].Name = metadata.HiddenName(f.orders.Topic) }, 404, 403},
		"revoked ACL": {func() {
			f.access = &metadata.Access{Users: f.access.Users}
			f.allow(kmsg.ACLOperationDescribe, "orders")
		}, 403, 403},
		"locked user": {func() {
			f.image = &metadata.Image{BrokerConfigs: map[metadata.BrokerID]map[string]string{
				userlock.StoreID: {"User:alice": userlock.Value}}}
		}, 401, 403},
	} {
		t.Log(name)
		before, topic := *f, *f.topics[0].Topic
		c.change()
		f.want(get(token, tablesPath+"/orders"), c.catalog, "")
		f.want(f.s3(keys, "GET", ""), c.s3, "")
		*f, *before.topics[0].Topic = before, topic
	}
	testpg.Exec(t, f.dbURL, `DELETE FROM iceberg_secret`) // needs no restart
	f.now = f.now.Add(24 * time.Hour)
	f.logIn()
	f.now = f.now.Add(-24 * time.Hour)
	f.want(get(token, tablesPath+"/orders"), 401, "")
	f.want(f.s3(keys, "GET", ""), 403, "InvalidAccessKeyId")
}

func TestGate(t *testing.T) {
	f := newFixture(t)
	token := f.logIn()
	keys := f.vend(token)
	refuses := func(why string, change func(*http.Request)) {
		t.Helper()
		for _, r := range []*http.Request{get(token, tablesPath), exchange(token), f.s3(keys, "GET", "")} {
			change(r)
			f.want(r, 403, why)
		}
	}
	remote := func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" }
	refuses("without TLS", remote)
	refuses("Browsers", func(r *http.Request) { r.Header.Set("Origin", "null") })
	refuses("proxy", func(r *http.Request) { r.Header.Set("Via", "1.1 proxy") })

	sasl := f.sasl
	f.sasl, f.gate.Login = nil, false
	f.start()
	refuses("no login", func(*http.Request) {})
	f.gate.Loopback = true
	token, keys = f.logIn(), f.vend("")
	f.want(f.s3(keys, "GET", ""), 200, content)
	refuses("no login", remote)
	refuses("varve.console.hosts", func(r *http.Request) { r.Host = "rebound.example" })

	f.sasl, f.gate.Login = sasl, true
	f.start()
	f.want(get(token, tablesPath), 401, "")
	f.want(f.s3(keys, "GET", ""), 403, "InvalidAccessKeyId")
}

func TestBehindAProxy(t *testing.T) {
	f := newFixture(t)
	f.gate.Proxy, f.gate.PlaintextLogin = true, true
	token := f.logIn()
	keys := f.vend(token, "X-Forwarded-Host", "outer.example:8443, inner", "X-Forwarded-Proto", "https")
	got := keys["s3.endpoint"] + " " + f.vend(token)["s3.endpoint"]
	if got != "https://outer.example:8443/ http://localhost:1234/" {
		t.Error(got)
	}
	r := f.s3(keys, "GET", "")
	r.Header.Set("X-Forwarded-Host", r.Host)
	r.Host = "broker:9644"
	f.want(r, 200, content)

	// Clients do not gain the proxy's address.
	acl := f.access.ACLs[0]
	acl.Host = "127.0.0.1"
	f.access = &metadata.Access{Users: f.access.Users, ACLs: []metadata.ACL{acl}}
	f.want(f.s3(keys, "GET", ""), 200, content)
	f.want(r, 403, "READ")
}

func TestDeletedRecreatedAndRestoredTopic(t *testing.T) {
	f := newFixture(t)
	token, onlyOrders := f.logIn(), f.access
	keys, old := f.vend(token), f.topics[0].Topic

	f.allow(kmsg.ACLOperationRead, "*")
	old.Name = metadata.HiddenName(old.ID)
	f.want(get(token, tablesPath), 200, `"identifiers":[]`)
	f.want(f.s3(keys, "GET", ""), 403, "no longer exists")

	successor := f.addTable("successor")
	f.topics[1].Name = "orders"
	f.want(f.s3(keys, "GET", ""), 403, "no longer exists")
	f.want(f.s3(keys, "GET", successor.MetadataKey), 403, "AccessDenied")
	f.want(f.s3(f.vend(token), "GET", ""), 403, "AccessDenied")

	old.Name = "restored"
	f.want(f.s3(keys, "GET", ""), 200, content)
	f.access = onlyOrders
	f.want(f.s3(keys, "GET", ""), 403, "READ on the table")
}

func TestPasswordChangesDuringTheLogin(t *testing.T) {
	f := newFixture(t)
	before := f.access
	f.setPassword("second")
	after := f.access
	f.access = before
	f.sasl.Access = func() *metadata.Access {
		defer func() { f.access = after }()
		return f.access
	}
	f.want(tokenRequest("grant_type=client_credentials&client_id=alice&client_secret=second"), 401, "invalid_client")
}

func TestDamagedMetadataIsRepaired(t *testing.T) {
	f := newFixture(t)
	f.must(f.bucket.Delete(t.Context(), []string{f.orders.MetadataKey}))
	f.must(f.bucket.Put(t.Context(), f.orders.MetadataKey, strings.NewReader(""), tiering.PutOptions{}))
	f.want(get(f.logIn(), tablesPath+"/orders"), 503, "log has the cause")
	f.want(get(f.logIn(), tablesPath+"/orders"), 503, "repaired")
}

func TestPostgresAloneGivesNoAccess(t *testing.T) {
	f := newFixture(t)
	for i, oldBrokers := range []bool{true, false} {
		f.oldBrokers, f.now = oldBrokers, f.now.Add(time.Minute)
		f.want(tokenRequest("grant_type=client_credentials&client_id=alice&client_secret=first"), 200, "")
		key := &credentials.Key{Store: f.store, Now: time.Now, InBucket: func() bool { return false }}
		f.must(key.Refresh(t.Context()))
		reader := credentials.Issuer{Key: key, SASL: f.sasl, Now: time.Now}
		f.want(tokenRequest("grant_type=urn:ietf:params:oauth:grant-type:token-exchange&subject_token="+
			reader.Token(reader.Identity("alice"))), []int{200, 401}[i], "")
	}
}
