package rest

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/registry"
	"varve/internal/registry/catalog"
)

// A request has what a route needs. It is for one goroutine.
type request struct {
	*handler
	raw    *http.Request
	w      http.ResponseWriter
	caller registry.Caller

	context       string // of the prefix /contexts/NAME; empty: there is none
	pattern, path []string
	query         url.Values
	offset, limit int   // a limit below 1: all
	id, version   int32 // 0: not in the path

	reserved int64 // bytes of Memory
	scanning bool  // it holds a place in scans
}

// pathValue returns the segment for a placeholder, or "" if the route lacks it.
func (r *request) pathValue(placeholder string) string {
	if i := slices.Index(r.pattern, placeholder); i >= 0 {
		return r.path[i]
	}
	return ""
}

// parseParameters reads those that several routes share.
func (r *request) parseParameters() (err error) {
	if strings.Contains(r.context, ":") { // the rest would become a part of the subject
		return catalog.Errorf(catalog.InvalidSubject, "Invalid context %q", kafkaerr.Shorten(r.context))
	}
	// To net/url a semicolon is an error; clients leave it unescaped in subjects.
	if r.query, err = url.ParseQuery(strings.ReplaceAll(r.raw.URL.RawQuery, ";", "%3B")); err != nil {
		return catalog.Errorf(http.StatusBadRequest, "Invalid query: %v", err)
	}
	if r.offset, err = strconv.Atoi(cmp.Or(r.query.Get("offset"), "0")); err != nil || r.offset < 0 {
		return catalog.Errorf(http.StatusBadRequest, "Invalid offset: give a number from 0 on")
	}
	if r.limit, err = strconv.Atoi(cmp.Or(r.query.Get("limit"), "0")); err != nil {
		return catalog.Errorf(http.StatusBadRequest, "Invalid limit: give a number, or -1 for all")
	}

	if text := r.pathValue("{id}"); text != "" {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return catalog.Errorf(catalog.SchemaNotFound, "Schema %q not found: an id is a number of 32 bits",
				kafkaerr.Shorten(text))
		}
		r.id = int32(id)
	}
	if text := r.pathValue("{version}"); text != "" {
		r.version, err = parseVersion(text)
	}
	return err
}

func parseVersion(text string) (int32, error) {
	if strings.EqualFold(text, "latest") || text == "-1" {
		return catalog.Latest, nil
	}
	version, err := strconv.ParseInt(text, 10, 32)
	if err != nil || version < 1 {
		return 0, catalog.Errorf(catalog.InvalidVersion, `Invalid version %q: give 1 to 2147483647, or "latest"`,
			kafkaerr.Shorten(text))
	}
	return int32(version), nil
}

// flag returns a boolean parameter. Python's client sends True.
func (r *request) flag(name string) bool { return strings.EqualFold(r.query.Get(name), "true") }

// qualify puts a subject into the context of the path's prefix.
func (r *request) qualify(subject string) string {
	if r.context == "" {
		return subject
	}
	return catalog.Qualify(r.context, strings.TrimPrefix(subject, catalog.AllContexts))
}

// subject returns that of the path. Without one, it returns the scope of the context or the registry.
func (r *request) subject() string { return r.qualify(r.pathValue("{subject}")) }

// subjectHint returns the parameter that says where to look for an id.
func (r *request) subjectHint() string { return r.qualify(r.query.Get("subject")) }

// filter returns what a list is to have. prefix is the default of subjectPrefix.
func (r *request) filter(prefix string) catalog.Filter {
	if r.query.Has("subjectPrefix") {
		prefix = r.query.Get("subjectPrefix")
	}
	return catalog.Filter{Prefix: r.qualify(prefix), Deleted: r.flag("deleted"), DeletedOnly: r.flag("deletedOnly"),
		LatestOnly: r.flag("latestOnly")}
}

// beginScan waits until the request may list the whole registry. Call it once at most.
func (r *request) beginScan(ctx context.Context) error {
	select {
	case r.scans <- struct{}{}:
		r.scanning = true
		return nil
	case <-ctx.Done():
		return errBusy
	}
}

// release gives back what the request holds.
func (r *request) release() {
	r.Memory.Release(r.reserved)
	if r.scanning {
		<-r.scans
	}
}
