package scenario

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testwait"
)

func consoleShowsTables(r *consoleRig) {
	const page, rebuild = "topics/sales/table", "topics/sales/rebuild"
	r.fill("sales", 2, kgo.StringRecord(`{"cents":1,"<script>":2}`), kgo.StringRecord(`{"cents":3}`))
	admin, alice := r.logIn("admin", "127.0.0.1"), r.logIn("alice", "127.0.0.1")
	admin.see(page, http.StatusOK, "Enable the table")
	admin.see(rebuild, http.StatusNotFound, "has no table")

	var next string
	for _, s := range [][2]string{{"json.infer", "true"}, {"commit.interval.ms", "100"}, {"enable", "true"}} {
		form := url.Values{"name": {"varve.table." + s[0]}, "value": {s[1]}}
		next = admin.send("topics/sales/setting", form).Header().Get("Location")
	}
	testwait.Until(r.t, time.Minute, "the rows", func() bool {
		body := admin.send(next, nil).Body.String()
		return strings.Contains(body, `id="rows">2<`) && strings.Contains(body, `<progress max="100" value="100"`)
	})
	admin.see(page, http.StatusOK, "cents", "http://example.com/iceberg", "CLIENT_ID 'admin'")
	body := admin.see(page+"?engine="+url.QueryEscape(hostile), http.StatusOK, "unknown engine")
	if strings.Contains(body, "<script>") {
		r.t.Errorf("text has become markup:\n%s", body)
	}
	admin.see("topics/sales/setting?name=varve.table.enable&value=false", http.StatusOK, "removes table topics.sales")

	admin.see(rebuild, http.StatusOK, "2 rows")
	alice.see(rebuild, http.StatusForbidden)
	for who, want := range map[*surfer]int{alice: http.StatusForbidden, admin: http.StatusSeeOther} {
		if response := who.send(rebuild, url.Values{}); response.Code != want {
			r.t.Errorf("a rebuild: got %d, want %d:\n%s", response.Code, want, response.Body)
		}
	}
}
