package console

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
)

// TestHeadersCountBeforeTheyAreDecoded: empty headers are small in a batch, and large in memory.
func TestHeadersCountBeforeTheyAreDecoded(t *testing.T) {
	for headers, want := range map[int]error{mostHeaders: nil, mostHeaders + 1: errManyHeaders} {
		batch := record.NewBuilder().Add(1, []byte("k"), nil).
			Add(2, nil, []byte("v"), make([]record.Header, headers)...).Build()
		if _, err := fewBatches(batch); !errors.Is(err, want) {
			t.Errorf("%d headers: %v", headers, err)
		}

		u := unpacker{Decompressor: kgo.DefaultDecompressor()}
		if _, err := u.Decompress(batch.Records(), kgo.CodecNone); !errors.Is(err, want) {
			t.Errorf("%d headers, unpacked: %v", headers, err)
		}
	}
}

func TestFormWaitsForAPlace(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	leave()
	form := strings.NewReader("value=large")
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, Root, form)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	noPlaces := newLane(0, pageTime)
	if err := New(Config{}).visit(httptest.NewRecorder(), r, Person{}, noPlaces, nil); err == nil || form.Len() == 0 {
		t.Errorf("the form is read without a place: %v", err)
	}
}
