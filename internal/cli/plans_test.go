package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (a *administrator) reviewsPlans(t *testing.T) {
	t.Run("files", a.appliesSeveralFiles)
	t.Run("access", a.plansAccess)
	t.Run("records", a.plansRecords)
	t.Run("schemas", a.plansSchemas)
}

func (a *administrator) appliesSeveralFiles(t *testing.T) {
	one := writeText(t, "one.yaml", "topics: [{name: planned}]\n")
	two := writeText(t, "two.yaml", `users: [{name: dora, password: {file: dora.password}}]
acls: [{principal: dora, allow: read, topic: planned}]
quotas: [{user: dora, settings: {producer_byte_rate: 1e6}}]
`)
	check(t, os.WriteFile(filepath.Join(filepath.Dir(two), "dora.password"), []byte("explorer\n"), 0o600))
	both := words("apply -f", one, "-f", two)

	conflict := writeText(t, "three.yaml", "\ntopics: [{name: planned, delete: true}]\n")
	mustRefuse(t, conflict+":2: topic planned is in "+one+":1 already", append(both, "-f", conflict)...)
	mustSay(t, "producer_byte_rate: 1000000\n", append(both, "--dry-run")...)
	mustSay(t, `"file": "`+two+`"`, append(both, "--plan", "--format", "json")...)
	mustSay(t, "4 created", both...)
	mustSay(t, "planned", words("topic list -X user=dora -X pass=explorer")...)
}

func (a *administrator) plansAccess(t *testing.T) {
	state := func() (all string) {
		for _, list := range []string{"acl list", "user list", "user locks", "quota list"} {
			all += mustSay(t, "", words("security "+list)...)
		}
		return all
	}
	before := state()

	for line, want := range map[string]string{
		"acl create --deny-principal dora --operation read --topic planned": "removes access, by adding the ACL",

		"acl delete --topic planned": "removes the ACL that allows User:dora READ",
		"user create dora":           `removes the old password of user "dora"`,
		"user delete dora":           `removes the password of user "dora"`,
		"user lock dora":             `removes all connections and logins of user "dora"`,
		"quota alter --name user=dora --add producer_byte_rate=2e6": "from 1000000 to 2000000",
		"quota delete --name user=dora":                             "removes the quota producer_byte_rate=1000000",
	} {
		mustSay(t, want, words("security "+line+" --dry-run")...)
	}
	mustRefuse(t, "cannot be locked", words("security user lock broker --dry-run")...)
	mustRefuse(t, "Invalid configuration key", words("security quota alter --name user=dora --add a=1 --dry-run")...)

	// Flags and files refuse what the console's forms do.
	setenv(t, "VARVE_NEW_PASS", "secret")
	for _, c := range []struct {
		want, file string
		args       []string
	}{
		{"remove the spaces", "users: [{name: 'bob ', password: {env: VARVE_NEW_PASS}}]",
			words("security user create", "bob ")},
		{"leave out User:", "quotas: [{user: 'User:dora', settings: {producer_byte_rate: 5}}]",
			words("security quota alter --name user=User:dora --add producer_byte_rate=5")},
		{"without a dot", "quotas: [{user: dora, settings: {producer_byte_rate: 10.000}}]",
			words("security quota alter --name user=dora --add producer_byte_rate=10.000")},
	} {
		mustRefuse(t, c.want, c.args...)
		mustRefuse(t, c.want, "apply", "-f", writeText(t, "wrong.yaml", c.file))
	}

	if after := state(); after != before {
		t.Errorf("a dry run or a refusal has changed\n%s\nto\n%s", before, after)
	}
}

