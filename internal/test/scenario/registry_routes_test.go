package scenario

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/registry/catalog"
)

func registryEntry(t *testing.T, text string) (e catalog.Entry) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &e))
	return e
}

func TestRoutes(t *testing.T) {
	t.Parallel()
	c := startRegistry(t)
	c.want("GET /", 200, "{}")
	c.want("POST / {}", 200, "{}")
	c.want("HEAD /subjects", 200, "")
	c.want("GET /subjects/", 200, "[]")
	c.want("GET /schemas/types", 200, "PROTOBUF")
	c.want("GET /v1/metadata/id", 200, "kafka-cluster")
	c.want("GET /v1/metadata/version", 200, "version")

	guid := registryEntry(t, c.want("POST /subjects/a/versions?normalize=False "+firstSchema, 200,
		`"version":1,"id":1`)).GUID
	c.want("POST /subjects/a/versions "+secondSchema, 200, `"version":2,"id":2`)
	c.want("POST /subjects/a/versions "+incompatibleSchema, 409, "price")
	c.want("POST /subjects/b%2Fc;d/versions "+firstSchema, 200, `"id":1`)
	c.want("POST /subjects/a "+firstSchema, 200, `"subject":"a","version":1`)
	c.want("POST /subjects/a "+incompatibleSchema, 404, "40403")
	c.want("POST /compatibility/subjects/a/versions "+firstSchema, 200, `{"is_compatible":true}`)
	c.want("POST /compatibility/subjects/a/versions/1?verbose=true "+firstSchema, 200, `"messages":[]`)
	c.want("POST /compatibility/subjects/a/versions/latest?verbose=True "+incompatibleSchema, 200, "price")
	c.want("POST /subjects/r/versions "+schemaBody(`["null","Order"]`, `"metadata":{"properties":{"k":"v"}}`,
		`"references":[{"name":"Order","subject":"a","version":1}]`), 200, `"id":3`)

	for path, want := range map[string]string{
		"/subjects?limit=-1":                  `["a","b/c;d","r"]`,
		"/subjects?offset=1&limit=1":          `["b/c;d"]`,
		"/subjects?offset=9":                  `[]`,
		"/subjects?subjectPrefix=b/c;":        `["b/c;d"]`,
		"/subjects/a/versions":                `[1,2]`,
		"/subjects/a/versions/-1":             `"version":2`,
		"/subjects/a/versions/1/schema":       avroRecord(""),
		"/subjects/a/versions/1/referencedby": `[3]`,
		"/subjects/r/metadata?key=k&value=v":  `"id":3`,
		"/schemas/ids/1?subject=a":            guid,
		"/schemas/ids/1?fetchMaxId=true":      `"maxId":3`,
		"/schemas/ids/1/schema":               avroRecord(""),
		"/schemas/ids/1/subjects":             `["a","b/c;d"]`,
		"/schemas/ids/2/versions":             `[{"subject":"a","version":2}]`,
		"/schemas/guids/" + guid:              "Order",
		"/schemas/guids/" + guid + "/ids":     `[{"context":".","id":1}]`,
		"/schemas?latestOnly=true":            `[{"subject":"a","version":2`,
		"/schemas?ruleType=CEL":               `[]`,
	} {
		c.want("GET "+path, 200, want)
	}

	c.want("DELETE /subjects/a/versions/1", 422, "42206")
	c.want("DELETE /subjects/a/versions/2?permanent=true", 404, "40407")
	c.want("DELETE /subjects/a/versions/latest", 200, "2")
	c.want("GET /subjects/a/versions/2", 404, "40402")
	c.want("GET /subjects/a/versions/2?deleted=true", 200, "note")
	c.want("DELETE /subjects/r", 200, "[1]")
	c.want("GET /subjects?deletedOnly=true", 200, `["r"]`)
	c.want("DELETE /subjects/r?permanent=True", 200, "[1]")
	c.want("GET /subjects/r/versions?deleted=true", 404, "40401")
	c.want("GET /schemas/ids/3", 404, "40403")
	c.want("GET /schemas/ids/3?permanent=true", 200, `"dependencies":[{"name":"Order","text":`)
	c.want("GET /schemas/ids/9?permanent=true", 404, "40403")

	c.want("GET /config/new", 404, "40408")
	c.want("GET /mode/new", 404, "40409")
	for _, scope := range []string{"", "/new"} {
		c.want("PUT /config"+scope+` {"compatibility":"full"}`, 200, `{"compatibility":"FULL"}`)
		c.want("GET /config"+scope, 200, `{"compatibilityLevel":"FULL"}`)
		c.want("DELETE /config"+scope, 200, "FULL")
		c.want("GET /config"+scope+"?defaultToGlobal=true", 200, "BACKWARD")
		c.want("PUT /mode"+scope+`?force=true {"mode":"IMPORT"}`, 200, `{"mode":"IMPORT"}`)
		c.want("GET /mode"+scope, 200, "IMPORT")
		c.want("POST /subjects/new/versions "+schemaBody(`"int"`, `"id":70`, `"version":7`), 200, `"version":7,"id":70`)
		c.want("DELETE /mode"+scope, 200, "IMPORT")
	}

	c.want("POST /contexts/.x/subjects/a/versions "+incompatibleSchema, 200, `"id":1`)
	c.want("GET /contexts", 200, `[".",".x"]`)
	c.want("GET /contexts?contextPrefix=.x", 200, `[".x"]`)
	c.want("GET /contexts/x/subjects", 200, `[":.x:a"]`)
	c.want("GET /contexts/./subjects", 200, `["a","b/c;d","new"]`)
	c.want("GET /contexts/:.x:/schemas/ids/1", 200, "price")
	c.want("GET /contexts/.x/config", 200, "BACKWARD")
	c.want("GET /contexts/.x/", 200, "{}")
	c.want("GET /subjects/:.x:a/versions/1", 200, "price")
	c.want("DELETE /contexts/.x", 422, "42211")
	c.want("DELETE /contexts/.empty", 204, "")

	franz, err := sr.NewClient(sr.URLs(c.broker.Registry))
	check(t, err)
	if created, err := franz.CreateSchema(t.Context(), "f", sr.Schema{Schema: `"long"`}); created.ID <= 70 {
		t.Errorf("franz-go has created %+v, %v", created, err)
	}

	if !strings.Contains(c.broker.Metrics(t), "GET /schemas/ids/{id}") {
		t.Error("no metric has the route")
	}
}

