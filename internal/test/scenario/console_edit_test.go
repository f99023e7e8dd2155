package scenario

import (
	"html"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testwait"
)

func TestConsoleEdits(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "audit")
	r := startConsoleRig(t, map[string]string{"varve.audit.log": log})
	admin, alice := r.logIn("admin", "127.0.0.1"), r.logIn("alice", "127.0.0.1")

	// What would match nothing is refused, even if it is confirmed.
	const denial = "acl?permission=DENY&"
	for address, want := range map[string]string{
		denial + "principal=alice&name=pay*":               "leave out the *",
		denial + "principal=alice&name=pay+":               "remove the spaces",
		denial + "principal=user:alice&name=pay":           "capital U",
		denial + "principal=alice&name=pay&host=localhost": "one IP address",
		"user?name=bob+&password=x":                        "remove the spaces",
		"quota?user=User:alice&limit=5":                    "leave out User:",
		"quota?user=alice&limit=10.000":                    "without a dot",
	} {
		page, query, _ := strings.Cut(address, "?")
		form, err := url.ParseQuery(query + "&confirm=")
		check(t, err)
		if body := admin.send("edit/"+page, form).Body.String(); !strings.Contains(body, want) {
			t.Errorf("%s lacks %q: %s", address, want, body)
		}
	}

	for _, c := range []struct{ page, form, preview, list, shows, audited string }{
		{"user", "name=<b>&password=hunter2", `creates user "<b>"`, "security", "&lt;b&gt;", "AlterUser"},
		{"user", "name=<b>&action=delete", "deletes user", "security", "&lt;b&gt;", "AlterUser"},
		{"acl", "principal=bob&name=*", `topic "*"`, "security?list=acls", "User:bob", "CreateA"},
		{"acl", "principal=bob&name=*&action=delete", "removes the ACL", "security?list=acls", "User:bob", "DeleteA"},
		{"quota", "user=<default>&limit=7.654321e6", "to 7654321", "security?list=quotas", "7654321", "AlterClientQ"},
		{"quota", "user=<default>", "the default", "security?list=quotas", "7654321", "AlterClientQuotas"},
		{"schema", `name=pay-value&schema="int"`, "adds a version", "schemas", "pay-value", "register version 1"},
		{"compatibility", "name=pay-value&level=FULL", "from BACKWARD to FULL", "schemas", "FULL", "set config"},
		{"delete-schema", "name=pay-value&version=1", "soft-deletes", "schemas", "pay-value", "delete"},
	} {
		form, err := url.ParseQuery(c.form)
		check(t, err)
		isShown := func() bool { return strings.Contains(admin.see(c.list, http.StatusOK), c.shows) }
		before := isShown()
		page := admin.send("edit/"+c.page, form).Body.String()
		if !strings.Contains(html.UnescapeString(page), c.preview) || strings.Contains(page, "hunter2") ||
			strings.Contains(page, "<b>") {
			t.Fatalf("the preview of %s: %s", c.form, page)
		}

		form.Set("confirm", "")
		admin.see("edit/"+c.page+"?"+form.Encode(), http.StatusOK)
		if status := alice.send("edit/"+c.page, form).Code; status != http.StatusForbidden || isShown() != before {
			t.Fatalf("a preview, a link or alice has made the change %s: status %d", c.form, status)
		}
		if response := admin.send("edit/"+c.page, form); isShown() == before {
			t.Fatalf("%s has no effect: %s", c.form, response.Body)
		}
		testwait.Until(t, time.Minute, "the audit entry "+c.audited, func() bool {
			text, _ := os.ReadFile(log)
			return slices.ContainsFunc(strings.Split(string(text), "\n"), func(line string) bool {
				return strings.Contains(line, "User:admin") && strings.Contains(line, c.audited)
			})
		})
	}
}
