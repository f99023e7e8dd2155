//go:build e2e

package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/config/feature"
	"varve/internal/replication/commits"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// A deployment is a cluster that began with a release, and a model of what it has to serve.
type deployment struct {
	*cluster
	release release
	db      *database
	sql     *testpg.Session
	program string // of the brokers and the commands
	level   feature.Level

	topics   map[string]*topic
	values   int           // how many were written
	removed  []ackedRecord // from the topic "trimmed"
	erased   [][]byte      // values
	receipts []receipt
}

// A receipt is what an erasure in a topic has printed.
type receipt struct{ topic, text string }

var erasureID = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// backupInterval is a setting that the first release does not know.
const backupInterval = "varve.backup.interval.ms"

func deploy(t *testing.T, r release, more ...testcluster.ClusterOption) *deployment {
	t.Helper()
	d := &deployment{cluster: &cluster{t: t}, release: r, db: newDatabase(t, r), program: r.program(t),
		level: r.level, topics: map[string]*topic{}}
	d.db.recreate(t)
	mustRun(t, d.program, "migrate", "up", "--url", d.db.owner)
	d.db.grant(t)
	d.sql = testpg.Connect(t, d.db.owner)
	options := []testcluster.ClusterOption{testcluster.Program(d.program),
		testcluster.Postgres(d.db.server), testcluster.Set("varve.metadata.url", d.db.brokers),
		testcluster.Set("log.cleaner.backoff.ms", "500")}
	if r.level > feature.Initial {
		options = append(options, testcluster.Set(backupInterval, "500"))
	}
	d.Cluster = testcluster.StartCluster(t, t.TempDir(), brokers, append(options, more...)...)
	d.connect()
	return d
}

// varve runs a command that has to succeed, and returns what it has printed.
func (d *deployment) varve(args ...string) string {
	d.t.Helper()
	return mustRun(d.t, d.program, append(args, "--config", d.config(1))...)
}

// skipGrace spares the two minutes for which replaced objects stay.
func (d *deployment) skipGrace() {
	d.t.Helper()
	d.sql.Exec(d.t, `UPDATE remote_segment SET changed_at = changed_at - interval '3 minutes'
		WHERE state = 2 AND changed_at BETWEEN now() - interval '3 minutes' AND now() - interval '1 second'`)
}

// erase erases a key in several topics at once.
func (d *deployment) erase(key string, topics ...string) {
	d.t.Helper()
	receipts := make([]receipt, len(topics))
	done := make(chan error, len(topics))
	for i, name := range topics {
		go func() {
			var said strings.Builder
			cmd := exec.CommandContext(d.t.Context(), d.program, "topic", "erase", name, "--key", key,
				"--timeout", wait.String(), "--config", d.config(1))
			cmd.Stderr = &said
			out, err := cmd.Output()
			if fork := d.topics[name].fork; fork != "" && strings.Contains(string(out), fork) {
				err = nil // the topic is erased, and the old objects stay
			} else if err != nil {
				err = fmt.Errorf("erasing %s in %s: %w\n%s%s", key, name, err, out, &said)
			}
			receipts[i] = receipt{name, string(out)}
			done <- err
		}()
	}
	testcluster.Eventually(d.t, 2*wait, func() error {
		if d.skipGrace(); len(done) < len(topics) {
			return errors.New("the erasures go on")
		}
		return nil
	})
	for _, name := range topics {
		d.must(<-done)
		if values := d.topics[name].erase(key); d.topics[name].fork == "" {
			d.erased = append(d.erased, values...)
		}
	}
	d.receipts = append(d.receipts, receipts...)
}

// checkErased wants no file of a broker or of the bucket to have an erased value.
func (d *deployment) checkErased(when string) {
	d.t.Helper()
	d.must(filepath.WalkDir(d.Dir, func(path string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && entry.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		data = buckettest.Content(data)
		if i := slices.IndexFunc(d.erased, func(value []byte) bool { return bytes.Contains(data, value) }); i >= 0 {
			d.t.Errorf("%s: %s has %q", when, path, d.erased[i])
		}
		if errors.Is(err, fs.ErrNotExist) { // brokers are at work
			return nil
		}
		return err
	}))
}

