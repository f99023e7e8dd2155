package lint

import (
	"strings"
	"testing"
	"testing/fstest"
)

// TestQueries: alert rules and dashboards ask for what a broker has, and alerts lead to a section
// of the manual.
func TestQueries(t *testing.T) {
	const (
		metrics = "| Name | Type | Labels | |\n|---|---|---|---|\n| `a_total` | counter | dir | A. |\n" +
			"| `b_seconds` | histogram | api, op | B. |\n"
		advice = "# Runbooks\n\n## Disk\n\n`DiskFull`: free space.\n"
	)
	for _, c := range []struct {
		name, file, text string
		want             string // "": nothing is found
	}{
		{"an alert", alertRules, "expr: increase(a_total{dir!=\"no_name\"}[5m] offset 1d) > 0 and on (job) up\n" +
			"text: '{{ $labels.dir }} has {{ $value }}'\nrunbook: docs/runbooks.md#disk\nalert: DiskFull\n", ""},
		{"an alert without a runbook", alertRules, "alert: Disk\nexpr: up == 0\n",
			"docs/runbooks.md does not name the alert Disk"},
		{"no section", alertRules, "expr: a_total\nrunbook: docs/runbooks.md#look\n",
			"docs/runbooks.md has no heading #look"},
		{"no page", alertRules, "expr: a_total\nrunbook: docs/x.md\n", "docs/x.md is not there"},
		{"no such label in a text", alertRules, "expr: a_total\ntext: '{{ $labels.api }}'\n",
			"the expression has no label api"},

		{"a panel", "deploy/grafana/x.json", `{"expr": "histogram_quantile(0.99, sum by (le, api) ` +
			`(rate(b_seconds_bucket{job=\"$job\"}[$__rate_interval])))", "legendFormat": "{{api}}"}`, ""},
		{"no such metric", "deploy/grafana/x.json", `{"expr": "rate(b_seconds[5m])"}`,
			"docs/metrics.md has no metric b_seconds"},
		{"no such condition", "deploy/grafana/x.json", `{"expr": "a_total{op=\"get\"}"}`, "a_total has no label op"},
		{"no such group", "deploy/grafana/x.json", `{"expr": "sum by (op) (a_total)"}`,
			"no metric of the expression has a label op"},
		{"a variable", "deploy/grafana/x.json", `{"query": "label_values(a_total{job=\"$job\"}, dir)"}`, ""},
		{"no such variable", "deploy/grafana/x.json", `{"query": "label_values(a_total, op)"}`,
			"no metric of the expression has a label op"},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := fstest.MapFS{metricsPage: {Data: []byte(metrics)}, runbooks: {Data: []byte(advice)},
				c.file: {Data: []byte(c.text)}}
			found, err := Check(fsys, []string{c.file})
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case c.want == "" && len(found) > 0:
				t.Error(found)
			case c.want != "" && (len(found) != 1 || !strings.HasSuffix(found[0].String(), ": query: "+c.want)):
				t.Errorf("found %v, want %s", found, c.want)
			}
		})
	}
}
