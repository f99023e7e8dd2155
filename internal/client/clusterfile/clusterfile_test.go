package clusterfile

import (
	"fmt"
	"strings"
	"testing"

	"varve/metadata"
)

// TestMistakes: each mistake has its line and its remedy, and none repeats a password.
func TestMistakes(t *testing.T) {
	const topic = "topics:\n  - name: a\n"
	const user = "users:\n  - name: a\n    password: "
	const acl = "acls:\n  - principal: a\n"
	for text, want := range map[string]string{
		"# nothing\n":                           "f: the file is empty",
		"topic:\n  - name: a\n":                 `f:1: the file has no field "topic": take settings`,
		"topics:\n  name: a\n":                  "f:1: topics is a list",
		"topics:\n\t- name: a\n":                "f:2: this is no YAML",
		"topics:\n  - name:a\n":                 "f:2: a topic is not written as NAME: VALUE",
		"topics:\n  - partitions: 1\n":          "f:2: this topic has no name",
		"topics:\n  - name: \xe4\n":             "f:2: this line is not UTF-8",
		topic + "---\n" + topic:                 "f:5: topic a is in line 2 already",
		topic + "    name: b\n":                 `f:3: mapping key "name" already defined at line 2: keep one`,
		topic + "  - name: a\n":                 "f:3: topic a is in line 2 already",
		topic + "    partitons: 3\n":            `f:3: a topic has no field "partitons": take name, partitions`,
		topic + "    partitions: 1.5\n":         "f:3: partitions: 1.5: take a whole number",
		topic + "    replicas: 65537\n":         "f:3: replicas: 65537: take a whole number",
		topic + "    delete: no\n":              "f:3: delete: no: take true or false",
		topic + "    settings:\n      a.ms:\n":  "f:4: a.ms has no value",
		topic + "    settings: &s {<<: *s}\n":   "names no anchor",
		"settings: {a: 1}\nunset: a\n":          "f:1: a is under unset, too",
		"settings: {ssl.key.password: hunter2}": "f:1: ssl.key.password is a secret",

		topic + "    partitions: 1\n    delete: true\n": "f:3: an entry with delete: true has no partitions",

		user + "hunter2\n":                          "f:3: say where the password is",
		user + "{hunter2}\n":                        "f:3: say where the password is",
		user + "*hunter2\n":                         "put it in quotes",
		acl + "    allow: read\n":                   "f:2: this ACL is about nothing",
		acl + "    topic: a\n":                      "f:2: this ACL has no operation",
		acl + "    topic: a\n    allow: any\n":      `f:4: "any" is no operation`,
		"quotas:\n  - settings: {a: 1}\n":           "f:2: this quota is for nobody",
		"quotas:\n  - user: a\n    settings:\n":     "f:2: this quota sets nothing",
		"quotas:\n  - {ip: here, delete: true}\n":   `f:2: "here" is no IP address`,
		"quotas: [{user: a, settings: {rate: 1M}}]": `f:1: rate: "1M" is no quota`,
	} {
		_, mistakes := Parse(text)
		if len(mistakes) != 1 || !strings.Contains(mistakes[0].In("f"), want) ||
			strings.Contains(mistakes[0].Text, "hunter2") {
			t.Errorf("%q: %v, want %s", text, mistakes, want)
		}
	}
}

// planned returns the plan of a file in words, or its mistakes.
func planned(t *testing.T, text string, now *Cluster) string {
	t.Helper()
	f, mistakes := Parse(text)
	if len(mistakes) > 0 {
		t.Fatal(mistakes)
	}
	steps, mistakes := Plan(f, now, false)
	var lines []string
	for _, m := range mistakes {
		lines = append(lines, m.In("f"))
	}
	for _, s := range steps {
		lines = append(lines, fmt.Sprintf("%s %s %s: %s", s.Action, s.Kind, s.Name, strings.Join(s.Details, "; ")))
	}
	return strings.Join(lines, "\n")
}

