package scenario

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// submit posts a form, which is written as a query, and wants a status and a text.
func (s *surfer) submit(page, form string, status int, text string, headers ...string) {
	s.t.Helper()
	fields, err := url.ParseQuery(form)
	s.must(err)
	response := s.send(page, fields, headers...)
	if body := html.UnescapeString(response.Body.String()); response.Code != status || !strings.Contains(body, text) {
		_, main, _ := strings.Cut(body, "<main")
		s.t.Fatalf("%s with %s: want %d with %q, got %d:\n%s", page, form, status, text, response.Code, main)
	}
}

// TestConsoleChangesAreGuarded: each change needs a login, the permission and the console's own
// origin, and the audit log has it.
func TestConsoleChangesAreGuarded(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := &apiRig{audit: filepath.Join(t.TempDir(), "audit.log")}
	r.consoleRig = startConsoleRig(t, map[string]string{"varve.audit.log": r.audit,
		"varve.metadata.standby.lag.ms": "0", "remote.log.manager.task.interval.ms": "100"})
	r.fill("bills", 1, inSeries(3)...)
	r.must(r.admin.CommitAllOffsets(t.Context(), "billing", billsAt(1)))
	admin, alice := r.logIn("admin", "127.0.0.5"), r.logIn("alice", "127.0.0.1")
	stranger := &surfer{consoleRig: r.consoleRig, from: "127.0.0.9"}
	id := lastForm(admin.see("topics/bills/delete", http.StatusOK, "for up to 1 day")).Encode()
	empty := lastForm(admin.see("topics/bills/empty", http.StatusOK)).Encode()

	// Alice sees the topic, so only the permission to change it is missing.
	created, err := r.admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("bills").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	r.must(err)
	r.must(created[0].Err)
	testwait.Until(t, processTime, "the ACLs count", func() bool {
		return alice.send("topics/bills/settings", nil).Code == http.StatusOK
	})
	alice.see("topics/bills/consumers", http.StatusOK, "There is no group to show")
	admin.see("topics/bills/consumers", http.StatusOK, "billing")

	for _, change := range []struct {
		page, form          string
		status              int
		operation, resource string
	}{
		{"create-topic", "name=new", http.StatusSeeOther, "CREATE", "new"},
		{"topics/bills/setting", "name=retention.ms&value=-1", http.StatusSeeOther, "ALTER_CONFIGS", "bills"},
		{"topics/bills/fork", "as=copy", http.StatusOK, "CREATE", "copy"},
		{"topics/bills/add-partitions", "add=1&present=1&" + id, http.StatusSeeOther, "ALTER", "bills"},
		{"topics/bills/empty", "confirm=bills&" + empty, http.StatusSeeOther, "DELETE", "bills"},
		{"group/delete", "name=billing", http.StatusSeeOther, "DELETE", "billing"},
		{"topics/bills/delete", "confirm=bills&" + id, http.StatusSeeOther, "DELETE", "bills"},
		{"deleted/restore", "topic=bills&as=back", http.StatusOK, "CREATE", "back"},
	} {
		if to := stranger.send(change.page, url.Values{}).Header().Get("Location"); !strings.Contains(to, "/login") {
			t.Errorf("%s needs no login", change.page)
		}
		alice.submit(change.page, change.form, http.StatusForbidden, "User:alice lacks the")
		admin.submit(change.page, change.form, http.StatusForbidden, "", "Sec-Fetch-Site", "cross-site")
		admin.submit(change.page, change.form, change.status, "")
		r.awaitAudit(fmt.Sprintf(`"User:admin".*"127.0.0.5".*"operation":"%s".*"resource":"%s".*"ALLOWED"`,
			change.operation, change.resource))
	}

	if page := admin.see("brokers/1", http.StatusOK, "varve.metadata.url", ">hidden<"); strings.Contains(
		html.UnescapeString(page), r.database) {
		t.Error("the page shows the URL of Postgres")
	}
}

