package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"varve/internal/registry/serde"
)

func clientOf(t *testing.T, handler http.HandlerFunc) *Client {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c, err := New(server.URL, server.Client().Transport)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestListsAreWhole(t *testing.T) {
	t.Parallel()
	var all []string
	for i := range 2000 {
		all = append(all, strconv.Itoa(i))
	}
	for _, pages := range []bool{true, false} {
		c := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
			page := all
			if offset, _ := strconv.Atoi(r.FormValue("offset")); pages {
				page = all[offset:min(offset+1000, len(all))]
			}
			_ = json.NewEncoder(w).Encode(page)
		})
		if got, err := c.Subjects(t.Context(), "", false); len(got) != len(all) {
			t.Errorf("pages=%v: %d subjects, %v", pages, len(got), err)
		}
	}
}

func TestResolver(t *testing.T) {
	t.Parallel()
	c := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
		const body = `{"schema":%q,"references":[{"name":%q,"subject":%[2]q,"version":1}]}`
		switch r.URL.Path {
		case "/schemas/ids/1":
			fmt.Fprintf(w, body, "root", "a")
		case "/subjects/:.eu:a/versions/1":
			fmt.Fprintf(w, body, "A", "b")
		case "/subjects/:.eu:b/versions/1":
			fmt.Fprintf(w, body, "B", "a") // a cycle
		default:
			status, _ := strconv.Atoi(r.URL.Path[len("/schemas/ids/"):])
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error_code":%d01,"message":"no"}`, status)
		}
	})
	if got, err := c.SchemaByID(t.Context(), 1, ":.eu:t-value"); fmt.Sprint(got.Dependencies) != "[{b B} {a A}]" {
		t.Error(got, err)
	}
	for _, status := range []int32{403, 404, 503} {
		_, err := c.SchemaByID(t.Context(), status, "")
		if err == nil || errors.Is(err, serde.ErrNotFound) != (status == 404) ||
			errors.Is(err, serde.ErrForbidden) != (status == 403) {
			t.Error(status, err)
		}
	}
}
