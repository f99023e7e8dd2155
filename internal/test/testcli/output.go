package testcli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// AwaitOutput repeats a command until it prints want: brokers learn of changes one by one.
func AwaitOutput(t *testing.T, want, line string) {
	t.Helper()
	Eventually(t, func() error {
		out, err := VarveSays(t, Words(line)...)
		if !strings.Contains(out, want) {
			return errors.Join(err, fmt.Errorf("%s lacks %q:\n%s", line, want, out))
		}
		return err
	})
}

// PrintsJSON runs a command with --format json, and reads all of its standard output into value. It
// returns the command's error.
func PrintsJSON(t *testing.T, value any, args ...string) error {
	t.Helper()
	out, err := RunVarve(t, append(args, "--format", "json")...)
	if broken := json.Unmarshal([]byte(out), value); broken != nil {
		t.Fatalf("%q: %v: %v in\n%s", args, err, broken, out)
	}
	return err
}

// A CommandLine runs varve against a broker of its own.
type CommandLine struct{ Addr string }

// StartCommandLine starts a broker. settings are added to those that it needs.
func StartCommandLine(t *testing.T, settings map[string]string) *CommandLine {
	t.Helper()
	all := map[string]string{"varve.bucket.url": "file://" + t.TempDir()}
	maps.Copy(all, settings)
	_, addr, _ := StartBroker(t, all)
	return &CommandLine{addr}
}

// Run runs varve with arguments and standard input, and returns what it prints.
func (c *CommandLine) Run(t *testing.T, in string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), ProcessTime)
	defer cancel()
	var out Transcript
	err := Execute(ctx, t, strings.NewReader(in), &out, &out, append(args, "--brokers", c.Addr)...)
	return out.Said(), err
}

// Expect runs varve, and wants it to print exactly something. anID in want stands for any id of a
// topic.
func (c *CommandLine) Expect(t *testing.T, want string, args ...string) {
	t.Helper()
	got, err := c.Run(t, "", args...)
	got = topicIDPattern.ReplaceAllString(got, anID)
	if err != nil || got != want {
		t.Errorf("varve %s: %v\n%s\nwant\n%s", strings.Join(args, " "), err, got, want)
	}
}

// Create makes a topic that has the built-in retention.
func (c *CommandLine) Create(t *testing.T, name string, args ...string) {
	t.Helper()
	want := fmt.Sprintf("%-*s  STATUS\n%-5s  OK\n%[3]s keeps records for 7 days (retention.ms)\n",
		len(name), "TOPIC", name)
	c.Expect(t, want, append([]string{"topic", "create", name}, args...)...)
}

const anID = "ANID"

var topicIDPattern = regexp.MustCompile(`[\w-]{22}`)

// RecordsAsText describes records by partition, so that missing data differs from empty data.
func RecordsAsText(records []*kgo.Record) (lines []string) {
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%d@%d %d %#v %#v %#v", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key,
			r.Value, r.Headers))
	}
	slices.Sort(lines)
	return lines
}