func TestConsoleRefusesMistakes(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t, map[string]string{"varve.api.enable": testcli.Off("the console has to refuse"),
		"varve.undelete.ms": testcli.Off("the console has to say so")})
	r.fill("bills", 1, inSeries(3)...)
	admin := r.logIn("admin", "127.0.0.1")
	for form, want := range map[string]string{"name=bills": "TOPIC_ALREADY_EXISTS", "name=a/b": "INVALID_TOPIC",
		"name=a&partitions=4294967297": "no number of partitions", "name=a&replicas=65537": "no number of replicas",
		"name=a&settings=%0D%0Aretention.ms": "Line 2", "name=a&settings=retention.ms=7GiB": "Line 1",
		"name=a&settings=x=1%0Ax=2": "set twice", "name=a&settings=retension.ms=1": "INVALID_CONFIG"} {
		admin.submit("create-topic", form, http.StatusOK, want)
	}
	admin.submit("topics/bills/setting", "name=retention.ms&value=long", http.StatusOK, "INVALID_CONFIG")
	admin.see("topics/bills/setting?name=retention.ms&value=7", http.StatusOK, "(7 milliseconds)",
		"This removes up to 3 records of topic bills")
	admin.see("topics?q=bills&done=created", http.StatusOK, "It keeps records for")
	admin.see("brokers/7", http.StatusNotFound)
	admin.submit("topics/bills/fork", "as=copy", http.StatusForbidden, "varve.api.enable")
	admin.submit("deleted/restore", "topic=old", http.StatusForbidden, "varve.api.enable")

	member := r.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("bills"))
	r.must(member.PollFetches(t.Context()).Err())
	admin.submit("group/delete", "name=billing", http.StatusConflict, "has members")
	member.Close()

	id := lastForm(admin.see("topics/bills/delete", http.StatusOK, "It cannot be undone")).Encode()
	admin.submit("topics/bills/delete", id+"&confirm=yes", http.StatusOK, "not the topic's name")
	admin.submit("topics/bills/delete", id+"&confirm=bills", http.StatusSeeOther, "")
	admin.create("bills", 1, nil)
	admin.submit("topics/bills/delete", id+"&confirm=bills", http.StatusOK, "another topic has got this name")
}

// TestConsoleViewsEndAtUntil: pages, exports and their continuations have the same records.
func TestConsoleViewsEndAtUntil(t *testing.T) {
	t.Parallel()
	r := startConsoleRig(t)
	began := time.Now().Add(-time.Hour).Truncate(time.Second)
	at := func(i int) time.Time { return began.Add(time.Duration(i) * time.Second) }
	var records []*kgo.Record
	var all []string
	for i := range 130 {
		all = append(all, fmt.Sprint(i))
		records = append(records, &kgo.Record{Key: []byte(all[i]), Value: fmt.Appendf(nil, "n%d ", i),
			Timestamp: at(i)})
	}
	r.fill("bills", 1, records...)

	admin := r.logIn("admin", "127.0.0.1")
	for query, want := range map[string][]string{
		fmt.Sprintf("?from=%d&until=%d", at(10).UnixMilli(), at(120).Unix()): all[10:120],
		"?until=70": all[:70], "?from=5&until=-1m": all[5:], "?until=-2h": nil, "?from=start&key=7": {"7"},
	} {
		shown := admin.walk("bills", query)
		if !strings.Contains(query, "from") {
			slices.Reverse(shown)
		}
		page := admin.see("topics/bills"+query, http.StatusOK)
		exported, _ := admin.readExport(admin.download("bills", admin.linkIn(page, "export")))
		if !slices.Equal(shown, want) || !slices.Equal(exported, want) || strings.Contains(page, "Live tail") {
			t.Errorf("%s shows %v and exports %v, want %v and no tail", query, shown, exported, want)
		}
	}
	admin.see("topics/bills/export/file?format=csv&limit=1&until=9", http.StatusOK, "\nexport_is_incomplete,",
		"end=0.9&format=csv")
	for _, query := range []string{"?until=soon", "?from=-1m&until=-2m", "?from=9&until=3", "?where=a",
		"/export/file?format=xls"} {
		admin.see("topics/bills"+query, http.StatusBadRequest)
	}
}
