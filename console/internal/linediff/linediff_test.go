package linediff

import (
	"slices"
	"strings"
	"testing"
)

func TestCollapse(t *testing.T) {
	t.Parallel()
	got := Collapse(Diff(strings.Split("abcde", ""), strings.Split("abcXef", "")), 1)
	if want := []Line{{}, {3, 3, "c"}, {4, 0, "d"}, {0, 4, "X"}, {5, 5, "e"}, {0, 6, "f"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func FuzzDiffHasBothTexts(f *testing.F) {
	f.Add("", "ab")
	f.Add("kitten", "sitting")
	f.Add(strings.Repeat("a", maxEdits), "b")
	f.Fuzz(func(t *testing.T, before, after string) {
		var texts [2][]string
		for _, line := range Diff(strings.Split(before, ""), strings.Split(after, "")) {
			for i, number := range []int{line.Old, line.New} {
				if number == len(texts[i])+1 {
					texts[i] = append(texts[i], line.Text)
				}
			}
		}
		if strings.Join(texts[0], "") != before || strings.Join(texts[1], "") != after {
			t.Errorf("got %q", texts)
		}
	})
}
