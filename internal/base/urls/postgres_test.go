package urls

import "testing"

// TestPostgresWith: net/url refuses the URL of a Postgres with a standby, one of them with a port.
func TestPostgresWith(t *testing.T) {
	for address, want := range map[string]string{
		"postgres://u@a:5432,b/varve":           "postgres://u@a:5432,b/varve?search_path=other",
		"postgres://u@a/varve?search_path=mine": "postgres://u@a/varve?search_path=mine&search_path=other",
		"host=a,b dbname=varve":                 "host=a,b dbname=varve search_path='other'",
	} {
		if got := PostgresWith(address, "search_path", "other"); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
