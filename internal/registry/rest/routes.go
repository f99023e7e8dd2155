package rest

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"varve/internal/base/buildinfo"
	"varve/internal/registry/catalog"
)

// A handleFunc returns what request.respond writes.
type handleFunc func(*request, context.Context) (any, error)

// A route is a method and a path. http.ServeMux would redirect paths that clients send, such as /contexts/./subjects.
type route struct {
	name     string // in metrics and the audit log
	method   string
	segments []string
	handle   handleFunc
}

func newRoute(name string, handle handleFunc) route {
	method, path, _ := strings.Cut(name, " ")
	return route{name, method, splitPath(path), handle}
}

var routes = []route{
	newRoute("GET /schemas/ids/{id}", (*request).getSchema),
	newRoute("GET /schemas/ids/{id}/schema", (*request).getSchemaText),
	newRoute("GET /schemas/ids/{id}/subjects", (*request).listSubjectsOfID),
	newRoute("GET /schemas/ids/{id}/versions", (*request).listVersionsOfID),
	newRoute("GET /schemas/guids/{guid}", (*request).getSchemaByGUID),
	newRoute("GET /schemas/guids/{guid}/ids", (*request).listIDsOfGUID),
	newRoute("GET /schemas/types", (*request).listTypes),
	newRoute("GET /schemas", (*request).listSchemas),
	newRoute("GET /subjects", (*request).listSubjects),
	newRoute("POST /subjects/{subject}", (*request).lookUp),
	newRoute("DELETE /subjects/{subject}", (*request).deleteSubject),
	newRoute("GET /subjects/{subject}/metadata", (*request).getVersionByMetadata),
	newRoute("GET /subjects/{subject}/versions", (*request).listVersions),
	newRoute("POST /subjects/{subject}/versions", (*request).register),
	newRoute("GET /subjects/{subject}/versions/{version}", (*request).getVersion),
	newRoute("DELETE /subjects/{subject}/versions/{version}", (*request).deleteVersion),
	newRoute("GET /subjects/{subject}/versions/{version}/schema", (*request).getVersionText),
	newRoute("GET /subjects/{subject}/versions/{version}/referencedby", (*request).listReferrers),
	newRoute("POST /compatibility/subjects/{subject}/versions", (*request).checkCompatibility),
	newRoute("POST /compatibility/subjects/{subject}/versions/{version}", (*request).checkCompatibility),
	newRoute("GET /config", (*request).getConfig),
	newRoute("PUT /config", (*request).setConfig),
	newRoute("DELETE /config", (*request).deleteConfig),
	newRoute("GET /config/{subject}", (*request).getConfig),
	newRoute("PUT /config/{subject}", (*request).setConfig),
	newRoute("DELETE /config/{subject}", (*request).deleteConfig),
	newRoute("GET /mode", (*request).getMode),
	newRoute("PUT /mode", (*request).setMode),
	newRoute("DELETE /mode", (*request).deleteMode),
	newRoute("GET /mode/{subject}", (*request).getMode),
	newRoute("PUT /mode/{subject}", (*request).setMode),
	newRoute("DELETE /mode/{subject}", (*request).deleteMode),
	newRoute("PUT /varve/reserved-ids", (*request).reserveIDs),
	newRoute("GET /contexts", (*request).listContexts),
	newRoute("DELETE /contexts/{context}", (*request).deleteContext),
	newRoute("GET /v1/metadata/id", (*request).getClusterID),
	newRoute("GET /v1/metadata/version", (*request).getServerVersion),
	newRoute("GET /", (*request).getRoot),
	newRoute("POST /", (*request).getRoot),
}

// splitPath returns the unescaped segments. Slashes at the ends do not count.
func splitPath(escaped string) []string {
	segments := strings.Split(strings.Trim(escaped, "/"), "/")
	for i, s := range segments {
		segments[i], _ = url.PathUnescape(s) // net/http has refused invalid escapes
	}
	return segments
}

func fits(pattern, segment string) bool {
	return pattern == segment || strings.HasPrefix(pattern, "{") && segment != ""
}

// match returns the request's route, or one that refuses it, and notes the values in its path.
func (r *request) match() route {
	path := splitPath(cmp.Or(r.raw.URL.RawPath, r.raw.URL.EscapedPath()))
	method := r.raw.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if len(path) > 1 && path[0] == "contexts" {
		r.context = "." + strings.TrimPrefix(strings.Trim(path[1], ":"), ".")
		if len(path) > 2 {
			path = path[2:]
		} else if method != http.MethodDelete { // a client checks its base URL
			path = splitPath("/")
		}
	}

	var allowed []string
	for _, candidate := range routes {
		if !slices.EqualFunc(candidate.segments, path, fits) {
			continue
		}
		if candidate.method == method {
			r.pattern, r.path = candidate.segments, path
			return candidate
		}
		allowed = append(allowed, candidate.method)
	}

	status := http.StatusNotFound
	if allowed != nil {
		status = http.StatusMethodNotAllowed
		r.w.Header().Set("Allow", strings.Join(allowed, ", "))
	}
	// Serializers probe for newer routes, and go on only after an error of this form.
	return route{name: "unknown", handle: func(*request, context.Context) (any, error) {
		return nil, catalog.Errorf(status, "HTTP %d %s", status, http.StatusText(status))
	}}
}

func (r *request) getRoot(context.Context) (any, error) { return object{}, nil }

func (r *request) getClusterID(context.Context) (any, error) {
	clusters := object{"kafka-cluster": r.ClusterID, "schema-registry-cluster": "schema-registry"}
	return object{"id": "", "scope": object{"path": []string{}, "clusters": clusters}}, nil
}

func (r *request) getServerVersion(context.Context) (any, error) {
	return object{"version": buildinfo.Version(), "commitId": ""}, nil
}
