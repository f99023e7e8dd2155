package scenario

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/admin/verify"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// TestTierVerify: every segment in the bucket is sound. Then one object rots, and another one is
// deleted by somebody: the command names both, and the offsets that they held. It reads what was
// sound no second time. The next broker to lead has the records on its disk, and brings both back.
func TestTierVerify(t *testing.T) {
	t.Parallel()
	c := startTiered(t, fastBackups)
	c.create(smallSegments, "varve.tier.compression=none")
	c.fill(large, 0, 5)
	c.awaitBucket(4)

	const command = "tier verify flights --max-rate 0"
	resuming := command + " --report " + filepath.Join(t.TempDir(), "report")
	c.says(resuming, "verified 4 segments")
	c.says("tier explain flights", "0 to 3 in 4 segments  0 to 0")

	// Nobody uploads or deletes anything from here on.
	c.brokers[0].Stop(t)
	unknownObjects(t, c)

	objects := c.objects(".log")
	buckettest.Rot(t, objects[1])
	check(t, os.Remove(objects[2]))
	const repair = `.*\(the leader replaces it if a replica has the records\)`
	c.refuses(command, "flights-0, offsets 1 to 1: "+repair, "flights-0, offsets 2 to 2: "+repair, "2 problems")

	var found verify.Summary
	err := testcli.PrintsJSON(t, &found, words(command, "--config", c.config)...)
	if err == nil || found.Segments != 4 || len(found.Problems) != 2 || found.Problems[0].FirstOffset != 1 {
		t.Errorf("as JSON: %+v: %v", found, err)
	}
	c.refuses(resuming, "verified 2 segments", "2 problems") // what is known to be damaged is read again

	c.start(0)
	c.awaitSays(command, " 0 problems")
}

// unknownObjects: Postgres takes the last of four segments for deleted, and somebody has put a file
// into the bucket. The command names what is there, and only that: neither an upload that is under
// way, nor files of today, nor backups and the owner's mark, however old they are.
func unknownObjects(t *testing.T, c *tieredCluster) {
	t.Helper()
	bucket := c.bucket
	runVerify := func(want string, args ...string) (said string) {
		t.Helper()
		return c.says("tier verify --max-rate 0 "+strings.Join(args, " "), want)
	}
	write := func(name, text string) {
		t.Helper()
		check(t, os.WriteFile(name, []byte(text), 0o600))
	}

	write(bucket+"/two\nlines", "12345")
	yesterday := time.Now().Add(-24 * time.Hour)
	var segments []string
	err := filepath.WalkDir(bucket, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".log") {
			segments = append(segments, strings.TrimSuffix(path, ".log"))
		}
		return errors.Join(err, os.Chtimes(path, yesterday, yesterday))
	})
	check(t, err)
	for i := range verify.PageSize { // a page of the listing, before all others
		write(fmt.Sprintf("%s/0-fresh-%d", bucket, i), "")
	}
	c.sql.Exec(t, `UPDATE remote_segment SET state = CASE base_offset WHEN 2 THEN 0 WHEN 3 THEN 3 ELSE 1 END`)

	// An earlier version has read the first segment.
	report := filepath.Join(t.TempDir(), "report")
	id := segments[0][len(segments[0])-len(uuid.Nil.String()):]
	write(report, `{"topic":"flights","partition":0,"first_offset":0,"end_offset":1,"segment":"`+id+
		`","object":"a.log","bytes":9,"checked_at":"2026-01-02T03:04:05Z"}`+"\n")

	said := runVerify(`verified 1 segments .* 0 problems, 3 unknown objects with 0\.7 MB\n`, "--report", report)
	for _, want := range []string{`/0+3-0+4-\S+\.idx", \d+ bytes, 24h0m\d+s old: flights-0, offsets 3 to 3`,
		`/0+3-0+4-\S+\.log", \d+ bytes, 24h0m\d+s old: flights-0, offsets 3 to 3`,
		`"two\\nlines", 5 bytes, 24h0m\d+s old: no object of Varve`} {
		if !regexp.MustCompile(`(?m)^unknown object .*` + want + `$`).MatchString(said) {
			t.Errorf("no %s in\n%s", want, said)
		}
	}
	if lines, err := os.ReadFile(report); err != nil || strings.Count(string(lines), `"unknown":true`) != 3 {
		t.Errorf("%v\n%s", err, lines)
	}

	// Without its index, a segment has only the topic's id, which is in its key.
	index := segments[3] + ".idx"
	check(t, os.Rename(index, index+".old"))
	runVerify(`(?s)\.idx\.old".* no object of Varve\n.* old: [0-9a-f-]{36}-0, offsets 3 to 3\n.* 2 unknown`, "flights")
	check(t, os.Rename(index+".old", index))

	// That the objects were named does not mean that they were read.
	c.sql.Exec(t, `UPDATE remote_segment SET state = 1`)
	runVerify(`verified 2 segments .* 0 problems, 1 unknown`, "--report", report)
}

// TestVerifyReadsTheNewestBackup: the command fails if a restore would fall back, or would fail.
func TestVerifyReadsTheNewestBackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastBackups)
	c.create()
	awaitBackup(t, c.brokers[0])

	// Only a large table has parts.
	c.sql.Exec(t, `INSERT INTO imported SELECT 'acl', sha256(int4send(n)) FROM generate_series(1, 5000) AS n`)
	awaitBackup(t, c.brokers[0])
	c.brokers[0].Stop(t)
	const command = "tier verify --max-rate 0"
	c.says(command, "the newest backup of the metadata, of .*, is whole")

	check(t, os.RemoveAll(filepath.Join(c.bucket, "backup-parts")))
	c.refuses(command, "the newest backup of the metadata: .*imported.*would fall back to the backup of", "1 problems")
	c.says(command + " flights")
	var found verify.Summary
	err := testcli.PrintsJSON(t, &found, words(command, "--config", c.config)...)
	if err == nil || len(found.Problems) != 1 || !found.Problems[0].Backup {
		t.Errorf("as JSON: %+v: %v", found, err)
	}

	for _, index := range c.objects(".json.zst") {
		buckettest.Rot(t, index)
	}
	c.refuses(command, "a restore would fail")

	check(t, os.RemoveAll(filepath.Join(c.bucket, "backup")))
	setAge := func(age time.Duration) {
		at := time.Now().Add(-age)
		check(t, os.Chtimes(filepath.Join(c.bucket, tiering.OwnerKey), at, at))
	}
	setAge(-time.Hour)
	c.says(command, "no backup of the metadata yet")
	setAge(time.Hour)
	c.refuses(command, "the bucket has none")
}

// TestUnknownInAnothersBucket: to this cluster each object there is unknown, and none is named.
func TestUnknownInAnothersBucket(t *testing.T) {
	t.Parallel()
	c := testfault.OpenCluster(t, testpg.URL(t), &testfault.Memory{})
	c.Bucket.Store(tiering.OwnerKey, []byte(uuid.NewString()))
	wantError(t, typedCommand("tier verify").run(t.Context(), c.URL, c.Bucket), "has no cluster")
	_, err := c.Store.ClusterID(t.Context())
	check(t, err)
	wantError(t, typedCommand("tier verify").run(t.Context(), c.URL, c.Bucket), "the bucket belongs to cluster")
}