func (a *administrator) plansRecords(t *testing.T) {
	mustSay(t, "OK", words("topic create kept -p 1 -c retention.ms=-1")...)
	client := a.Client(t, kgo.DefaultProduceTopic("kept"))
	old := &kgo.Record{Value: []byte("old"), Timestamp: time.Now().AddDate(0, 0, -30)}
	check(t, client.ProduceSync(t.Context(), old).FirstErr())
	apply := func(text string, more ...string) []string {
		return append(words("apply -f", writeText(t, "f.yaml", text)), more...)
	}

	mustSay(t, "removes topic kept with up to 1 record", apply("topics: [{name: kept, delete: true}]", "--plan")...)

	// Each of the two settings is harmless alone.
	mustSay(t, "OK", words("cluster config set log.retention.ms=-1")...)
	mustSay(t, "1 record of topic kept",
		apply("settings: {log.retention.ms: 7d}\ntopics: [{name: kept, unset: retention.ms}]", "--dry-run")...)

	// Nobody has named the retention that the topic falls back to.
	mustSay(t, "OK", words("cluster config set log.retention.ms=7d")...)
	const unset = "topics: [{name: kept, unset: retention.ms}]"
	mustSay(t, "need --allow-loss", apply(unset, "--plan")...)
	mustRefuse(t, "add --allow-loss", apply(unset, "--dry-run")...)
	mustRefuse(t, "add --allow-loss", apply(unset)...)
	mustSay(t, "OK", words("cluster config set log.retention.ms=-1")...)
	mustSay(t, "1 changed", apply(unset)...)

	mustSay(t, "1 record of topic kept", words("cluster config set log.retention.ms=1d --dry-run")...)
	mustSay(t, "removes an unknown number", words("cluster config unset log.retention.ms --node-id 1 --dry-run")...)
	mustRefuse(t, "add --allow-loss", words("cluster config unset log.retention.ms")...)
	mustSay(t, "-1\n", words("cluster config get log.retention.ms")...)
	mustSay(t, "1 changed", apply("unset: log.retention.ms", "--allow-loss")...)
	mustSay(t, "OK", words("topic delete kept")...)

	listed := mustSay(t, "log.dirs", words("cluster config list --filter ^log.dirs$ --filter ^node.id$")...)
	if strings.Count(listed, "\n") != 3 {
		t.Errorf("want a row for each filter:\n%s", listed)
	}
}

func (a *administrator) plansSchemas(t *testing.T) {
	// The context has ids of its own, so later stories get those that they expect.
	for _, subject := range []string{":.plans:a", ":.plans:b"} {
		for _, fieldType := range []string{"int", "long"} {
			file := writeText(t, "a.avsc", oneFieldRecord("A", fieldType))
			mustSay(t, subject, words("registry schema create --schema", file, subject)...)
		}
	}

	mustSay(t, "removes version 2 of subject :.plans:a; the records stay readable",
		words("registry schema delete :.plans:a --schema-version latest --dry-run")...)
	mustSay(t, "removes 2 versions of subject :.plans:b, from 1 to 2, permanently",
		words("registry subject delete :.plans:a :.plans:b --permanent --dry-run")...)
	mustSay(t, "removes 2 versions of subject :.plans:a", "apply", "--dry-run", "-f",
		writeText(t, "f.yaml", "schemas: [{subject: ':.plans:a', delete: true}]"))
	mustRefuse(t, "no such version", words("registry schema delete :.plans:a --schema-version 3 --dry-run")...)
	mustSay(t, ":.plans:a\n:.plans:b\n", words("registry subject list --prefix :.plans:b --prefix :.plans:a")...)

	mustSay(t, "OK", words("registry subject delete :.plans:a :.plans:b")...)
	mustRefuse(t, "also removes the soft-deleted 2 versions of subject :.plans:a",
		words("registry mode set :.plans: --mode import")...)
	mustSay(t, ":.plans:a\n", words("registry subject list --prefix :.plans: --deleted")...)
	mustSay(t, "IMPORT", words("registry mode set :.plans: --mode import --allow-loss")...)
	mustSay(t, "[]", words("registry subject list --prefix :.plans: --deleted --format json")...)
}
