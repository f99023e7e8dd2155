//go:build e2e

package dashboards

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
)

// variables puts in what Grafana would with "All" selected.
var variables = strings.NewReplacer("$job", "varve", "$broker", ".+", "$topic", ".+", "$group", ".+",
	"$__rate_interval", "5m")

// choices matches Grafana's query for the values that a variable can have.
var choices = regexp.MustCompile(`^label_values\((.+), (\w+)\)$`)

// emptyWhileWell are the panels that show faults only.
var emptyWhileWell = map[string]bool{"Errors of the object store": true, "Long transactions": true}

// A query is one of a panel, or that of a variable.
type query struct{ title, expr string }

// queriesOfDashboards returns all queries in deploy/grafana.
func queriesOfDashboards(t *testing.T) (all []query) {
	files, err := filepath.Glob(filepath.Join(testcluster.Root(t), "deploy/grafana/*.json"))
	if len(files) == 0 {
		t.Fatal("no dashboards", err)
	}

	for _, file := range files {
		var dashboard struct {
			Templating struct {
				List []struct{ Name, Definition string }
			}
			Panels []struct {
				Title   string
				Targets []struct{ Expr string }
			}
		}
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, json.Unmarshal(text, &dashboard))

		for _, v := range dashboard.Templating.List {
			if v.Definition != "" {
				all = append(all, query{v.Name, choices.ReplaceAllString(v.Definition, "group by ($2) ($1)")})
			}
		}
		for _, panel := range dashboard.Panels {
			for _, target := range panel.Targets {
				all = append(all, query{panel.Title, target.Expr})
			}
		}
	}
	return all
}

// awaitPanels waits until Prometheus has data for each query of the dashboards.
func (p prometheus) awaitPanels(t *testing.T) {
	for _, q := range queriesOfDashboards(t) {
		testcluster.Eventually(t, patience, func() error {
			values, err := p.query(variables.Replace(q.expr))
			if err == nil && len(values) == 0 && !emptyWhileWell[q.title] {
				err = fmt.Errorf("%q has no data: %s", q.title, q.expr)
			}
			return err
		})
	}
}