func TestBadRequests(t *testing.T) {
	t.Parallel()
	c := startRegistry(t)
	const register = "POST /subjects/a/versions "
	c.want(register, 422, "no body")
	c.want(register+"{}", 422, "42201")
	c.want(register+"[]", 400, "object")
	c.want(register+firstSchema+"x", 400, "not JSON")
	c.want(register+`{"schema":{}}`, 400, "must be a string")
	c.want(register+`{"id":4294967297}`, 400, "id")
	c.want(register+"{\"schema\":\"\xff\"}", 400, "UTF-8")
	c.want(register+schemaBody(`"int"`, `"schemaTagsToAdd":[{}]`), 422, "not supported")
	c.want(register+`{"references":[`+strings.Repeat("{},", 30_000)+"{}]}", 422, "JSON values")
	c.with("Content-Type", "text/plain").want(register+firstSchema, 415, "Content-Type")
	c.want("POST /subjects/%00/versions "+firstSchema, 422, "42208")
	c.want("POST /contexts/a:b/subjects/a/versions "+firstSchema, 422, "42208")
	c.want("GET /subjects/a/versions/0", 422, "42202")
	c.want("GET /subjects?offset=-1", 400, "offset")
	c.want("GET /subjects?limit=x", 400, "limit")
	c.want("GET /subjects/a/metadata?key=k", 400, "value")
	c.want(`PUT /config {"compatibility":"SOME"}`, 422, "42203")
	c.want(`PUT /mode {"mode":"SOME"}`, 422, "42204")
	c.want("PUT /subjects", 405, "405")

	c.with("Origin", "http://shop.example").want(register+firstSchema, 403, "Web pages")
	c.with("Sec-Fetch-Site", "cross-site").want("GET /subjects", 403, "Web pages")
	c.with("Host", "shop.example").want("GET /subjects", 403, "varve.registry.hosts")
	c.with("Host", "varve:8081").with("Sec-Fetch-Site", "none").want("GET /subjects", 200, "[]")

	doc := strings.Repeat("€,", 20_000)
	large := schemaBody(avroRecord(`{"name":"a","type":"int","doc":"` + doc + `"}`))
	for _, c := range []registryClient{c, c.with("Transfer-Encoding", "chunked")} {
		c.want(register+firstSchema+strings.Repeat(" ", 4<<20), 422, "42209")
		c.with("Content-Type", "Application/JSON; charset=utf-8").want(register+"\ufeff"+large, 200, doc)
	}
	c.want("GET /schemas/ids/4294967297", 404, "40403")
	for accept, want := range map[string]string{"*/*": "application/vnd.schemaregistry.v1+json",
		"text/html, application/json;q=0.5": "application/json"} {
		if _, _, header := c.with("Accept", accept).send("GET /"); header.Get("Content-Type") != want {
			t.Errorf("Accept: %s gets %v", accept, header)
		}
	}
}

