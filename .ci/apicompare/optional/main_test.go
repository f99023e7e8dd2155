package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestAWrapperThatHidesAMethodIsFound(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{"go.mod": {Data: []byte("module m\ngo 1.26\n")}, "m.go": {Data: []byte(`
package m
type Store interface{ Old() }
type newer interface{ New() }
type complete struct{}
func (complete) Old() {}
func (complete) New() {}
type wrapper struct{ Store }
func Use(s Store) { _, _ = s.(newer) }`)}})
	if err != nil {
		t.Fatal(err)
	}
	found, err := check(dir)
	if err != nil || len(found) != 1 || !strings.HasSuffix(found[0], "*m.wrapper is a m.Store but no m.newer") {
		t.Error(found, err)
	}
}
