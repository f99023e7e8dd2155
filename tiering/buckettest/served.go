package buckettest

import (
	"strings"
	"testing"

	"varve/internal/test/testminio"
	"varve/tiering"
)

// Served runs the suite on a real server, with a prefix and without, and checks what the server
// then has and what is said of a bucket that it does not have.
func (d Driver) Served(t *testing.T) {
	s := d.Start(t)
	served(t, s, func(name string) (tiering.Bucket, error) { return d.OpenAt(t, name, s.Endpoint, "") })
}

func served(t *testing.T, s *testminio.Server, open func(bucketAndPrefix string) (tiering.Bucket, error)) {
	for _, prefix := range []string{"", "/a/prefix/"} {
		b, err := open("varve" + prefix)
		if err != nil {
			t.Fatal(err)
		}
		t.Run("prefix "+prefix, func(t *testing.T) { Run(t, b) })
	}
	for _, key := range []string{"large", "large-damaged"} { // which the suite began to put and which failed
		if n := s.Unfinished(t, "varve", key); n != 0 {
			t.Errorf("%d uploads of %s were not aborted", n, key)
		}
	}
	if _, err := open("absent"); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Errorf("a bucket that does not exist: %v", err)
	}
}