func TestTrapUnknownRouteHasAnErrorBody(t *testing.T) {
	t.Parallel()
	startRegistry(t).want("GET /associations/resources/-/orders", 404,
		`{"error_code":404,"message":"HTTP 404 Not Found"}`)
}

func TestTrapNullAndUnknownFieldsAreAccepted(t *testing.T) {
	t.Parallel()
	c := startRegistry(t)
	c.want("POST /subjects/a/versions "+schemaBody(avroRecord(""), `"metadata":null,"ruleSet":null,"references":null`,
		`"schemaType":null,"id":-1,"version":0,"newer":1`), 200, `"id":1`)
	c.want("POST /subjects/a "+firstSchema, 200, `"id":1`)
}

func TestTrapErrorsHaveOnlyTwoFields(t *testing.T) {
	t.Parallel()
	c := startRegistry(t)
	c.want("POST /subjects/a/versions "+firstSchema, 200, "")
	for _, line := range []string{"GET /schemas/ids/9", "PUT /config {",
		"POST /subjects/a/versions " + incompatibleSchema} {
		_, text, _ := c.send(line)
		var fields map[string]any
		check(t, json.Unmarshal([]byte(text), &fields))
		if len(fields) != 2 || fields["error_code"] == nil || fields["message"] == nil {
			t.Errorf("%s: %s", line, text)
		}
	}
}

func TestTrapSerializedFormatWithReferences(t *testing.T) {
	t.Parallel()
	c := startRegistry(t)
	const kind = `"schemaType":"PROTOBUF"`
	const references = `"references":[{"name":"a.proto","subject":"a","version":1}]`
	c.want("POST /subjects/a/versions "+schemaBody(`syntax="proto3"; message A {}`, kind), 200, "")
	c.want("POST /subjects/b/versions "+schemaBody(`syntax="proto3"; import "a.proto"; message B { A a = 1; }`, kind,
		references), 200, "")
	for _, path := range []string{"/schemas/ids/2", "/subjects/b/versions/1"} {
		text := registryEntry(t, c.want("GET "+path+"?format=serialized", 200, references)).Text
		if strings.Contains(text, " ") {
			t.Errorf("%s is not base64", text)
		}
		c.want("POST /subjects/b "+schemaBody(text, kind, references), 200, `"id":2`)
	}
}
