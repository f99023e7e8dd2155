package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"varve/internal/config/configfile"
	"varve/internal/test/testpg"
)

// documentedFile returns the example of a file for varve apply that docs/cli.md has.
func documentedFile(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(cliDoc)
	found := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(page)
	if found == nil {
		t.Fatalf("%s has no example: %v", cliDoc, err)
	}
	return strings.Replace(string(found[1]), "replicas: 3", "replicas: 1", 1) // the test has one broker
}

func (a *administrator) appliesFiles(t *testing.T) {
	// An editor on Windows has saved the file.
	path := writeText(t, "cluster.yaml", "\ufeff"+strings.ReplaceAll(documentedFile(t), "\n", "\r\n"))
	apply := words("apply -f", path)
	mustSay(t, "OK", words("topic create orders-test bystander -c retention.ms=5000000")...)
	plan := mustSay(t, "create topic orders partitions: 12\n", append(apply, "--plan")...)

	// Without a password nothing is changed, not even what comes before the user.
	mustRefuse(t, "set the variable BILLING_PASSWORD", apply...)
	mustSay(t, plan, append(apply, "--plan")...)
	setenv(t, "BILLING_PASSWORD", "first of billing")
	if out := mustSay(t, "1 changed, 1 deleted\n", apply...); strings.Contains(out, "first of billing") {
		t.Error(out)
	}
	mustSay(t, "nothing to change\nusers who exist keep", apply...)
	mustSay(t, "[]\n", append(apply, "--format", "json")...)
	asBilling := words("-X user=billing -X", "pass=first of billing")
	mustSay(t, "orders 12 1\n", words("topic list", asBilling...)...)
	mustSay(t, "retention.ms 5000000 DYNAMIC_TOPIC_CONFIG", words("topic describe bystander")...)

	// The brokers refuse the last step, so the first is not taken either.
	mustRefuse(t, "wrong.yaml:3: topic orders: INVALID_CONFIG", "apply", "-f", writeText(t, "wrong.yaml",
		"topics:\n  - name: never\n  - name: orders\n    settings: {retention.ms: soon}\n"))
	mustSay(t, "[]", words("topic list never --format json")...)

	// A step that fails keeps the deletions after it from being taken.
	settings, err := configfile.SettingsInFile(a.Config)
	check(t, err)
	testpg.Connect(t, settings["varve.metadata.url"]).Exec(t, `ALTER TABLE acl ADD CHECK (principal <> 'User:refused')`)
	mustRefuse(t, "not done delete topic bystander", "apply", "-f", writeText(t, "late.yaml",
		"topics: [{name: bystander, delete: true}]\nacls: [{principal: refused, allow: read, topic: a}]\n"))

	path = writeText(t, "next.yaml", `unset: log.retention.ms
topics: [{name: orders, partitions: 13, unset: [retention.ms]}, {name: bystander, delete: true}]
users: [{name: billing, password: {file: billing.password}}]
acls: [{principal: billing, allow: read, group: billing, delete: true}]
quotas: [{user: billing, delete: true}]
`)
	beside := filepath.Join(filepath.Dir(path), "billing.password")
	check(t, os.WriteFile(beside, []byte("second\n"), 0o600))
	mustSay(t, "0 created, 3 changed, 3 deleted\n", "apply", "-f", path, "--set-passwords")
	mustSay(t, "nothing to change", "apply", "-f", path)
	mustSay(t, "orders 13 1\n", words("topic list -X user=billing -X pass=second")...)
	mustSay(t, "1 deleted", "apply", "-f", writeText(t, "last.yaml", "users: [{name: billing, delete: true}]"))
}
