package mirror

import (
	"testing"

	"varve/internal/cluster/mirrorstate"
)

func TestPatternsAddUp(t *testing.T) {
	t.Parallel()
	joined, err := JoinPatterns("include", []string{"(?i)orders", "pay.*"})
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := AddPattern("include", joined, "pay.*"); again != joined {
		t.Errorf("adding a pattern again makes %s of %s", again, joined)
	}
	if _, err := JoinPatterns("include", []string{"a(", ")b"}); err == nil {
		t.Error("two broken patterns make a good one")
	}

	all, _ := AddPattern("include", AllButInternal, "__mine")
	for pattern, selects := range map[string]map[string]bool{
		joined: {"ORDERS": true, "payments": true, "PAYMENTS": false, "orders2": false},
		all:    {"orders": true, "_schemas": true, "_": true, "__mine": true, "__other": false},
	} {
		p, err := CompilePatterns(mirrorstate.Options{Include: pattern})
		if err != nil {
			t.Fatal(err)
		}
		for topic, want := range selects {
			if p.Selects(topic) != want {
				t.Errorf("%s selects %s: %v", pattern, topic, !want)
			}
		}
	}
}
