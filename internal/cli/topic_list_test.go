package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"varve/internal/test/testcli"
)

// TestTopics: topics are made, shown, changed and deleted. The fields of JSON and YAML are those of
// json-schema.txt, and do not change.
func TestTopics(t *testing.T) {
	t.Parallel()
	c := testcli.StartCommandLine(t, nil)
	c.Expect(t,
		"TOPIC   STATUS\norders  OK\nclicks  OK\norders keeps records for ever\nclicks keeps records for ever\n",
		"topic", "create", "orders", "clicks", "-p", "2", "-c", "retention.ms=-1")
	c.Expect(t, "TOPIC  STATUS\nnever  OK\n", "topic", "create", "never", "--dry")

	c.Expect(t, "NAME    PARTITIONS  REPLICAS\nclicks  2           1\norders  2           1\n", "topic", "list")
	c.Expect(t, "NAME    PARTITIONS  REPLICAS  INTERNAL  ID\norders  2           1         false     ANID\n", "topic",
		"list", "ord.*", "--format", "wide")
	c.Expect(t, `[
  {
    "name": "orders",
    "partitions": 2,
    "replicas": 1,
    "internal": false,
    "id": "ANID"
  }
]
`, "topic", "list", "orders", "--format", "json")
	c.Expect(t, "- name: orders\n  partitions: 2\n  replicas: 1\n  internal: false\n  id: ANID\n", "topic", "list",
		"orders", "--format", "yaml")
	c.Expect(t, "[]\n", "topic", "list", "-r", "order", "--format", "json")

	// A failure does not keep the others from being tried.
	out, err := c.Run(t, "", "topic", "create", "orders", "a/b", "views")
	if err == nil || err.Error() != "2 of 3 failed" || !regexp.MustCompile(`orders +TOPIC_ALREADY_EXISTS: .*\n`+
		`a/b +INVALID_TOPIC_EXCEPTION: .*\nviews +OK`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}
	c.Expect(t, "TOPIC  STATUS\nviews  OK\n", "topic", "delete", "views", "--no-confirm")

	c.Expect(t, "TOPIC   STATUS\norders  OK\n", "topic", "add-partitions", "orders", "--num", "1")
	c.Expect(t, "TOPIC   STATUS\norders  OK\n", "topic", "alter-config", "orders", "--set", "segment.bytes=1048576")
	mustSay(t, "orders OK", words("topic alter-config orders --delete retention.ms --brokers", c.Addr)...)
	c.Expect(t, `PARTITIONS
==========
PARTITION  LEADER  EPOCH  REPLICAS  ISR  LOG-START-OFFSET  HIGH-WATERMARK
0          1       0      [1]       [1]  0                 0
1          1       0      [1]       [1]  0                 0
2          1       0      [1]       [1]  0                 0
`, "topic", "describe", "orders", "-p")

	out, err = c.Run(t, "", "topic", "describe", "orders", "none")
	if err == nil || err.Error() != "1 of 2 failed" || !strings.Contains(out, "there is no such topic") ||
		!regexp.MustCompile(`segment.bytes +1048576 +DYNAMIC_TOPIC_CONFIG\n`).MatchString(out) ||
		!regexp.MustCompile(`retention.ms +\d+ +DEFAULT_CONFIG\n`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
