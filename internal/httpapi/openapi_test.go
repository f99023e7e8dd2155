package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.yaml.in/yaml/v3"

	"varve/audit"
)

// A shape has a description of each value in some JSON, by its path.
type shape map[string]string

// addType adds what encoding/json makes of a type. Only a result says which fields may be missing.
func (s shape) addType(path string, of reflect.Type, isResult, optional bool) {
	remark := ""
	if optional && isResult {
		remark = ", optional"
	}
	if of.Kind() == reflect.Pointer {
		if of = of.Elem(); !optional {
			remark = ", nullable"
		}
	}
	kind := map[reflect.Type]string{reflect.TypeFor[time.Time](): "string date-time",
		reflect.TypeFor[uuid.UUID](): "string uuid", reflect.TypeFor[[]byte](): "string base64"}[of]
	switch zero := reflect.Zero(of); {
	case kind != "":
	case zero.CanInt():
		kind = "integer"
	case zero.CanFloat():
		kind = "number"
	case of.Kind() == reflect.Bool:
		kind = "boolean"
	case of.Kind() == reflect.Slice:
		kind = "array"
		s.addType(path+"[]", of.Elem(), isResult, false)
	case of.Kind() == reflect.Map:
		kind = "object"
		s.addType(path+".*", of.Elem(), isResult, false)
	case of.Kind() == reflect.Struct:
		kind = "object"
		for _, field := range reflect.VisibleFields(of) {
			if name, options, _ := strings.Cut(field.Tag.Get("json"), ","); field.IsExported() && !field.Anonymous {
				s.addType(path+"."+name, field.Type, isResult, options != "")
			}
		}
	default:
		kind = of.Kind().String()
	}
	s[path] = kind + remark
}

// A node is a value in the OpenAPI document.
type node struct{ root, value any }

// at returns the node below n at a path, and follows references. Its value is nil if there is none.
func (n node) at(path ...string) node {
	if ref, is := n.fields()["$ref"].(string); is {
		n = node{n.root, n.root}.at(strings.Split(ref, "/")[1:]...)
	}
	if len(path) == 0 {
		return n
	}
	return node{n.root, n.fields()[path[0]]}.at(path[1:]...)
}

func (n node) fields() map[string]any { fields, _ := n.value.(map[string]any); return fields }

func (n node) list() []any { list, _ := n.value.([]any); return list }

// addSchema is addType for a schema of the document.
func (s shape) addSchema(path string, n node, isResult, optional bool) {
	kind, remark := fmt.Sprint(n.at("type").value), ""
	if kinds := n.at("type").list(); len(kinds) == 2 && kinds[1] == "null" {
		kind, remark = fmt.Sprint(kinds[0]), ", nullable"
	}
	if optional && isResult {
		remark += ", optional"
	}
	for _, key := range []string{"format", "contentEncoding"} {
		if format, has := n.at(key).value.(string); has {
			kind += " " + format
		}
	}
	s[path] = kind + remark

	for key, suffix := range map[string]string{"items": "[]", "additionalProperties": ".*"} {
		if inner := n.at(key); inner.value != nil {
			s.addSchema(path+suffix, inner, isResult, false)
		}
	}
	required := n.at("required").list()
	for _, name := range required {
		s[fmt.Sprint(path, ".", name)] = "required, but not described"
	}
	for name := range n.at("properties").fields() {
		s.addSchema(path+"."+name, n.at("properties", name), isResult, !slices.Contains(required, any(name)))
	}
}

// TestOpenAPI: the document that a broker serves has exactly its routes, the fields of their
// requests, and the shapes of their results.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	api := NewAPI(Auth{Record: func(audit.Event) {}}, false, nil)
	served := httptest.NewRecorder()
	api.ServeHTTP(served, httptest.NewRequest(http.MethodGet, "/api/v1/openapi.yaml", nil))
	var root any
	if err := yaml.Unmarshal(served.Body.Bytes(), &root); err != nil {
		t.Fatal(err)
	}
	document := node{root, root}

	code := shape{}
	for _, e := range endpoints {
		route := "post " + APIRoot + e.path
		code.addType(route+" body", e.request, false, false)
		if e.result.Kind() == reflect.Pointer { // nil only with an error
			e.result = e.result.Elem()
		}
		code.addType(route+" result", e.result, true, false)
		code.addType(route+" error", reflect.TypeFor[string](), true, false)
	}

	described := shape{}
	base := node{root, document.at("servers").list()[0]}.at("url").value
	for path := range document.at("paths").fields() {
		for method := range document.at("paths", path).fields() {
			route, op := fmt.Sprint(method, " ", base, path), document.at("paths", path, method)
			if op.at("parameters").value != nil {
				t.Errorf("%s has parameters, but routes only read their bodies", route)
			}
			described.addSchema(route+" body", op.at("requestBody", "content", "application/json", "schema"),
				false, false)

			line := op.at("responses", "200", "content", "application/x-ndjson", "schema")
			for _, kind := range append(line.at("oneOf").list(), line.value) {
				if result := (node{root, kind}).at("properties", "result"); result.value != nil {
					described.addSchema(route+" result", result, true, false)
				}
			}
			described.addSchema(route+" error", op.at("responses", "default", "content", "application/x-ndjson",
				"schema", "properties", "error"), true, false)
		}
	}

	all := maps.Clone(code)
	maps.Copy(all, described)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if code[path] != described[path] {
			t.Errorf("%s: the code has %q, and openapi.yaml %q", path, code[path], described[path])
		}
	}
}
