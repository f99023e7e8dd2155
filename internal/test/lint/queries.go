package lint

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	alertRules = "deploy/prometheus/varve.rules.yml"
	dashboards = "deploy/grafana"

	// metricsPage lists the metrics of a broker with their labels.
	metricsPage = "docs/metrics.md"
)

var (
	// metricRow matches a row of metricsPage: name, type and labels.
	metricRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\| ([\\w, ]*) \\|")

	// choices matches Grafana's query for the values that a variable can have.
	choices = regexp.MustCompile(`^label_values\((.+), *(\w+)\)$`)
	// noNames matches the parts of an expression without names: values of labels, and ranges.
	noNames = regexp.MustCompile(`"[^"]*"|\[[^\]]*\]`)
	// labelList matches the labels by which an operator groups or joins.
	labelList = regexp.MustCompile(`\b(?:by|without|on|ignoring|group_left|group_right) *\(([^)]*)\)`)
	// operand matches a word, and what tells whether it is a function or a metric.
	operand = regexp.MustCompile(`\b([a-zA-Z_]\w*)\s*(\(|\{[^}]*\})?`)
	word    = regexp.MustCompile(`\b[a-zA-Z_]\w*`)

	// shownLabel matches a label in the text of an alert or in a legend.
	shownLabel = regexp.MustCompile(`\{\{ *(?:\$labels\.)?([a-zA-Z_]\w*)`)
)

// operators are the words in expressions that stand for no metric, and before no parenthesis.
var operators = []string{"and", "or", "unless", "offset", "bool"}

// targetLabels are the labels that Prometheus gives to each series.
var targetLabels = []string{"job", "instance"}

// queries checks one file of alert rules or one dashboard.
type queries struct {
	file   string
	fsys   fs.FS
	labels map[string][]string // of each series that Prometheus has of a broker, by its name
	advice string              // the text of the runbooks
	out    []Finding
}

// hasQueries returns true for alert rules and dashboards.
func hasQueries(name string) bool { return name == alertRules || path.Dir(name) == dashboards }

// checkQueries returns the places in alert rules, or in a dashboard, that name a metric or label
// which no broker has, or a section that the manual lacks. The runbooks must name each alert.
func checkQueries(fsys fs.FS, name string, data []byte) ([]Finding, error) {
	metrics, err := fs.ReadFile(fsys, metricsPage)
	if err != nil {
		return nil, err
	}
	advice, err := fs.ReadFile(fsys, runbooks)
	if err != nil {
		return nil, err
	}

	// JSON is YAML, too, and this parser tells the lines.
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	q := &queries{file: name, fsys: fsys, labels: seriesOf(string(metrics)), advice: string(advice)}
	q.visit(&root, targetLabels)
	return q.out, nil
}

// seriesOf returns the labels of each series that Prometheus has of a broker, by its name.
func seriesOf(metrics string) map[string][]string {
	labels := map[string][]string{"up": targetLabels}
	for _, row := range metricRow.FindAllStringSubmatch(metrics, -1) {
		name := row[1]
		kind := row[2]
		own := append(word.FindAllString(row[3], -1), targetLabels...)
		if kind != "histogram" {
			labels[name] = own
			continue
		}
		labels[name+"_sum"] = own
		labels[name+"_count"] = own
		labels[name+"_bucket"] = append(slices.Clone(own), "le")
	}
	return labels
}

func (q *queries) report(at *yaml.Node, format string, args ...any) {
	q.out = append(q.out, Finding{File: q.file, Line: at.Line, Rule: query, What: fmt.Sprintf(format, args...)})
}

// visit checks n and all that is in it. Texts may show the given labels, or, beside an expression,
// those of its metrics.
func (q *queries) visit(n *yaml.Node, labels []string) {
	if n.Kind == yaml.ScalarNode {
		for _, shown := range shownLabel.FindAllStringSubmatch(n.Value, -1) {
			if !slices.Contains(labels, shown[1]) {
				q.report(n, "the expression has no label %s", shown[1])
			}
		}
		if choices.MatchString(n.Value) {
			q.checkExpression(n)
		}
	}

	if n.Kind == yaml.MappingNode {
		for i := 0; i < len(n.Content); i += 2 {
			switch value := n.Content[i+1]; n.Content[i].Value {
			case "alert":
				if q.file == alertRules && !strings.Contains(q.advice, "`"+value.Value+"`") {
					q.report(value, "%s does not name the alert %s", runbooks, value.Value)
				}
			case "expr":
				labels = q.checkExpression(value)
			case "runbook":
				for _, broken := range checkLinks(q.fsys, "README.md", "]("+value.Value+")") {
					q.report(value, "%s", broken.What)
				}
			}
		}
	}
	for _, child := range n.Content {
		q.visit(child, labels)
	}
}

// checkExpression returns the labels that the metrics of an expression have.
func (q *queries) checkExpression(n *yaml.Node) (labels []string) {
	text := choices.ReplaceAllString(n.Value, "group by ($2) ($1)")
	text = noNames.ReplaceAllString(text, "")

	for _, found := range operand.FindAllStringSubmatch(labelList.ReplaceAllString(text, ""), -1) {
		name := found[1]
		behind := found[2]
		if behind == "(" || slices.Contains(operators, name) {
			continue
		}

		own, exists := q.labels[name]
		if !exists {
			q.report(n, "%s has no metric %s", metricsPage, name)
		}
		for _, label := range word.FindAllString(behind, -1) {
			if exists && !slices.Contains(own, label) {
				q.report(n, "%s has no label %s", name, label)
			}
		}
		labels = append(labels, own...)
	}

	for _, list := range labelList.FindAllStringSubmatch(text, -1) {
		for _, label := range word.FindAllString(list[1], -1) {
			if !slices.Contains(labels, label) {
				q.report(n, "no metric of the expression has a label %s", label)
			}
		}
	}
	return labels
}
