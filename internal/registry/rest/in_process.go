package rest

import (
	"bytes"
	"io"
	"net/http"

	"varve/internal/registry"
)

// InProcess returns a transport by which a client in this process calls the API as caller.
func InProcess(service *registry.Service, caller registry.Caller) http.RoundTripper {
	h := NewHandler(Config{Service: service}).(*handler)
	h.trusted = caller
	return inProcess{h}
}

type inProcess struct{ http.Handler }

func (h inProcess) RoundTrip(req *http.Request) (*http.Response, error) {
	w := &recorder{resp: http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: req}}
	req = req.Clone(req.Context())
	if req.RequestURI = req.URL.RequestURI(); req.Body == nil {
		req.Body = http.NoBody
	}
	h.ServeHTTP(w, req)
	w.resp.Body = io.NopCloser(&w.Buffer)
	return &w.resp, req.Body.Close()
}

type recorder struct {
	bytes.Buffer
	resp http.Response
}

func (w *recorder) Header() http.Header { return w.resp.Header }

func (w *recorder) WriteHeader(status int) { w.resp.StatusCode = status }
