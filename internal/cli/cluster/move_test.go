package cluster

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseMoves(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ topics, specs, want string }{
		{"a b", "0:2,1", "a-0[2 1]b-0[2 1]"},
		{"", "a/3:1 b/0:2", "a-3[1]b-0[2]"},
		{"a", "", "which partitions"},
		{"", "0:1", "name the topic"},
		{"a", "b/0:1", "name the topic"},
		{"a", "-1:1", "give a partition"},
		{"a", "0:", "no broker id"},
		{"a", "0:1,1", "broker 1 is given twice"},
		{"a", "0:1 0:2", "a-0 is given twice"},
	} {
		moves, err := parseMoves(strings.Fields(c.topics), strings.Fields(c.specs))
		got := fmt.Sprint(err)
		for _, m := range moves {
			got += fmt.Sprint(m.Name().Label(), m.To)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// A move without brokers would cancel a running one.
func FuzzParseMoves(f *testing.F) {
	f.Add("orders/0:1,2,3")
	f.Fuzz(func(t *testing.T, spec string) {
		moves, err := parseMoves(nil, []string{spec})
		if err == nil && (moves[0].Topic == "" || moves[0].Partition < 0 || len(moves[0].To) == 0) {
			t.Fatalf("%+v", moves)
		}
	})
}
