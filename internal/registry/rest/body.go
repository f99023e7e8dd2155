package rest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
)

const (
	// maxBodyBytes has room for the largest schema with JSON's escapes.
	maxBodyBytes = 4 * schema.MaxBytes
	// smallBodyBytes need no reservation, so that slow senders of large bodies hold up no serializer.
	smallBodyBytes = 16 << 10
	// bodyCopies counts the buffer as it grows, the decoded value and the response.
	bodyCopies = 4
	// maxBodyValues limits what a body decodes to: the three bytes of an empty rule take 170.
	maxBodyValues = 20_000
)

var errBodyTooLarge = catalog.Errorf(catalog.TooLarge, "The request is too large: the limits are %d bytes and %d "+
	"JSON values. Split the schema with references", maxBodyBytes, maxBodyValues)

// decode reads a JSON object. It ignores unknown fields, which newer clients send.
func (r *request) decode(ctx context.Context, into any) error {
	kind := mediaTypeOf(r.raw.Header.Get("Content-Type"))
	if kind != "" && kind != "application/octet-stream" && !slices.Contains(mediaTypes, kind) {
		return catalog.Errorf(http.StatusUnsupportedMediaType, "Send the header Content-Type: %s", mediaTypes[0])
	}
	body, err := r.readBody(ctx)
	if err != nil {
		return err
	}
	return decodeBody(body, into)
}

func decodeBody(body []byte, into any) error {
	body = bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\ufeff")))
	switch {
	case len(body) == 0 || string(body) == "null":
		return catalog.Errorf(http.StatusUnprocessableEntity, "The request has no body: send a JSON object")
	case !utf8.Valid(body): // encoding/json would change the text
		return catalog.Errorf(http.StatusBadRequest, "The body is not UTF-8")
	case body[0] != '{':
		return catalog.Errorf(http.StatusBadRequest, "The body is not a JSON object")
	case countValues(body) > maxBodyValues:
		return errBodyTooLarge
	}

	err := json.Unmarshal(body, into)
	if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		field := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]
		if field == "schema" {
			return catalog.Errorf(http.StatusBadRequest, `The field "schema" must be a string with the schema's text`)
		}
		return catalog.Errorf(http.StatusBadRequest, "The field %q does not take this %.40s", field, wrong.Value)
	}
	if err != nil {
		return catalog.Errorf(http.StatusBadRequest, "The body is not JSON: %v", err)
	}
	return nil
}

// countValues estimates the values of a JSON text by the commas outside its strings.
func countValues(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case c == ',' && !inString:
			n++
		}
	}
	return n + 1
}

// readBody returns the body, whose memory stays reserved until release.
func (r *request) readBody(ctx context.Context) ([]byte, error) {
	size := r.raw.ContentLength
	if size > maxBodyBytes {
		// Many clients read the response only after they have sent everything.
		_ = r.copyBody(io.Discard, 16*maxBodyBytes)
		return nil, errBodyTooLarge
	}
	if size < 0 { // chunked
		size = maxBodyBytes
	}

	var body bytes.Buffer
	err := r.copyBody(&body, smallBodyBytes+1)
	if err == nil && body.Len() > smallBodyBytes {
		if r.Memory.Acquire(ctx, bodyCopies*size) != nil {
			return nil, errBusy
		}
		r.reserved = bodyCopies * size
		err = r.copyBody(&body, maxBodyBytes-smallBodyBytes)
	}
	switch {
	case err != nil:
		return nil, catalog.Errorf(http.StatusRequestTimeout, "The body did not arrive whole within %v", readTimeout)
	case body.Len() > maxBodyBytes:
		return nil, errBodyTooLarge
	}
	r.setReadDeadline(time.Time{}) // else it would cancel the request
	return body.Bytes(), nil
}

func (r *request) copyBody(to io.Writer, maxBytes int64) error {
	r.setReadDeadline(time.Now().Add(readTimeout))
	_, err := io.Copy(to, io.LimitReader(r.raw.Body, maxBytes))
	return err
}

func (r *request) setReadDeadline(t time.Time) {
	_ = http.NewResponseController(r.w).SetReadDeadline(t) // fails only without a connection
}
