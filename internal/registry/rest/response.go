package rest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"varve/internal/registry/catalog"
)

// mediaTypes are those of bodies, the default first.
var mediaTypes = []string{"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json",
	"application/json"}

type (
	object map[string]any
	// rawText is a response that is not encoded.
	rawText string
	// A list is encoded item by item, since all schemas together may exceed the memory budget.
	list struct {
		length int
		item   func(i int) any
	}
)

// page returns the items that offset and limit select.
func page[T any](r *request, items []T) list {
	items = items[min(r.offset, len(items)):]
	if r.limit > 0 {
		items = items[:min(r.limit, len(items))]
	}
	return list{len(items), func(i int) any { return items[i] }}
}

// mediaTypeOf drops the parameters.
func mediaTypeOf(header string) string {
	kind, _, _ := strings.Cut(header, ";")
	return strings.ToLower(strings.TrimSpace(kind))
}

// responseType returns the first of mediaTypes that the client names.
func responseType(accept string) string {
	for item := range strings.SplitSeq(accept, ",") {
		if kind := mediaTypeOf(item); slices.Contains(mediaTypes, kind) {
			return kind
		}
	}
	return mediaTypes[0]
}

// respond ignores errors of writing: the client is gone then.
func (r *request) respond(status int, result any) {
	header := r.w.Header()
	header.Set("Content-Type", responseType(r.raw.Header.Get("Accept")))
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cache-Control", "no-store")
	if status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Basic realm="Varve", charset="UTF-8"`)
	}
	_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(writeTimeout))
	r.w.WriteHeader(status)

	switch result := result.(type) {
	case nil:
	case rawText:
		_, _ = io.WriteString(r.w, string(result))
	case list:
		_, err := io.WriteString(r.w, "[")
		for i := 0; i < result.length && err == nil; i++ {
			if i > 0 {
				_, _ = io.WriteString(r.w, ",")
			}
			err = writeJSON(r.w, result.item(i))
		}
		_, _ = io.WriteString(r.w, "]")
	default:
		_ = writeJSON(r.w, result)
	}
}

// writeJSON writes a value. A large schema goes piece by piece, so that slow readers hold no copies of it.
func writeJSON(w io.Writer, value any) error {
	e, isEntry := value.(catalog.Entry)
	if !isEntry || len(e.Text) <= smallBodyBytes {
		_, err := w.Write(marshal(value))
		return err
	}

	text := e.Text
	e.Text = ""
	const field = `"schema":"`
	frame := marshal(e)
	at := bytes.LastIndex(frame, []byte(field)) + len(field) // metadata, which may have that key, comes before
	_, err := w.Write(frame[:at])
	for text != "" && err == nil {
		n := min(smallBodyBytes, len(text))
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n++
		}
		quoted := marshal(text[:n])
		_, err = w.Write(quoted[1 : len(quoted)-1])
		text = text[n:]
	}
	if err == nil {
		_, err = w.Write(frame[at:])
	}
	return err
}

// marshal leaves the brackets of map<string, string> readable.
func marshal(value any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // responses have only types that it can encode
	return bytes.TrimSuffix(text.Bytes(), []byte("\n"))
}
