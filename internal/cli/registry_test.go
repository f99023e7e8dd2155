package cli_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// A registryBroker is a broker that serves the schema registry.
type registryBroker struct {
	*testcli.Program
	t *testing.T
}

func startRegistryBroker(t *testing.T) registryBroker {
	p, _, _ := startBroker(t, map[string]string{"varve.registry.listen": "127.0.0.1:0",
		"varve.console.local.enable": "true"})
	return registryBroker{p, t}
}

func (b registryBroker) url() string { return b.Address("registry") }

func (b registryBroker) on(line string, more ...string) []string {
	return words(line, append(more, "--brokers", b.Address("kafka"))...)
}

func (b registryBroker) says(want, line string, more ...string) string {
	b.t.Helper()
	return mustSay(b.t, want, b.on("registry "+line, more...)...)
}

func (b registryBroker) refuses(want, line string, more ...string) {
	b.t.Helper()
	mustRefuse(b.t, want, b.on("registry "+line, more...)...)
}

// create registers an Avro record with one field, and wants the id.
func (b registryBroker) create(id int, subject, name, fieldType string, more ...string) {
	b.t.Helper()
	path := writeText(b.t, "a.avsc", oneFieldRecord(name, fieldType))
	b.says(fmt.Sprintf(" %d AVRO", id), "schema create", append(more, subject, "--schema", path)...)
}

func oneFieldRecord(name, fieldType string) string {
	return fmt.Sprintf(`{"type": "record", "name": %q, "fields": [{"name": "amount", "type": %q}]}`, name, fieldType)
}

func TestRegistryCommands(t *testing.T) {
	t.Parallel()
	b := startRegistryBroker(t)
	b.says("[]\n", "schema list --format json")
	b.create(1, "money", "Money", "int")
	b.create(2, "money", "Money", "long")
	b.create(3, "a/b c", "Order", "Money", "--references", "Money:money:1")
	b.create(3, "..", "Order", "Money", "--references", writeText(t, "refs", "\ufeffMoney\tmoney 1\r\n"))
	b.create(1, ":.eu:money", "Other", "int")

	b.says(".\n.eu\n", "contexts")
	b.says(":.eu:money\na/b c\nmoney\n", "subject list")
	b.says("money 1 1 AVRO\nmoney 2 2 AVRO\n", "schema list money")
	b.says(".. 1 3 AVRO\na/b c 1 3 AVRO\n", "schema references money --schema-version 1")
	b.says(":.eu:money 1 1", "schema get :.eu: --id 1")
	text := b.says(`"type": "long"`, "schema get money --print-schema")
	b.says("money 2 2", "schema get money --schema", writeText(t, "A.AVSC", "\ufeff"+text))
	mustSay(t, "money\n", append(b.on("__complete registry schema get"), "mo")...)

	breaking := writeText(t, "a.avsc", oneFieldRecord("Money", "string"))
	b.refuses("amount", "schema check-compatibility money --schema", breaking)
	b.refuses("amount", "schema create money --schema", breaking)
	b.says("money NONE", "compatibility-level set money --level none")
	b.says("{GLOBAL} BACKWARD STRICT\nmoney NONE STRICT", "compatibility-level get money --global")
	b.says(`"compatible": true`, "schema check-compatibility money --format json --schema", breaking)
	b.says("READONLY", "mode set money --mode readonly")
	b.refuses("read-only", "schema create money --schema", breaking)
	b.says("money READWRITE", "mode reset money")

	b.refuses("cannot be empty", "mode set --mode readonly", "")
	for line, want := range map[string]string{
		"schema delete money --schema-version 0":                    "from 1",
		"schema create money --schema -":                            "--type",
		"schema create money --references a:b --schema " + breaking: "NAME:SUBJECT:VERSION",
		"schema get":           "give a subject",
		"mode set --mode off":  "READWRITE",
		"subject delete money": "references",
		"subject list --registry http://" + b.Address("http"): "check that this is a schema registry",
	} {
		b.refuses(want, line)
	}

	b.says("OK", "schema delete money --schema-version latest --permanent")
	b.says("OK", "subject delete ..", "a/b c", "money")
	b.refuses("not found", "schema delete money --schema-version latest --permanent") // .eu has a latest one
	b.says("DELETED\nmoney 1 1 AVRO true\n", "schema list money --deleted")
	b.refuses("not found", "schema get money --schema-version 2 --deleted")
}

func TestRegistryCompatibilityPolicy(t *testing.T) {
	t.Parallel()
	b := startRegistryBroker(t)
	const create = "schema create clicks --type json --schema"
	b.says("clicks 1", create, writeText(t, "a.json", `{"type": "object"}`))
	added := writeText(t, "b.json", `{"type": "object", "properties": {"page": {"type": "string"}}}`)
	b.refuses("page", create, added)

	b.says("clicks FULL STRICT", "compatibility-level set clicks --level full --policy strict")
	b.says(`"policy": "LENIENT"`, "compatibility-level set clicks --policy lenient --format json")
	b.says("{GLOBAL} BACKWARD STRICT\nclicks FULL LENIENT", "compatibility-level get clicks --global")
	b.says("clicks BACKWARD", "compatibility-level set clicks --level backward") // keeps the policy
	b.says("clicks 2", create, added)

	b.refuses("LENIENT", "compatibility-level set clicks --policy loose")
	b.refuses("policy", "compatibility-level set clicks")
}

