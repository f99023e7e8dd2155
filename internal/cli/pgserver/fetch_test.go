package pgserver

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// If no Postgres is installed and none can be fetched, the error says what to do.
func TestNothingInstalledNothingFetched(t *testing.T) {
	places := searched
	searched = nil
	t.Cleanup(func() { searched = places })
	t.Setenv("PATH", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	empty := httptest.NewServer(http.NotFoundHandler())
	defer empty.Close()
	t.Setenv(mavenURLVariable, empty.URL)
	_, err := Start(t.Context(), Options{Dir: t.TempDir()})
	if err == nil || !strings.Contains(err.Error(), "install Postgres") ||
		!strings.Contains(err.Error(), mavenURLVariable) {
		t.Error(err)
	}
}
