package offline_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
)

var withoutCompacted = testcluster.Disable("varve.tier.compacted", "the bucket alone has to tell that")

// forgetDefaults makes the newest backup one of version 0.5.0.
func (c *cluster) forgetDefaults() {
	c.t.Helper()
	backups := c.objects("backup/*")
	path := backups[len(backups)-1]
	packed, err := os.ReadFile(path)
	testcli.Check(c.t, err)
	text, err := zstd.DecodeTo(nil, packed)
	testcli.Check(c.t, err)

	var index map[string]json.RawMessage
	testcli.Check(c.t, json.Unmarshal(text, &index))
	delete(index, "Defaults")
	text, err = json.Marshal(index)
	testcli.Check(c.t, err)
	testcli.Check(c.t, os.WriteFile(path, zstd.EncodeTo(nil, text), 0o600))
}

// wantNote wants a command with --bucket to succeed, and returns what it has printed.
func (c *cluster) wantNote(line, want string) string {
	c.t.Helper()
	out, stderr, err := c.read(line)
	if err != nil || !strings.Contains(stderr, want) {
		c.t.Fatalf("%s: %v, want %q in\n%s", line, err, want, stderr)
	}
	return out
}

func TestATopicThatTheBrokersFilesKeepOutIsRefused(t *testing.T) {
	t.Parallel()
	c := start(t, withoutCompacted, testcluster.Set("log.cleanup.policy", "compact"))
	c.write(0, "a")
	c.backUp()

	if out := c.refuse("topic copy orders --to-file -", "keep its records from the bucket"); out != "" {
		t.Errorf("the export has %q", out)
	}
	c.wantUnknownKey("a", "keep its records from the bucket")
	c.wantNote("topic describe orders", "topic orders is not uploaded")

	c.forgetDefaults()
	c.refuse("topic copy orders --to-file -", "the backup does not say if they are empty")
	c.wantUnknownKey("a", "the backup does not say if they are empty")
	c.wantNote("topic describe orders", "varve.tier.compacted=false, only they have")
}

func TestATopicThatTheBrokersFilesNoLongerUploadFailsTheCommand(t *testing.T) {
	t.Parallel()
	c := start(t, testcluster.Set("log.cleanup.policy", "compact"))
	c.write(0, "a")
	c.upload()
	c.expect("", "a")

	c.StopAll(t)
	c.Reconfigure(t, withoutCompacted)
	c.StartAll(t)
	c.backUp()
	if out := c.refuse("topic consume orders -f text", "is not uploaded any more"); out != "a\n" {
		t.Errorf("it has printed %q", out)
	}

	c.forgetDefaults()
	c.wantNote("topic consume orders", "varve.tier.compacted=false, only they have its later records")
}

func TestAnExportHasTheDefaultsOfTheBrokers(t *testing.T) {
	t.Parallel()
	c := start(t, testcluster.Settings("log.cleanup.policy=compact,delete", "log.retention.bytes=5000000000"))
	c.ask("cluster config set log.cleaner.delete.retention.ms=172800000")
	c.backUp()
	const export = "topic copy orders --to-file -"
	wantSettings := func(out string, settings ...string) {
		t.Helper()
		for _, setting := range settings {
			if !strings.Contains(out, setting) {
				t.Errorf("%s is not in\n%s", setting, out)
			}
		}
	}

	// An empty topic is no reason for doubt.
	out, stderr, err := c.read(export)
	if err != nil || strings.Count(stderr, "note:") != 1 {
		t.Fatalf("%v\n%s", err, stderr)
	}
	wantSettings(out, `"cleanup.policy":"compact,delete"`, `"retention.bytes":"5000000000"`,
		`"delete.retention.ms":"172800000"`)
	wantSettings(c.wantNote("topic describe orders", ""), "compact,delete")

	c.write(0, "a")
	c.upload()
	c.forgetDefaults()
	out = c.wantNote(export, "lacks the brokers' defaults")
	wantSettings(out, `"retention.bytes":"-1"`, `"delete.retention.ms":"172800000"`, `"value":"a"`)
	if strings.Contains(out, "cleanup.policy") {
		t.Errorf("the policy is unknown, but the export has one:\n%s", out)
	}
}

func TestWhatAnEarlierBackupSufficesFor(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.ask("topic alter-config orders --set cleanup.policy=delete")
	c.ask("topic create others")
	c.backUp()
	c.forgetDefaults()

	if stderr := c.expect("", ""); strings.Contains(stderr, "varve.tier.compacted") {
		t.Errorf("of a topic with its own policy it says %q", stderr)
	}

	// An empty topic does not keep the command from the other one.
	c.write(0, "a")
	c.upload()
	if out := c.wantNote("topic consume -r o.* -f text", "if topic others is compacted"); out != "a\n" {
		t.Errorf("it has printed %q", out)
	}
}
