//go:build e2e

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"varve/internal/test/testcluster"
)

// checkBucketAlone wants the new build to read from the bucket what the brokers serve of all topics.
func (d *deployment) checkBucketAlone() {
	d.t.Helper()
	d.awaitBackup() // only a backup tells what a fork shares
	command := []string{"topic", "consume", "--offset", ":end", "--read-committed", "--pretty-print=false"}
	for name, t := range d.topics {
		if !t.deleted {
			command = append(command, name)
		}
	}

	built := testcluster.Binary(d.t)
	want := d.printedRecords(mustRun(d.t, built, append(command, "--brokers", d.Bootstrap())...))
	if len(want) == 0 {
		d.t.Fatal("the brokers serve no records")
	}
	testcluster.Eventually(d.t, wait, func() error { // the last records may not be shipped yet
		status, out, said := run(d.t, built, append(command, "--bucket", "file://"+filepath.Join(d.Dir, "bucket"))...)
		if got := d.printedRecords(out); status != 0 || !slices.Equal(got, want) {
			return fmt.Errorf("the bucket alone has %d records, and the brokers %d, or others: exit status %d\n%s",
				len(got), len(want), status, said)
		}
		return nil
	})
}

// printedRecords sorts the lines of topic consume. Of a compacted topic, it keeps the last value of each key.
func (d *deployment) printedRecords(out string) []string {
	d.t.Helper()
	lines := map[string]string{}
	for line := range strings.Lines(out) {
		var r struct {
			Topic, Key string
			Value      *string
		}
		d.must(json.Unmarshal([]byte(line), &r))
		switch key := r.Topic + "/" + r.Key; {
		case !d.topics[r.Topic].compacted:
			lines[line] = line
		case r.Value == nil:
			delete(lines, key)
		default:
			lines[key] = line
		}
	}
	return slices.Sorted(maps.Values(lines))
}
