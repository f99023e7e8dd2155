package cli

import (
	"runtime"
	"testing"
	"weak"
)

// The tests of commands build thousands of trees in one process.
func TestCommandTreeIsCollected(t *testing.T) {
	t.Parallel()
	tree := weak.Make(Root())
	runtime.GC()
	if tree.Value() != nil {
		t.Error("a global variable keeps the command tree")
	}
}
