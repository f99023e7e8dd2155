package cli_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRegistryImport(t *testing.T) {
	t.Parallel()
	from, to := startRegistryBroker(t), startRegistryBroker(t)
	from.create(1, "money", "Money", "int")
	from.create(2, "a", "A", "Money", "--references", "Money:money:1")
	from.create(3, "money", "Money", "long")
	from.create(4, "z", "Z", "int")
	from.create(1, ":.eu:z", "Europe", "int")
	for _, line := range []string{"subject delete a", "schema delete money --schema-version 1",
		"compatibility-level set z :.eu: --global --level FULL_TRANSITIVE",
		"compatibility-level set money --level NONE", "mode set money --global --mode READONLY"} {
		from.says("", line)
	}
	importing := "import --from " + from.url()
	wantSame := func() {
		t.Helper()
		for _, line := range []string{"schema list --deleted --format json", "mode get money",
			"compatibility-level get --global money z :.eu:z"} {
			to.says(from.says("", line), line)
		}
		to.says("{GLOBAL} READWRITE\na READWRITE\nz READWRITE\n:.eu:z READWRITE", "mode get --global a z :.eu:z")
	}
	to.says("4 subjects: 5 versions to import, 0 already here, 2 to soft-delete", importing+" --dry-run")
	to.says("[]", "subject list --deleted --format json")

	// Each run is cut off after two writes, the first of which may only enter the mode IMPORT.
	var writes atomic.Int32
	address, err := url.Parse(to.url())
	check(t, err)
	forward := httputil.NewSingleHostReverseProxy(address)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && writes.Add(1) > 2 {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	for run := 0; ; run++ {
		writes.Store(0)
		_, err := runVarve(t, to.on("registry "+importing, "--registry", proxy.URL)...)
		if err == nil && writes.Load() == 0 {
			break
		}
		if run > 30 || err != nil && !strings.Contains(err.Error(), "Run the command again") {
			t.Fatal(run, err)
		}
		if run == 0 {
			to.says("z 1 4", "schema get z") // the highest id comes first
		}
	}
	wantSame()

	from.says("", "mode set money --global --mode READWRITE")
	from.create(5, "money", "Money", "string")
	from.says("OK", "schema delete money --schema-version 2")
	from.says("", "mode set money --mode READONLY")
	to.says("1 version imported, 5 already here, 1 soft-deleted", importing)
	wantSame()

	to.create(6, "mine", "Mine", "int")
	from.create(6, "theirs", "Theirs", "int")
	from.create(7, "harmless", "Harmless", "int")
	to.refuses("theirs: version 1: its id 6 means another schema: version 1 of mine", importing)
	to.says("OK", "subject delete mine --permanent")
	to.refuses("its id 6 means a permanently deleted schema", importing)
	to.refuses("missing or excluded", importing+" --exclude money --exclude nothing")
	to.refuses("not found", "schema get harmless")
	to.says("7 versions imported", importing+" --context old")
	to.says(":.old:theirs 1 6", "schema get :.old:theirs")
	to.says("its id 6 has another text here", importing+" --exclude theirs --dry-run")
	to.says("", "mode set --mode READONLY")
	to.refuses("harmless: its mode here is READONLY", importing+" --exclude theirs")
}

// TestRegistryImportQuirks imports from a registry without contexts that throttles, repeats its global settings for
// every subject, and holds what Varve would print otherwise, give one id, or refuse.
func TestRegistryImportQuirks(t *testing.T) {
	t.Parallel()
	const guid = "0a1b2c3d-0000-4000-8000-000000000001"
	const text = `{ "name":"A", "namespace":"my-app", "type":"record", ` +
		`"fields":[{"name":"f","type":"int","default":null}] }`
	version := func(number, id int, more string) string {
		return fmt.Sprintf(`{"subject":"a/b","version":%d,"id":%d,"schema":%q,%s}`, number, id, text, more)
	}
	responses := map[string]string{
		"/subjects":                     `["a/b","unreadable"]`,
		"/subjects/a%2Fb/versions":      `[7,3]`,
		"/subjects/a%2Fb/versions/3":    version(3, 100001, `"references":[],"metadata":null,"ts":1`),
		"/subjects/a%2Fb/versions/7":    version(7, 100005, `"metadata":{},"guid":"`+guid+`"`),
		"/subjects/unreadable/versions": `[1]`,
		"/config":                       `{"compatibility":"FULL"}`,
		"/config/a%2Fb":                 `{"compatibilityLevel":"FULL"}`,
		"/mode":                         `{"mode":"READONLY"}`,
		"/mode/a%2Fb":                   `{"mode":"READONLY"}`,
	}
	var throttled atomic.Bool
	source := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		switch body := responses[strings.TrimPrefix(r.URL.EscapedPath(), "/api")]; {
		case r.Method != http.MethodGet || user == "cluster" || password == "of-the-cluster":
			t.Errorf("the source got %s from %q", r.Method, user)
		case password != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case !throttled.Swap(true):
			w.WriteHeader(http.StatusTooManyRequests)
		case body == "":
			http.NotFound(w, r)
		default:
			fmt.Fprint(w, body)
		}
	}))
	defer source.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw})

	to := startRegistryBroker(t)
	setenv(t, "VARVE_REGISTRY_URL", to.url())
	setenv(t, "VARVE_USER", "cluster")
	setenv(t, "VARVE_PASS", "of-the-cluster")
	importing := "import --from " + source.URL + "/api/"
	to.refuses("--from-opt tls.ca", importing)
	importing += " --from-opt tls.ca=" + writeText(t, "ca.pem", string(ca))
	to.refuses("--from-opt user", importing)
	setenv(t, "VARVE_FROM_PASS", "secret")
	importing += " --from-opt user=key"
	to.refuses("unreadable: the source lists it, but does not return", importing)
	importing += " --exclude ^unreadable$"
	to.says("unreadable: its ids are unknown", importing+" --dry-run")

	to.says("2 versions imported, 0 already here, 0 soft-deleted, 1 setting changed", importing)
	to.says("0 versions imported, 2 already here, 0 soft-deleted, 0 settings changed", importing)
	to.says("a/b 7 100005 AVRO false "+guid, "schema list --format wide")
	to.says(fmt.Sprintf("%q", text), "schema get --id 100001 --format json")
	to.says("a/b READWRITE", "mode get a/b")
	to.create(100006, "new", "New", "int")
}

func TestRegistryImportReservesWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	const clash = `syntax = "proto3"; enum A { UNKNOWN = 0; } enum B { UNKNOWN = 0; }`
	responses := map[string]string{"/subjects": `["orders","refunds"]`,
		"/subjects/orders/versions": `[1,2,3]`, "/subjects/refunds/versions": `[1]`}
	add := func(subject string, version, id int, format, text string) {
		responses[fmt.Sprintf("/subjects/%s/versions/%d", subject, version)] = fmt.Sprintf(
			`{"subject":%q,"version":%d,"id":%d,"schemaType":%q,"schema":%q}`, subject, version, id, format, text)
	}
	add("orders", 1, 1, "PROTOBUF", clash)
	add("orders", 2, 2, "PROTOBUF", `syntax = "proto3"; message M {}`)
	add("orders", 3, 3, "XML", "<a/>")
	add("refunds", 1, 4, "AVRO", `"int"`)
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	defer source.Close()

	to, importing := startRegistryBroker(t), "import --from "+source.URL
	to.refuses("conflict: orders: version 3", importing)
	importing += " --skip-invalid"
	to.says("warning: orders: version 1 is imported as text", importing+" --exclude ^refunds")
	to.says(fmt.Sprintf("%q", clash), "schema get --id 1 --format json")
	to.create(5, "users", "User", "int")
	to.says("1 version imported, 2 already here", importing)

	to.says("3 versions imported", importing+" --context old --reserve-ids 900")
	to.create(901, ":.old:users", "User", "int")
	to.create(6, "more", "More", "int")
}
