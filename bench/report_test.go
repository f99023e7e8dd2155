package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPageShowsWhoIsAheadAndWhatIsUnknown(t *testing.T) {
	t.Parallel()
	m := measure{name: "load", systems: []string{"varve", "kafka"},
		load: &load{shown: []string{perSecond, p99, p50, deviceWrites}}}
	p := page{results: []result{{measure: m, err: errors.New("open /some/where/file: refused"),
		bySystem: map[string][]figures{
			"varve": {{perSecond: 200, p99: 200, p50: 100}, {p50: 500}, {p50: 200}},
			"kafka": {{perSecond: 100, p99: 100, p50: 400}},
		}}}}
	path := filepath.Join(t.TempDir(), "page.md")
	if err := p.write(path); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| per second | **200** (200–200) | **100** (100–100) | 2.00 | Varve |",
		"| p99 ms | **200** (200–200) | **100** (100–100) | 2.00 | Kafka |",
		"| p50 ms | **200** (100–500) | **400** (400–400) | 0.50 | Varve, ranges overlap |",
		"| device writes/s | not measured | not measured | – | – |",
		"**Not measured:** open file: refused",
	} {
		if !strings.Contains(string(got), want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestEachPartOfThePageIsUpdatedAlone(t *testing.T) {
	t.Parallel()
	m := measure{name: "m", load: &load{shown: []string{p50}}, operation: &operation{shown: []string{p50}}}
	of := func(v float64) []result {
		return []result{{measure: m, bySystem: map[string][]figures{"varve": {{p50: v}}}}}
	}
	path := filepath.Join(t.TempDir(), "page.md")
	for i, p := range []page{{results: of(100)}, {operations: of(101)}, {queues: of(102)}, {registry: of(103)},
		{tables: of(104)}, {results: of(105)}, {operations: of(106)}, {queues: of(107)}, {registry: of(108)},
		{tables: of(109)}} {
		if err := p.write(path); err != nil {
			t.Fatal(err)
		}
		got, _ := os.ReadFile(path)
		for j := range i + 1 {
			if has := strings.Contains(string(got), "**"+number(float64(100+j))); has != (j >= i-4) {
				t.Errorf("after run %d, has run %d: %v\n%s", i, j, has, got)
			}
		}
	}
}

func TestWarmUpEndsWhenSteady(t *testing.T) {
	t.Parallel()
	for want, ofTurn := range map[string]func(n float64) figures{
		"5 s":                      func(float64) figures { return figures{perSecond: 1, cpuEach: 1} },
		"10 s":                     func(n float64) figures { return figures{perSecond: min(n, 8), cpuEach: 1} },
		"20 s, **not yet steady**": func(n float64) figures { return figures{perSecond: 1, cpuEach: 1 / n} },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := 0.0
			got, err := warmUp(func() (figures, error) {
				<-time.After(time.Second)
				n++
				return ofTurn(n), nil
			}, 5*time.Second, 20*time.Second)
			if got != want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}

func TestASustainedLoadReplacesOnlyItsOwnSection(t *testing.T) {
	t.Parallel()
	var text string
	for run, load := range []int{1, 0, 1} {
		f := figures{}
		timeline := f.addLatencies([]pacedRequest{{0, time.Duration(100+run) * time.Millisecond}})
		p := page{sustained: []result{{measure: sustained()[load], bySystem: map[string][]figures{"varve": {f}},
			timelines: map[string][]series{"varve": {timeline}}, length: time.Second}}}
		var err error
		if text, err = p.renderSustained(t.TempDir(), text); err != nil {
			t.Fatal(err)
		}
	}
	first, second, _ := strings.Cut(text, "### live-1000")
	if strings.Contains(text, "**100**") || !strings.Contains(first, "**101**") ||
		!strings.Contains(second, "**102**") {
		t.Error(text)
	}
}