// TestPlan: a plan has what differs and nothing else, and deletes last.
func TestPlan(t *testing.T) {
	now := &Cluster{
		Brokers: map[string]string{"max.connections": "100"},
		Topics: map[string]TopicState{"old": {Partitions: 1}, "orders": {Partitions: 3, Replicas: 3,
			Settings: map[string]string{"retention.ms": "-1", "cleanup.policy": "compact,delete",
				"min.cleanable.dirty.ratio": "0.5", "unclean.leader.election.enable": "true"}}},
		Users:  map[string]bool{"alice": true, "bob": true},
		Quotas: map[metadata.QuotaEntity]map[string]float64{{User: metadata.QuotaPart{Default: true}}: {"a": 1e6}},
	}
	for text, want := range map[string]string{
		// What the file leaves out stays, and so does what it only writes in another way.
		"topics: [{name: orders}]\nusers: [{name: alice, password: {env: A}}]\nquotas: []\nacls:": "",
		"topics: [{name: orders, settings: {retention.ms: -01, cleanup.policy: [compact, delete], " +
			"min.cleanable.dirty.ratio: .50, unclean.leader.election.enable: True}, unset: segment.ms}]": "",
		"quotas: [{user: <default>, settings: {a: 1e6}}, {user: x, delete: true}]":   "",
		"topics: [{name: gone, delete: true}]\nusers: [{name: carol, delete: true}]": "",

		"unset: [max.connections]":                  "change settings all brokers: max.connections: 100 -> (not set)",
		"quotas: [{user: <default>, delete: true}]": "delete quota user=<default>: a: 1000000 -> (not set)",
		"topics: [{name: orders, partitions: 2}]": "f:1: topic orders has 3 partitions, and none can be taken away: " +
			"write partitions: 3",
		"topics: [{name: orders, replicas: 2}]": "f:1: topic orders has 3 replicas: write replicas: 3, or change " +
			"them first with varve cluster partitions move",

		`users: [{name: bob, delete: true}]
acls: [{principal: carol, deny: write, topic: a., pattern: prefixed, host: 10.0.0.1}]
topics:
  - {name: old, delete: true}
  - {name: 1.10, partitions: 010, settings: &usual {retention.ms: 5}}
  - {name: orders, partitions: 4, settings: {<<: *usual, segment.ms: 7}}`: `create topic 1.10: partitions: 10; ` +
			`replicas: the cluster's default; retention.ms: 5
change topic orders: partitions: 3 -> 4, and many keys move; retention.ms: -1 -> 5; segment.ms: (not set) -> 7
create acl User:carol: deny write on topic with prefix a. from 10.0.0.1
delete topic old: with all its records
delete user bob: open connections stay`,
	} {
		if got := planned(t, text, now); got != want {
			t.Errorf("%s\ngives\n%s\nwant\n%s", text, got, want)
		}
	}
}

// TestNoUserIsWithoutDenials: a run that stops half way leaves nobody more rights than planned.
func TestNoUserIsWithoutDenials(t *testing.T) {
	const text = `users:
  - {name: me, delete: true}
  - {name: old, delete: true}
  - {name: new, password: {env: A}}
acls:
  - {principal: old, deny: read, topic: a, delete: true}
  - {principal: me, deny: read, topic: a}
  - {principal: new, deny: read, topic: a}`
	f, mistakes := Parse(text)
	if len(mistakes) > 0 {
		t.Fatal(mistakes)
	}
	steps, _ := Plan(f, &Cluster{Caller: "me", Users: map[string]bool{"me": true, "old": true},
		ACLs: map[metadata.ACL]bool{f.ACLs[0].ACL: true}}, false)

	got := ""
	for _, s := range steps {
		got += fmt.Sprintf("%s %s, ", s.Action, s.Name)
	}
	if got != "create User:new, create new, create User:me, delete old, delete User:old, delete me, " {
		t.Error(got)
	}
}
