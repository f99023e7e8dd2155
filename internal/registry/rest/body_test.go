package rest

import (
	"bytes"
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"varve/internal/base/memory"
	"varve/internal/registry/catalog"
)

func TestLargeBodiesWaitForMemory(t *testing.T) {
	t.Parallel()
	h := &handler{Config: Config{Memory: memory.NewPool(1)}}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	read := func(size int, want error) *request {
		r := &request{handler: h, w: httptest.NewRecorder(),
			raw: httptest.NewRequest("POST", "/", bytes.NewReader(make([]byte, size)))}
		if _, err := r.readBody(ended); !errors.Is(err, want) {
			t.Errorf("%d bytes: %v, want %v", size, err, want)
		}
		return r
	}
	holder := read(maxBodyBytes, nil)
	read(smallBodyBytes+1, errBusy).release()
	read(smallBodyBytes, nil).release()
	if holder.release(); h.Memory.Used() != 0 {
		t.Errorf("%d bytes stay reserved", h.Memory.Used())
	}
}

// A body is refused as the client's mistake, or else is written in pieces as encoding/json writes it whole.
func FuzzBody(f *testing.F) {
	f.Add([]byte(`{"schema":"€\"schema\":\"","metadata":{"properties":{"schema":""}},"deleted":true}`))
	f.Add([]byte(`{"schema":"\`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var e catalog.Entry
		if err := decodeBody(body, &e); err != nil {
			if known, is := errors.AsType[*catalog.Error](err); !is || known.Status()/100 != 4 {
				t.Fatal(err)
			}
			return
		}
		e.Text = strings.Repeat("x", smallBodyBytes-1) + e.Text
		var got bytes.Buffer
		if err := writeJSON(&got, e); err != nil || !bytes.Equal(got.Bytes(), marshal(e)) {
			t.Fatalf("%s, %v", &got, err)
		}
	})
}