// managesSchemas needs no setting beside those of the Kafka connection.
func (a *administrator) managesSchemas(t *testing.T) {
	create := words("registry schema create sums-value --schema", writeText(t, "a.avsc", oneFieldRecord("A", "int")))
	mustSay(t, "sums-value 1 1", create...)
	mustRefuse(t, "wants a valid login", append(create, "--registry", a.Address("registry"), "-X", "pass=wrong")...)
}

func TestApplySchemas(t *testing.T) {
	t.Parallel()
	b := startRegistryBroker(t)
	page, err := os.ReadFile(cliDoc)
	check(t, err)
	example := string(regexp.MustCompile("(?s)```yaml\n(schemas:.*?)```").FindSubmatch(page)[1])
	dir := filepath.Dir(writeText(t, "order.proto",
		"\ufeffsyntax = \"proto3\";\r\nimport \"money.proto\";\r\nmessage Order { Money price = 1; }"))
	apply := func(text string, more ...string) []string {
		path := filepath.Join(dir, "cluster.yaml")
		check(t, os.WriteFile(path, []byte(text), 0o600))
		return b.on("apply", append(more, "-f", path)...)
	}

	b.create(1, "old-value", "Old", "int")
	mustSay(t, "create schema money new version 1 (PROTOBUF)\ncreate schema orders-value", apply(example, "--plan")...)
	mustSay(t, "2 created, 0 changed, 1 deleted", apply(example)...)
	mustSay(t, "nothing to change", apply(example)...)

	breaking := strings.Replace(example, "int64", "string", 1) + "topics: [{name: orders}]"
	mustRefuse(t, "2 mistakes", apply(breaking)...)
	mustSay(t, "[]", b.on("topic list --format json")...)
	breaking = strings.NewReplacer("FULL", "none", "    type:", "    compatibility: none\n    type:").Replace(breaking)
	mustSay(t, "money.proto: version 2 of money", apply(breaking)...)
	mustSay(t, "nothing to change", apply(breaking)...)

	b.create(6, "sum", "Sum", "int")
	for entry, want := range map[string]string{
		"subject: sum, schema: '" + oneFieldRecord("Sum", "string") + "'": "amount",
		"subject: a, schema: x, references: [{name: a, subject: a}]":      "lead back",
		"subject: a, schema: x, references: [{name: a, subject: b}]":      "not found",

		"subject: a":                      "no schema",
		"subject: a, schema: '{'":         "Invalid schema",
		"subject: a, file: none.avsc":     "none.avsc",
		"subject: a, schema: x, file: y":  "keep one",
		"subject: a, compatibility: some": "BACKWARD",
	} {
		mustRefuse(t, want, apply("schemas: [{"+entry+"}]", "--plan")...)
	}
	mustSay(t, "2 deleted",
		apply("schemas: [{subject: money, delete: true}, {subject: orders-value, delete: true}]")...)
}

// TestSchemasPage runs the commands of the manual. The import goes from their broker to a new one.
func TestSchemasPage(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	b, empty := startRegistryBroker(t), startRegistryBroker(t)
	page, err := os.ReadFile("../../docs/schemas.md")
	check(t, err)
	actual := []string{"http://old-registry:8081", b.url(), "'", ""}
	files := regexp.MustCompile("(?s)Save this as `(.*?)`:\n\n```json\n(.*?)```")
	for _, file := range files.FindAllSubmatch(page, -1) {
		actual = append(actual, string(file[1]), writeText(t, string(file[1]), string(file[2])))
	}

	var out testcli.Transcript
	for line := range strings.Lines(strings.NewReplacer(actual...).Replace(string(page))) {
		if !strings.HasPrefix(line, "    ") || line == "    varve dev\n" {
			continue
		}
		line, fails := strings.CutSuffix(line, "# fails\n")
		args, input := b.on(line), ""
		if args[0] == "echo" {
			args, input = args[3:], args[1]+"\n"
		} else if args[2] == "import" {
			args = empty.on(line)
		}
		if err := testcli.Execute(t.Context(), t, strings.NewReader(input), &out, &out,
			args[1:]...); (err != nil) != fails {
			t.Fatalf("%s: %v\n%s", line, err, out.Said())
		}
	}
	rest := testcli.TableGaps.ReplaceAllString(out.Said(), " ")
	for _, want := range []string{"orders-value 1 1", `{"id":1,"item":"lamp"}`, "is compatible", "orders-value 2 2",
		"2 versions to import", "2 versions imported"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("no %q at its place in\n%s", want, out.Said())
		}
	}

	response, err := http.Get("http://" + b.Address("http") + "/console/topics/orders")
	check(t, err)
	defer response.Body.Close()
	if html, err := io.ReadAll(response.Body); !strings.Contains(string(html), "&#34;lamp&#34;") {
		t.Errorf("the console does not decode the record: %v\n%s", err, html)
	}
}
