package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"varve/internal/admin"
)

func TestTableDoesNotLookCompleteBeforeItIs(t *testing.T) {
	t.Parallel()
	for want, summary := range map[string]admin.TableSummary{
		`id="lag">–`:                  {},
		"progress is unknown: silent": {Cause: "silent"},
		"see 0 %":                     {Progress: new(0.0)},
		"see 99.9 %":                  {Progress: new(0.99999), CommittedAt: new(time.Now()), MonthlyCost: new(1.0)},
	} {
		info := &admin.TableInfo{TableSummary: summary, Errors: []admin.TableError{{}}, Gaps: []admin.TableGap{{}}}
		page := httptest.NewRecorder()
		show(page, http.StatusOK, "table", frame{Page: tablePage{Table: info, Lagging: []admin.TablePartition{{}}}})
		if !strings.Contains(page.Body.String(), want) {
			t.Errorf("want %q in:\n%s", want, page.Body)
		}
	}
}
