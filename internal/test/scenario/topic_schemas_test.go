package scenario

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/registry/catalog"
	format "varve/internal/registry/schema"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

const avroCents = `{"type":"record","name":"Order","fields":[{"name":"cents","type":"int"}]}`

// schemaTopics runs commands against a broker with a registry.
type schemaTopics struct {
	*testcli.CommandLine
	t *testing.T
}

func (c schemaTopics) register(subject string, of format.Type, text string) int32 {
	c.t.Helper()
	registry, err := (&connect.Flags{Brokers: c.Addr}).Registry(c.t.Context(), nil)
	check(c.t, err)
	defer registry.Close()
	e, err := registry.Register(c.t.Context(), subject, catalog.Request{Content: catalog.Content{Type: of, Text: text}})
	check(c.t, err)
	return e.ID
}

// topic runs varve topic, and wants texts in its output or its error.
func (c schemaTopics) topic(succeeds bool, in, line string, want ...string) string {
	c.t.Helper()
	out, err := c.Run(c.t, in, words("topic "+line)...)
	for _, text := range append(want, "") {
		if succeeds != (err == nil) || !strings.Contains(fmt.Sprint(out, err), text) {
			c.t.Fatalf("%s: %v, want %q in\n%s", line, err, text, out)
		}
	}
	return out
}

func TestProduceAndConsumeBySchema(t *testing.T) {
	t.Parallel()
	c := schemaTopics{testcli.StartCommandLine(t, map[string]string{"varve.registry.listen": "127.0.0.1:0"}), t}
	c.topic(true, "", "create avro proto json -p 1 -c confluent.value.schema.validation=true "+
		"-c varve.schema.validation.payload=true")
	id := c.register("avro-value", format.Avro, avroCents)
	c.register("proto-value", format.Protobuf, `syntax = "proto3"; message A {} message B { int32 cents = 1; }`)
	c.register("json-value", format.JSON, `{"properties":{"cents":{"type":"integer"}}}`)
	key := c.register("avro-key", format.Avro, `"string"`)

	for topic, flags := range map[string]string{"proto": " --schema-id topic --schema-type B",
		"avro": fmt.Sprintf(` --schema-id %d --schema-key-id topic -k "a"`, id), "json": " --use-schema-registry"} {
		c.topic(false, "{\"cents\": 5}\r\n\r\n{\"cents\": 9}\r\n{\"cents\": true}", "produce "+topic+flags,
			"line 4", "cents")
		c.topic(true, "", "consume -n 1 --pretty-print=false "+topic, `"value_decoded":{"cents":5}`)
		c.Expect(t, "{\"cents\":9}\n",
			words("topic consume -o :end -f text --use-schema-registry --where cents>5", topic)...)
	}
	c.topic(false, "{}", "produce avro", "INVALID_RECORD", "--schema-id")
	c.topic(false, "", "produce other --schema-id topic", "other-value has no schema")
	c.topic(false, "", "produce proto --schema-id topic --schema-type C", `no message "C"`)
	c.topic(false, `{"value_decoded": {"cents": 1}}`, "produce avro -f json", "only value_decoded")
	c.topic(true, `"b"`, `produce avro -f %k\n -Z --use-schema-registry=key,value`)

	// An export keeps its bytes, unless it is encoded again.
	export := strings.ReplaceAll(c.topic(true, "", "consume avro -n 1"), `"cents": 5`, `"cents": 6`)
	c.topic(true, export, "produce avro -f json")
	c.topic(true, export, "produce avro -f json --schema-id topic")
	c.Expect(t, fmt.Sprintf("%010[1]x0261:%010[2]x0a,%010[1]x0261:%010[2]x0c,", key, id),
		words("topic consume avro -k a -o 2:end -f %k{hex}:%v{hex},")...)

	// The same id means another schema in the topic's context.
	c.topic(true, "", "create prod -p 1 -c confluent.schema.validation.context.name=.prod")
	c.topic(true, `"text"`, fmt.Sprint("produce prod --schema-id ", c.register(":.prod:any", format.Avro, `"string"`)))
	c.topic(true, "", "consume prod -n 1 -f yaml", "value_decoded: text")

	denies := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code":40301,"message":"denied"}`, http.StatusForbidden)
	}))
	defer denies.Close()
	denied := "consume avro -o :end --registry " + denies.URL
	c.topic(true, "", denied, "note: the value at offset 0", "value_error")
	for _, needsRegistry := range []string{" --use-schema-registry", " --where cents=5", ` -k "a"`} {
		c.topic(false, "", denied+needsRegistry, "is not decoded")
	}
	if out := c.topic(true, "", denied+" --use-schema-registry=none"); strings.Contains(out, "_error") {
		t.Errorf("the registry was asked:\n%s", out)
	}
}

