package scenario

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/registry/serde"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

func TestConsoleSchemas(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t, map[string]string{"varve.registry.listen": "127.0.0.1:0"})
	ca, err := os.ReadFile(r.users.Authority())
	r.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	defer transport.CloseIdleConnections()
	registry, err := sr.NewClient(sr.URLs(r.door.View.Load().RegistryURL),
		sr.HTTPClient(&http.Client{Transport: transport}), sr.BasicAuth("admin", r.users.Passwords["admin"]))
	r.must(err)
	register := func(subject string, s sr.Schema) (prefix []byte) {
		created, err := registry.CreateSchema(t.Context(), subject, s)
		r.must(err)
		return slices.Clip(serde.AppendFrame(nil, serde.ID{Number: int32(created.ID)}, "AVRO", nil))
	}
	const order = `{"type":"record","name":"Order","fields":[{"name":"cents","type":"int"}%s]}`
	quoted, _ := json.Marshal(hostile)
	key := register("orders-key", sr.Schema{Schema: `"string"`})
	value := register("orders-value", sr.Schema{Schema: fmt.Sprintf(order, "")})
	register("orders-value", sr.Schema{Schema: fmt.Sprintf(order,
		`,{"name":"note","type":"string","default":`+string(quoted)+`}`)})
	secret := register("secret"+hostile, sr.Schema{
		Schema:     `{"type":"record","name":"S","fields":[{"name":"secret","type":"Order"}]}`,
		References: []sr.SchemaReference{{Name: "Order", Subject: "orders-value", Version: 1}}})
	register(":.secret:proto", sr.Schema{Type: sr.TypeProtobuf,
		Schema: `syntax = "proto3"; message A {} message B { int32 n = 1; }`})
	r.fill("orders", 1, &kgo.Record{Key: append(key, "\x06ann"...), Value: append(value, 14)},
		&kgo.Record{Value: []byte{18}, Headers: []kgo.RecordHeader{{Key: serde.Value.Header(), Value: value}}},
		&kgo.Record{Value: append(value, 0xff)}, &kgo.Record{Value: []byte{0, 0, 1, 0, 0, 1}},
		&kgo.Record{Value: append(secret, 2)})
	admin := r.logIn("admin", "127.0.0.1")
	const ok, record = http.StatusOK, "topics/orders/record?partition=0&offset="

	// Records and filters.
	admin.see("topics/orders", ok, `{"cents":7}`, `{"cents":9}`, `"ann"`, "/console/schema?field=value&id=2")
	admin.see(record+"0&view=hex", ok, "00 00 00 00 02 0e")
	admin.see(record+"0&view=file", ok, string(append(value, 14)))
	admin.see(record+"2", ok, "does not fit schema 2", "02 ff")
	admin.see(record+"3", ok, "schema 65536: not in the registry")
	for _, query := range []string{"where=cents>8", "key=ann", `q="cents":+7`, "q=0x020e&where=cents=7"} {
		if n := strings.Count(admin.see("topics/orders?"+query, ok), `class="record"`); n != 1 {
			t.Errorf("%s finds %d records", query, n)
		}
	}
	admin.see("topics/orders?where=cents>8", ok, "left out 2 values that could not be read as JSON")
	admin.see("topics/orders/replay?to=orders&where=cents=0", ok, "left out 2 values", "no records")

	// A declared schema.
	r.fill("bare", 1, &kgo.Record{Value: []byte{14}}, &kgo.Record{Value: []byte{0xff}}, &kgo.Record{})
	declare := []kadm.AlterConfig{{Name: "varve.table.value.subject", Value: new("orders-value")}}
	_, err = r.admin.AlterTopicConfigs(t.Context(), declare, "bare")
	r.must(err)
	admin.see("topics/bare?where=cents=7", ok, `{"cents":7}`, "left out 1 value ", "does not fit schema 3")
	admin.see("topics/bare/export/file", ok, `"value_decoded":{"cents":7}`)
	if strings.Contains(admin.see("topics/bare/produce?partition=0&offset=0&decode=1", ok), "cents") {
		t.Error("a copy would get a schema id")
	}

	// Exports.
	admin.see("topics/orders/export/file?format=csv", ok, "0x00000000020e")
	admin.see("topics/orders/export/file?format=csv&decode=1&where=cents=7", ok, `"{""cents"":7}"`)
	admin.create("imported", 1, nil)
	_, err = r.importInto("imported", admin.see("topics/orders/export/file", ok, `"value_decoded":{"cents":7}`,
		`"value_error":"does not fit`, `"value_schema":{"id":2,"type":"AVRO","name":"Order"}`))
	r.must(err)
	if !slices.Equal(testcli.RecordsAsText(r.recordsIn("imported")), testcli.RecordsAsText(r.recordsIn("orders"))) {
		t.Error("the import has other bytes")
	}

	// Producing.
	admin.see(admin.linkIn(admin.see(record+"1", ok), "edit"), ok, `{"cents":9}</`, `name="valueschema" value="2"`)
	admin.submit("topics/orders/produce", `valueschema=2&value={"cents":"x"}`, ok, "does not fit schema 2")
	admin.submit("topics/orders/produce", `valueschema=none&value=1`, ok, "not found")
	admin.submit("topics/orders/produce", `valueschema=orders-value&value={"cents":1}&keyschema=1&key="bo"`,
		http.StatusSeeOther, "")
	admin.see(record+"5", ok, `"cents": 1`, `"note"`, `"bo"`)
	admin.submit("topics/orders/produce", `valueschema=:.secret:proto&valuemessage=B&value={"n":3}`, ok, "context")
	register("proto", sr.Schema{Type: sr.TypeProtobuf,
		Schema: `syntax = "proto3"; message A {} message B { int32 n = 1; }`})
	admin.submit("topics/orders/produce", `valueschema=proto&valuemessage=B&value={"n":3}`, http.StatusSeeOther, "")
	admin.see("topics/orders/produce?partition=0&offset=6&decode=1", ok, `{"n":3}`, `name="valuemessage" value="B"`)

	// Subjects.
	secretPage := "subject?name=" + url.QueryEscape("secret"+hostile)
	for page, text := range map[string]string{"schemas?q=SECRET": hostile, "topics/orders/schemas": "orders-key",
		"subject?name=orders-value": `"name": "note",</ins>`, secretPage: "orders-value, version 1",
		"subject?name=orders-value&version=1&base=2": `"name": "note",</del>`,
		"subject?name=orders-value&version=1":        hostile + ", version 1",
		"subject?name=:.secret:proto":                "message B"} {
		if strings.Contains(admin.see(page, ok, text, "BACKWARD"), "<script>") {
			t.Errorf("%s has markup", page)
		}
	}
	admin.see("schema?id=2&topic=orders&field=value", http.StatusSeeOther, "name=orders-value&version=1")
	admin.see("subject?name=orders-value&version=3", http.StatusNotFound)
	admin.see("subject?name=orders-value&base=4294967297", http.StatusBadRequest)
	_, err = registry.DeleteSubject(t.Context(), "orders-key", sr.SoftDelete)
	r.must(err)
	admin.see("schemas?q=orders-key", ok, "no subject")
	admin.see("schemas?deleted=1", ok, "orders-key")
	admin.see("subject?name=orders-key", ok, ">deleted</span>", "Open the topic")

	// Permissions.
	_, err = r.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts("*").
		Topics("orders", "bare").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	r.must(err)
	alice := r.logIn("alice", "127.0.0.1")
	testwait.Until(t, time.Minute, "alice may read", func() bool { return alice.send(record+"0", nil).Code == ok })
	alice.see("topics/bare?where=cents=7", ok, "left out 2 values") // she may not read its settings
	for user, isDecoded := range map[string]bool{"admin": true, "alice": false} {
		out, err := (&testcli.CommandLine{Addr: r.addr}).Run(t, "", "topic", "consume", "bare", "-n", "1",
			"--command-config", r.users.File(user, "client.properties"))
		if err != nil || strings.Contains(out, "value_decoded") != isDecoded || strings.Contains(out, "note:") {
			t.Errorf("%s consumes: %v\n%s", user, err, out)
		}
	}
	alice.see(secretPage, http.StatusForbidden)
	alice.see("schema?id=4", http.StatusForbidden)
	for page, text := range map[string]string{"schemas": "orders-value", "subject?name=orders-value&version=1": "cents",
		"topics/orders": `{"cents":7}`, record + "4": "no permission", "topics/orders/export/file": "no permission",
		"topics/orders?q=ecret": "The filter saw only the bytes"} {
		if strings.Contains(alice.see(page, ok, text), "secret") {
			t.Errorf("%s shows alice a schema that she may not read", page)
		}
	}
}
