package plan

import (
	"slices"
	"strings"
	"testing"
)

func TestOnlySideEffectsNeedConsent(t *testing.T) {
	t.Parallel()
	var p Plan
	p.Remove("topic %s", "a")
	p.Change("creates topic b")
	if err := p.Check(false); err != nil || !p.Removes() {
		t.Fatalf("a requested removal: error %v, removes %v", err, p.Removes())
	}
	if want := []string{"creates topic b", "removes topic a"}; !slices.Equal(p.Lines(), want) {
		t.Errorf("lines %q, want %q", p.Lines(), want)
	}

	for i := range 5 {
		p.RemoveAsSideEffect("table %d", i)
	}
	if err := p.Check(false); err == nil || !strings.Contains(err.Error(), "table 2; and 2 more") {
		t.Errorf("side effects: %v", err)
	}
	if err := p.Check(true); err != nil {
		t.Errorf("allowed side effects: %v", err)
	}
}
