package testcluster

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
)

// A refusal records that the test was ended.
type refusal struct {
	testing.TB
	refused bool
}

func (r *refusal) Fatal(...any) {
	r.refused = true
	runtime.Goexit()
}

func TestDisablingNeedsAReason(t *testing.T) {
	t.Parallel()
	const tails = "varve.tail.interval.ms"
	for name, tc := range map[string]struct {
		option  ClusterOption
		refused bool
	}{
		"shorter interval": {Set(tails, "20"), false},
		"with a reason":    {Disable(tails, "tests the warning"), false},
		"empty reason":     {Disable(tails, ""), true},
		"all brokers":      {Set(tails, "0"), true},
		"one broker":       {SetBroker(1, tails, "0"), true},
		"no feature":       {Disable("num.partitions", "a mistake"), true},
	} {
		r, done := &refusal{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			New(r, Stopped(), Database("unused"), Processes("unused"), tc.option)
		}()
		if <-done; r.refused != tc.refused {
			t.Errorf("%s: refused is %t", name, r.refused)
		}
	}
}

func TestOffValuesHaveAllFlagsThatAreOn(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(Root(t), "docs/configuration.md"))
	check(t, err)
	brokerTable := regexp.MustCompile("(?s)\\| `advertised.listeners`.*?\n\n").Find(page)
	flags := regexp.MustCompile("`(\\S+)` \\| boolean \\| true ").FindAllSubmatch(brokerTable, -1)
	if len(flags) == 0 {
		t.Fatal("no flags found")
	}
	for _, flag := range flags {
		if offValues[string(flag[1])] != "false" {
			t.Errorf("offValues lacks %s", flag[1])
		}
	}
}
