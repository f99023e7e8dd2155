package cli

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
)

// A commandLine runs varve against a broker of its own.
type commandLine struct{ addr string }

// startCommandLine starts a broker. settings are added to those that it needs.
func startCommandLine(t *testing.T, settings map[string]string) *commandLine {
	t.Helper()
	all := map[string]string{"varve.bucket.url": "file://" + t.TempDir()}
	maps.Copy(all, settings)
	_, addr, _ := startBroker(t, all)
	return &commandLine{addr}
}

// run runs varve with arguments and standard input, and returns what it prints.
func (c *commandLine) run(t *testing.T, in string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	var out transcript
	err := execute(ctx, t, strings.NewReader(in), &out, &out, append(args, "--brokers", c.addr)...)
	return out.said(), err
}

// expect runs varve, and wants it to print exactly something. anID in want stands for any id of a
// topic.
func (c *commandLine) expect(t *testing.T, want string, args ...string) {
	t.Helper()
	got, err := c.run(t, "", args...)
	got = topicIDPattern.ReplaceAllString(got, anID)
	if err != nil || got != want {
		t.Errorf("varve %s: %v\n%s\nwant\n%s", strings.Join(args, " "), err, got, want)
	}
}

// create makes a topic that has the built-in retention.
func (c *commandLine) create(t *testing.T, name string, args ...string) {
	t.Helper()
	want := fmt.Sprintf("%-*s  STATUS\n%-5s  OK\n%[3]s keeps records for 7 days (retention.ms)\n",
		len(name), "TOPIC", name)
	c.expect(t, want, append([]string{"topic", "create", name}, args...)...)
}

const anID = "ANID"

var topicIDPattern = regexp.MustCompile(`[\w-]{22}`)

// TestTopics: topics are made, shown, changed and deleted. The fields of JSON and YAML are those of
// json-schema.txt, and do not change.
func TestTopics(t *testing.T) {
	t.Parallel()
	c := startCommandLine(t, nil)
	c.expect(t,
		"TOPIC   STATUS\norders  OK\nclicks  OK\norders keeps records for ever\nclicks keeps records for ever\n",
		"topic", "create", "orders", "clicks", "-p", "2", "-c", "retention.ms=-1")
	c.expect(t, "TOPIC  STATUS\nnever  OK\n", "topic", "create", "never", "--dry")

	c.expect(t, "NAME    PARTITIONS  REPLICAS\nclicks  2           1\norders  2           1\n", "topic", "list")
	c.expect(t, "NAME    PARTITIONS  REPLICAS  INTERNAL  ID\norders  2           1         false     ANID\n", "topic",
		"list", "ord.*", "--format", "wide")
	c.expect(t, `[
  {
    "name": "orders",
    "partitions": 2,
    "replicas": 1,
    "internal": false,
    "id": "ANID"
  }
]
`, "topic", "list", "orders", "--format", "json")
	c.expect(t, "- name: orders\n  partitions: 2\n  replicas: 1\n  internal: false\n  id: ANID\n", "topic", "list",
		"orders", "--format", "yaml")
	c.expect(t, "[]\n", "topic", "list", "-r", "order", "--format", "json")

	// A failure does not keep the others from being tried.
	out, err := c.run(t, "", "topic", "create", "orders", "a/b", "views")
	if err == nil || err.Error() != "2 of 3 failed" || !regexp.MustCompile(`orders +TOPIC_ALREADY_EXISTS: .*\n`+
		`a/b +INVALID_TOPIC_EXCEPTION: .*\nviews +OK`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}
	c.expect(t, "TOPIC  STATUS\nviews  OK\n", "topic", "delete", "views", "--no-confirm")

	c.expect(t, "TOPIC   STATUS\norders  OK\n", "topic", "add-partitions", "orders", "--num", "1")
	c.expect(t, "TOPIC   STATUS\norders  OK\n", "topic", "alter-config", "orders", "--set", "segment.bytes=1048576",
		"--delete", "retention.ms")
	c.expect(t, `PARTITIONS
==========
PARTITION  LEADER  EPOCH  REPLICAS  ISR  LOG-START-OFFSET  HIGH-WATERMARK
0          1       0      [1]       [1]  0                 0
1          1       0      [1]       [1]  0                 0
2          1       0      [1]       [1]  0                 0
`, "topic", "describe", "orders", "-p")

	out, err = c.run(t, "", "topic", "describe", "orders", "none")
	if err == nil || err.Error() != "1 of 2 failed" || !strings.Contains(out, "there is no such topic") ||
		!regexp.MustCompile(`segment.bytes +1048576 +DYNAMIC_TOPIC_CONFIG\n`).MatchString(out) ||
		!regexp.MustCompile(`retention.ms +\d+ +DEFAULT_CONFIG\n`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
