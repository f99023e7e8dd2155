package console

import (
	"net/http"
	"strings"

	"varve/internal/admin"
	"varve/internal/bucket/cost"
	"varve/internal/httpapi"
)

type costPage struct {
	Report     *cost.Report // nil with a Mistake
	Mistake    string
	Now, Later cost.Point
	Rows       []cost.Row
	Savings    []cost.SavingRow // of Rows
	Replayed   []cost.Row       // those of Rows with a Replay
	Pager      pager
	Settings   []string
}

// cost shows what `varve tier cost` does.
func (v *visit) cost() error {
	request := admin.CostRequest{Topics: strings.Fields(v.text("topic")), Prices: v.text("prices")}
	if value := v.text("value"); value != "" {
		request.Set = map[string]string{v.text("setting"): value}
	}
	page := costPage{Settings: admin.CostSettings}
	report, _, err := runAdmin(v, httpapi.Cost, request)
	if err != nil && problemOf(err).status == http.StatusForbidden {
		return err
	}
	if err != nil {
		page.Mistake = err.Error() // beside the form, which keeps what was typed
		return v.show("cost", "cost", "Cost", page)
	}

	page.Report, page.Now, page.Later = report, report.Trend[0], report.Trend[cost.Months]
	page.Rows, page.Pager = paged(v, report.Rows, rowsPerPage)
	shown := map[string]bool{}
	for _, row := range page.Rows {
		shown[row.Topic] = true
		if row.Replay != nil {
			page.Replayed = append(page.Replayed, row)
		}
	}
	for _, saving := range report.Savings {
		if shown[saving.Topic] {
			page.Savings = append(page.Savings, saving)
		}
	}
	return v.show("cost", "cost", "Cost", page)
}
