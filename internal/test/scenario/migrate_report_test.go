package scenario

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.yaml.in/yaml/v3"

	"varve/internal/cli/output"
	"varve/internal/test/testcli"
)

// reports runs the command with a format, and wants all of its standard output to be the report
// want. That is JSON with sorted names, in which N stands for a number of bytes above 0.
func (v *removalVan) reports(format, want string, args ...string) (sentences string) {
	v.t.Helper()
	var stdout, stderr testcli.Transcript
	err := testcli.Execute(v.ctx, v.t, nil, &stdout, &stderr, slices.Concat(v.args, args, []string{"--format",
		format})...)
	out, sentences := stdout.Said(), stderr.Said()
	if err != nil {
		sentences += err.Error() // as Run prints it
	}
	var report map[string]any
	read := map[string]func([]byte, any) error{output.FormatJSON: json.Unmarshal,
		output.FormatYAML: yaml.Unmarshal}[format]
	if broken := read([]byte(out), &report); broken != nil ||
		strings.HasPrefix(out, "{") != (format == output.FormatJSON) {
		v.t.Fatalf("%q: %v: %v in\n%s%s", args, err, broken, out, sentences)
	}

	failure, hasFailed := report["error"].(string)
	if hasFailed != (err != nil) || !strings.Contains(sentences, failure) {
		v.t.Errorf("%q: %v, and the report has the error %q\n%s", args, err, failure, sentences)
	}
	delete(report, "error")
	sorted, err := json.Marshal(report)
	v.must(nil, err)
	if got := regexp.MustCompile(`(bytes":)[1-9]\d*`).ReplaceAllString(string(sorted), "${1}N"); got != want {
		v.t.Errorf("%q:\n%s\nwant\n%s\n%s", args, got, want, sentences)
	}
	return sentences
}

// TestAScriptMovesIn: each run ends with one report, which says what was done and what comes next.
func TestAScriptMovesIn(t *testing.T) {
	t.Parallel()
	v := startRemovalVan(t)
	v.create("flights", 2)
	producer := v.producer(v.from)
	v.write(producer, "flights", "a", "b", "c")
	v.awaitStable("flights", 3)
	var read kadm.Offsets
	read.AddOffset("flights", 0, 2, -1)
	v.must(nil, v.old.CommitAllOffsets(v.ctx, "billing", read))

	const nothing = `{"acls":0,"copied_bytes":0,"copied_offsets":0,`
	const three = `{"acls":0,"copied_bytes":N,"copied_offsets":3,"discarded":[],"dry_run":false,`
	const none = `"groups":null,"left_out":[],"moved_before":0,"next":"","offsets_behind":null,"topics":[]}`
	const flights = `"topics":[{"cleanup_policy":"delete","made":false,"name":"flights","notes":[],` +
		`"offsets_to_copy":3,"partitions":2,"replicas":1}]}`

	v.reports(output.FormatYAML, nothing+`"discarded":[],"dry_run":true,"groups":1,"left_out":[],"moved_before":0,`+
		`"next":"","offsets_behind":null,`+flights, "--dry-run")
	sentences := v.reports(output.FormatJSON,
		three+`"groups":null,"left_out":[],"moved_before":0,"next":"finish","offsets_behind":0,`+
			flights)
	if !strings.Contains(sentences, "next: stop the producers") {
		t.Errorf("a person reads\n%s", sentences)
	}

	v.reports(output.FormatJSON, nothing+`"discarded":["flights"],"dry_run":false,`+none, "--discard")
	v.says(false, "--format xml: take", "--finish", "--format", "xml")
	sentences = v.reports(output.FormatJSON, nothing+`"discarded":[],"dry_run":false,`+none, "--discard")
	if !strings.Contains(sentences, "no unfinished copy") {
		t.Errorf("a second --discard says\n%s", sentences)
	}

	v.reports(output.FormatJSON, three+`"groups":1,"left_out":[],"moved_before":0,"next":"switch",`+
		`"offsets_behind":0,`+strings.Replace(flights, "false", "true", 1), "--finish")
	v.reports(output.FormatJSON,
		nothing+`"discarded":[],"dry_run":false,"groups":null,"left_out":[],"moved_before":1,"next":"switch",`+
			`"offsets_behind":null,"topics":[]}`, "--finish")
}
