package mutants

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDocsListEveryMistake: the tables in docs/internals/mutants.md have each planted mistake with what finds
// it, and no other.
func TestDocsListEveryMistake(t *testing.T) {
	listed := documentedRows(t)
	var planted []string
	for _, m := range slices.Concat(mistakes, transactionMistakes, bucketMistakes) {
		planted = append(planted, "| "+m.name+" | N |")
	}
	for _, m := range testedMistakes {
		planted = append(planted, m.row())
	}

	for _, row := range planted {
		if !slices.Contains(listed, row) {
			t.Errorf("docs/internals/mutants.md lacks this row, which make simulate-mutants prints: %s", row)
		}
	}
	for _, row := range listed {
		if !slices.Contains(planted, row) {
			t.Errorf("docs/internals/mutants.md lists what is not planted: %s", row)
		}
	}
}

// documentedRows returns the rows of the tables of planted mistakes, with N for a number of
// histories.
func documentedRows(t *testing.T) (rows []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "docs", "internals", "mutants.md"))
	if err != nil {
		t.Fatal(err)
	}

	histories := regexp.MustCompile(`\| [0-9,]+ \|$`)
	for row := range strings.SplitSeq(string(page), "\n") {
		if strings.HasPrefix(row, "| ") && !strings.HasPrefix(row, "| mistake |") {
			rows = append(rows, histories.ReplaceAllString(row, "| N |"))
		}
	}
	return rows
}
