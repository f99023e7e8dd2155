//go:build e2e

package mirror

import (
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// TestCopyAfterPromotion: late writes come here, and the records from here go back, each once.
func TestCopyAfterPromotion(t *testing.T) {
	testenv.All(t)
	withEachSource(t, func(r *rig) {
		r.follow("")
		r.says("mirror promote prod orders --quiet-for 0s", "")
		r.put("orders", "own")
		r.source.put("orders", "late")

		var advised []string
		for _, side := range []string{"--from-brokers ", "--to-brokers "} {
			said, _ := r.command("topic copy orders orders --append " + side + r.source.addr).CombinedOutput()
			_, command, found := strings.Cut(string(said), "run: varve ")
			if !found {
				r.t.Fatalf("%s: %s", side, said)
			}
			advised = append(advised, command)
		}

		for range 2 {
			r.says(advised[0], "")
			r.says(advised[1], "")
		}
		r.says("topic consume orders -p 0 -o :end -f %v;", "^a;own;late;$")
		r.source.says("topic consume orders -p 0 -o :end -f %v;", "^a;late;own;$")
	})
}