func TestConsumeByDeclaredSchema(t *testing.T) {
	t.Parallel()
	c := schemaTopics{testcli.StartCommandLine(t, map[string]string{"varve.registry.listen": "127.0.0.1:0"}), t}
	c.topic(true, "", "create bare -p 1")
	c.topic(true, `{"value": "\b\u0005"} {"value": "\b\t"} {"key": "deleted"} {"value": "\b"}`, "produce bare -f json")
	const search = "consume bare -o :end -f text --use-schema-registry --where cents>5"
	c.topic(true, "", search, "left out 3 values", "the first at offset 0 of bare-0", "varve.table.value.subject")

	c.topic(true, "", "alter-config bare --set varve.table.value.subject=shop --set varve.table.value.message=B")
	c.topic(true, "", search, "subject shop has no schema", "left out 3 values")
	c.register("shop", format.Protobuf, `syntax = "proto3"; message A {} message B { int32 cents = 1; }`)
	c.topic(true, "", search, "{\"cents\":9}\n", "does not fit", "left out 1 value ", "offset 3 of bare-0")
	c.topic(true, "", "consume bare -n 1 --pretty-print=false", `"value":"\b\u0005"`,
		`"value_schema":{"id":1,"type":"PROTOBUF","name":"B"},"value_decoded":{"cents":5}`)
	c.Expect(t, "\b\x05\n", words("topic consume bare -n 1 -f text")...)

	// What lies behind the last printed record is neither noted nor counted.
	c.Expect(t, "{\"cents\":9}\n", words("topic "+search+" -n 1")...)
}

// TestConsumeKeepsOrder: a poll has many batches of package parallel.
func TestConsumeKeepsOrder(t *testing.T) {
	t.Parallel()
	c := schemaTopics{testcli.StartCommandLine(t, nil), t}
	var in, want strings.Builder
	for n := range 3000 {
		fmt.Fprintf(&in, `{"n":%d,"odd":%t,"pad":"%200s"}`+"\n", n, n%2 == 1, "")
		if n%2 == 1 && n >= 100 && n < 2100 {
			fmt.Fprintf(&want, "%d:%d,", (n-100)/2+1, n)
		}
	}
	c.topic(true, "", "create many -p 1")
	c.topic(true, in.String(), "produce many")
	c.Expect(t, want.String(), words("topic consume many --where odd=true -o 100:2100 -f %i:%o,")...)
	c.Expect(t, want.String(), words("topic consume many --where odd=true -o 100 -n 1000 -f %i:%o,")...)
}

func TestSchemaHeadersSurviveDeadLetters(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	q := deadQueue{startTiered(t, "errors.deadletterqueue.auto.create.topics.enable=true",
		"varve.registry.listen=127.0.0.1:0")}
	q.create()
	q.configure(copiesRecords)
	q.set("flights", "confluent.value.schema.validation=true")
	c := schemaTopics{&testcli.CommandLine{Addr: q.addr}, t}
	id := []byte{4: byte(c.register("flights-value", format.Avro, avroCents))}
	q.write(q.client, &kgo.Record{Key: append(id, 14), Value: []byte{10},
		Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: id}}})

	c.topic(true, "", "consume flights -n 1 --share-group workers --ack reject --use-schema-registry=key",
		`"cents": 5`, `"delivery_count": 1`)
	q.awaitLetters(1)
	c.topic(true, "", "consume dlq.flights -n 1", `"cents": 5`)
	q.deleteRecords(latest)
	q.redrive(true, "", "sent 1 record")
	c.topic(true, "", "consume flights -n 1", `"cents": 5`)

	key := c.topic(true, "", `consume flights -o :end -k {"cents":7} -f %k{hex}`)
	q.expect(true, "erase flights --key-encoding hex --key "+key, "every key matched")
}
