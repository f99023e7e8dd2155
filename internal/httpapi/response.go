package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"varve/internal/admin"
)

// copyReportInterval is how often a response says how far a copy has come.
const copyReportInterval = 10 * time.Second

// A statusError is an error with its HTTP status.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

// A response has a line of JSON for each line of text, and a last one with the result or the error.
type response struct {
	w        http.ResponseWriter
	begun    bool      // the status is sent
	reported time.Time // when a copy began, or was last reported
}

// event implements admin.Progress.
func (r *response) event(e admin.Event) {
	switch {
	case e.Copy == nil:
		r.send("text", e.Text)
	case r.reported.IsZero():
		r.reported = time.Now()
	case time.Since(r.reported) >= copyReportInterval:
		r.send("text", fmt.Sprintf("%d of %d segments are copied", e.Copy.Segments, e.Copy.TotalSegments))
		r.reported = time.Now()
	}
}

// end writes the last line. An error sets the status, unless text has gone before it.
func (r *response) end(result any, err error) {
	if err == nil {
		r.send("result", result)
		return
	}

	status := http.StatusUnprocessableEntity
	if known, is := errors.AsType[*statusError](err); is {
		status = known.status
	} else if _, is := errors.AsType[*admin.PermissionError](err); is {
		status = http.StatusForbidden
	} else if errors.Is(err, context.DeadlineExceeded) {
		status = http.StatusGatewayTimeout
	}
	if !r.begun {
		r.w.WriteHeader(status)
	}
	r.send("error", err.Error())
}

// send writes an object with one field, at once. If the write fails, net/http ends the context of
// the request.
func (r *response) send(field string, value any) {
	r.begun = true

	// A caller that reads nothing must not keep its slot for ever.
	control := http.NewResponseController(r.w)
	_ = control.SetWriteDeadline(time.Now().Add(sendTimeout))
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()

	_ = json.NewEncoder(r.w).Encode(map[string]any{field: value})
	_ = control.Flush()
}
