package console

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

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