// check compares the cluster with the model, and verifies the bucket.
func (d *deployment) check(when string) {
	d.t.Helper()
	d.checkTopics(when)
	d.checkErased(when)
	if d.program == testcluster.Binary(d.t) {
		d.tool(0, " 0 problems", "tier", "verify", "--max-rate", "0", "--config", d.config(1))
	}
	if d.t.Failed() {
		d.t.FailNow() // what follows would only say it again
	}
}

// awaitBackup waits for a backup of the present state, and returns all that are there then.
func (d *deployment) awaitBackup() []string {
	d.t.Helper()
	for range 2 { // the first may have begun already
		now := float64(time.Now().UnixMilli()) / 1000
		testcluster.Eventually(d.t, wait, func() error {
			for _, b := range d.Brokers() {
				if b.Metric(d.t, "varve_backup_timestamp_seconds") > now {
					return nil
				}
			}
			return errors.New("no backup is written")
		})
	}
	return d.backups()
}

func (d *deployment) backups() []string {
	d.t.Helper()
	paths, err := filepath.Glob(filepath.Join(d.Dir, "bucket", "backup", "*.json.zst"))
	d.must(err)
	return paths
}

// restoreFrom loses the disks, the database, the tail objects and all other backups, and restores with the
// new build. The restore has to report the partitions unknown, which are sorted: they have commits of transactional ids
// that are newer than the backups.
func (d *deployment) restoreFrom(backups []string, unknown ...string) {
	d.t.Helper()
	d.KillAll(d.t)
	d.must(os.RemoveAll(filepath.Join(d.Dir, "bucket", "tail")))
	d.must(os.RemoveAll(filepath.Join(d.Dir, "bucket", commits.UnshippedKey))) // each backup replaces it
	for _, path := range d.backups() {
		if !slices.Contains(backups, path) {
			d.must(os.Remove(path))
		}
	}
	d.restore(unknown...)
}

// restore loses the disks and the database of stopped brokers, and restores with the new build. It has to end with
// status 0, or to report that the transactions in the partitions unknown may be split.
func (d *deployment) restore(unknown ...string) {
	d.t.Helper()
	d.program = testcluster.Binary(d.t)
	for i, b := range d.Brokers() {
		d.must(os.RemoveAll(d.LogDir(i + 1)))
		b.SetProgram(d.program)
	}
	for _, t := range d.topics {
		t.loseDisks()
	}

	wantCode, wantError := 0, ""
	if len(unknown) > 0 {
		wantCode = 3
		wantError = "committed transactions in " + strings.Join(unknown, ", ") + " may lack records in other partitions"
	}

	d.db.recreate(d.t)
	code, out, said := run(d.t, d.program, "restore", "--disks-lost", "--wait", "0",
		"--bucket", "file://"+filepath.Join(d.Dir, "bucket"), "--url", d.db.owner)
	d.t.Log(out)
	if code != wantCode || !strings.Contains(said, wantError) {
		d.t.Fatalf("the restore has ended with %d and %q, want %d and %q", code, said, wantCode, wantError)
	}
	d.db.grant(d.t)

	d.sql = testpg.Connect(d.t, d.db.owner)
	d.StartAll(d.t)
	d.awaitHealth(d.program)
	d.connect()
}

// awaitNone waits until a query counts nothing.
func (d *deployment) awaitNone(query string, args ...any) {
	d.t.Helper()
	testcluster.Eventually(d.t, wait, func() error {
		d.skipGrace()
		if n := testpg.Value[int](d.t, d.sql, query, args...); n > 0 {
			return fmt.Errorf("%s %v: %d", query, args, n)
		}
		return nil
	})
}

// command runs one that needs only the brokers.
func (d *deployment) command(args ...string) string {
	d.t.Helper()
	return mustRun(d.t, d.program, append(args, "--brokers", d.Bootstrap())...)
}

// restartUpgraded migrates the database of stopped brokers, and starts them with the new build.
func (d *deployment) restartUpgraded() {
	d.t.Helper()
	d.program = testcluster.Binary(d.t)
	for _, b := range d.Brokers() {
		b.SetProgram(d.program)
	}

	mustRun(d.t, d.program, "migrate", "up", "--url", d.db.owner)
	d.StartAll(d.t)
	d.awaitHealth(d.program)
	d.connect()
}
