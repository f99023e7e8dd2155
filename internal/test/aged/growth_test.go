package aged_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// A cost is what one run takes: rows read in Postgres, requests to the bucket, and keys in its listings.
type cost struct{ rows, requests, listed int }

func (c cost) exceeds(limit cost) bool {
	return c.rows > limit.rows || c.requests > limit.requests || c.listed > limit.listed
}

// maxAged returns what may be spent on ten times the history.
func maxAged(young cost) cost {
	return cost{young.rows*3/2 + 100, young.requests*3/2 + 10, young.listed*3/2 + 100}
}

// TestWorkDoesNotGrow compares jobs, commands and console pages on two clusters, of which one has ten times the
// history. With -v it prints all costs.
func TestWorkDoesNotGrow(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	young, old := newSurvey(t, 1), newSurvey(t, 10)

	// Growth shows after every change. The cost of an election, which a stalled machine can cause, does not.
	problems := compare(t, young, old)
	for repeats := 2; repeats > 0 && len(problems) > 0; repeats-- {
		t.Log("measuring again because of", slices.Sorted(maps.Keys(problems)))
		again := compare(t, young, old)
		maps.DeleteFunc(problems, func(name, _ string) bool { return again[name] == "" })
	}
	for name, problem := range problems {
		t.Error(name, problem)
	}

	for _, name := range slices.Concat(old.jobs(), documentedJobs(t), slices.Collect(maps.Keys(audits))) {
		if !young.succeeded[name] || !old.succeeded[name] {
			t.Errorf("job %s has never succeeded: give it what it needs in newSurvey", name)
		}
	}
}

// compare measures both clusters, and returns what is wrong, by job, command or page.
func compare(t *testing.T, young, old *survey) map[string]string {
	young.measureAll()
	old.measureAll()

	// Heartbeats and the like go on beside the jobs, but only in tables that do not grow.
	growing, problems := map[string]bool{}, map[string]string{}
	for name, rows := range old.tableRows {
		growing[name] = rows > 2*young.tableRows[name]+10
	}
	for _, name := range slices.Sorted(maps.Keys(old.runs)) {
		before, _ := highest(young.runs[name], growing)
		after, largest := highest(old.runs[name], growing)
		if after != (cost{}) {
			t.Logf("%-60s young %+v, aged %+v", name, before, after)
		}

		limit, remedy := maxAged(before), "bound its work, or declare it in audits"
		if a := cmp.Or(audits[name], longReads[name]); a.why != "" {
			n := (old.tableRows["remote_segment"] + old.tableRows["iceberg_object"]) / 1000
			limit = cost{n * a.budget.rows, n * a.budget.requests, n * a.budget.listed}
			remedy = "that is its budget; it " + a.why
		}
		switch planted := strings.HasPrefix(name, "planted-"); {
		case planted && !after.exceeds(limit):
			problems[name] = fmt.Sprintf("grows, but was measured at %+v and %+v", before, after)
		case !planted && after.exceeds(limit):
			problems[name] = fmt.Sprintf("grows from %+v to %+v, above %+v: %s. Its largest scan: %+v", before, after,
				limit, remedy, largest)
		}
	}
	return problems
}

// highest returns the highest costs among runs, and the largest scan. A sum would depend on the number of runs.
func highest(runs []run, tables map[string]bool) (c cost, largest testpg.Scan) {
	for _, r := range runs {
		rows := 0
		for _, scan := range r.scans {
			if !tables[scan.Table] {
				continue
			}
			if rows += scan.Rows; scan.Rows > largest.Rows {
				largest = scan
			}
		}
		c = cost{max(c.rows, rows), max(c.requests, r.requests), max(c.listed, r.listed)}
	}
	largest.Query = fmt.Sprintf("%.600s", strings.Join(strings.Fields(largest.Query), " "))
	return c, largest
}

// documentedJobs includes those that brokers register only with some setting.
func documentedJobs(t *testing.T) (names []string) {
	page, err := os.ReadFile("../../../docs/internals/jobs.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Jobs\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, match := range regexp.MustCompile("(?m)^\\| `([a-z-]+)`").FindAllStringSubmatch(section, -1) {
		names = append(names, match[1])
	}
	if len(names) == 0 {
		t.Error("the manual lists no jobs")
	}
	return names
}
