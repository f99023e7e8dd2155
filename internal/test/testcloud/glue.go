package testcloud

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// GlueDatabase is the one database of a Glue.
const GlueDatabase = "kafka"

// A GlueTable is the part of a table that a Glue keeps.
type GlueTable struct {
	Name              string
	Description       string `json:",omitempty"`
	TableType         string
	Parameters        map[string]string
	StorageDescriptor json.RawMessage `json:",omitempty"`
	VersionID         string          `json:"VersionId,omitempty"`
}

// A Glue is a mock of the tables of AWS Glue. Unlike moto, it refuses an update of an outdated version. It lists one
// table a page. It is safe for concurrent use.
type Glue struct {
	URL string // for varve.table.glue.url

	mu struct {
		sync.Mutex
		tables   map[string]GlueTable
		calls    []string
		before   func(operation string) (refusal string)
		archived int
	}
}

// StartGlue runs a Glue until the test ends. The environment must have AWS keys.
func StartGlue(t testing.TB) *Glue {
	g := &Glue{}
	g.mu.tables = map[string]GlueTable{}
	server := httptest.NewServer(http.HandlerFunc(g.serve))
	t.Cleanup(server.Close)
	g.URL = "glue://" + GlueDatabase + "?region=us-east-1&endpoint=" + server.URL
	return g
}

// Before has f called ahead of each operation, which gets the error code that f returns, if any. nil ends that.
func (g *Glue) Before(f func(operation string) (refusal string)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.before = f
}

// Table returns a copy of a table, or the zero value.
func (g *Glue) Table(name string) GlueTable {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.mu.tables[name]
	t.Parameters = maps.Clone(t.Parameters)
	return t
}

// Names returns those of all tables, in order.
func (g *Glue) Names() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Sorted(maps.Keys(g.mu.tables))
}

// Put stores the next version of a table.
func (g *Glue) Put(t GlueTable) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.put(t)
}

func (g *Glue) put(t GlueTable) {
	version, _ := strconv.Atoi(g.mu.tables[t.Name].VersionID) // 0 for a new one
	t.VersionID = strconv.Itoa(version + 1)
	g.mu.tables[t.Name] = t
}

// TakeCalls returns the operations since its last call.
func (g *Glue) TakeCalls() (operations []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	operations = g.mu.calls
	g.mu.calls = nil
	return operations
}

// Archived returns how many old versions updates have left.
func (g *Glue) Archived() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.archived
}

type glueRequest struct {
	DatabaseName, Name, NextToken string
	TableInput                    GlueTable
	VersionID                     string `json:"VersionId"`
	SkipArchive                   bool
}

func (g *Glue) serve(w http.ResponseWriter, r *http.Request) {
	operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AWSGlue.")
	g.mu.Lock()
	g.mu.calls = append(g.mu.calls, operation)
	before := g.mu.before
	g.mu.Unlock()

	var request glueRequest
	var response any
	var refusal string
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "/us-east-1/glue/aws4_request"):
		refusal = "InvalidSignatureException"
	case json.NewDecoder(r.Body).Decode(&request) != nil || request.TableInput.VersionID != "":
		refusal = "InvalidInputException"
	case request.DatabaseName != GlueDatabase:
		refusal = "EntityNotFoundException"
	case before != nil:
		refusal = before(operation)
	}
	if refusal == "" {
		response, refusal = g.apply(operation, request)
	}

	if refusal != "" {
		w.WriteHeader(http.StatusBadRequest)
		response = map[string]string{"__type": "com.amazonaws.glue#" + refusal, "Message": "refused by the mock"}
	}
	writeJSON(w, response)
}

func (g *Glue) apply(operation string, r glueRequest) (response map[string]any, refusal string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	response = map[string]any{}
	old, exists := g.mu.tables[r.Name+r.TableInput.Name]

	switch {
	case operation == "GetTables":
		names := slices.Sorted(maps.Keys(g.mu.tables))
		i, _ := slices.BinarySearch(names, r.NextToken)
		if i < len(names) {
			response["TableList"] = []GlueTable{g.mu.tables[names[i]]}
		}
		if i+1 < len(names) {
			response["NextToken"] = names[i+1]
		}
	case operation == "CreateTable" && exists:
		return nil, "AlreadyExistsException"
	case operation == "CreateTable":
		g.put(r.TableInput)
	case !exists:
		return nil, "EntityNotFoundException"
	case operation == "GetTable":
		response["Table"] = old
	case operation == "DeleteTable":
		delete(g.mu.tables, r.Name)
	case r.VersionID != "" && r.VersionID != old.VersionID:
		return nil, "ConcurrentModificationException"
	default:
		g.put(r.TableInput)
		if !r.SkipArchive {
			g.mu.archived++
		}
	}
	return response, ""
}
