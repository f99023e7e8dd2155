package scenario

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/verify"
	"varve/internal/bucket/buckets"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

const compressedSegments = `SELECT count(*) FROM remote_segment WHERE state = 1 AND stored_bytes < log_bytes / 10`

// TestCompressedHistory follows a compressed object through a fork that ends inside a frame, a copy of
// that part, a dump, and the loss of its index.
func TestCompressedHistory(t *testing.T) {
	t.Parallel()
	c := startTiered(t, fastRetention)
	c.create()
	c.fill(third, 0, 5)
	c.expect(true, "fork flights check --offset 0:2")
	check(t, c.checkCount(1, compressedSegments))
	c.wantOffsets("check", third, offsetsIn(0, 2))
	object := c.objects(".log")[0]
	index := strings.TrimSuffix(object, "log") + "idx"
	mustSay(t, "baseOffset: 4 lastOffset: 4", "log", "dump", object)
	mustSay(t, "compression: zstd", "log", "dump", index)
	stored := c.count(`SELECT sum(stored_bytes + idx_bytes)::int FROM remote_segment`)
	mustSay(t, fmt.Sprintf("BUCKET-BYTES %d\n", stored), words("topic describe flights --brokers", c.addr)...)

	c.set("check", "retention.ms=1")
	c.awaitSays("topic restore check --records --as back")
	c.wantAll("back", "0:key=0 1:key=1")
	c.says("tier verify --max-rate 0 flights back", " 0 problems")

	c.expect(true, "fork flights later --offset 0:4")
	check(t, os.Remove(index))
	c.wantOffsets("later", third, offsetsIn(0, 4))
}

// TestCompressedSegmentsAreRestored: they are newer than the backup, so only their objects describe them.
func TestCompressedSegmentsAreRestored(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startKillable(t)
	c.create(smallSegments)
	awaitBackup(t, c.brokers[0])
	c.lose()
	c.reconfigure("varve.backup.interval.ms=3600000")
	c.start(0)
	c.fill(large, 0, 3)
	c.awaitCount(2, compressedSegments)
	c.restore(testpg.URL(t))
	check(t, c.checkCount(2, compressedSegments+` AND base_offset < 2`))
	c.wantOffsets("flights", large, offsetsIn(0, 2))
}

// TestEraseInCompressedObjects: the key is in an old version, which no row describes, and in a live object.
func TestEraseInCompressedObjects(t *testing.T) {
	t.Parallel()
	store := buckettest.Kind{Versioning: "Enabled"}.Start(t)
	c := &versionedCluster{store: store,
		tieredCluster: startTiered(t, "varve.bucket.url="+urlOf(store),
			without("varve.undelete.ms", "removed segments have to be deleted"), fastRetention, fastTails)}
	c.create(fastUploads)
	for i, key := range []string{forgotten, "bystander", forgotten} {
		c.write(c.client, kgo.KeyStringRecord(key, third(i)))
		c.awaitCount(i+1, compressedSegments)
	}
	c.deleteRecords(2)
	c.awaitSwept(2, `SELECT count(*) FROM remote_segment WHERE state = 3`)
	c.wantSegmentVersionsWith(forgotten, 2)
	c.expect(true, "erase flights --key "+forgotten)
	c.wantVersionsWith(forgotten, 0)
	c.wantSegmentVersionsWith("bystander", 1) // it was not taken for damaged
}

func incompressible(int) string {
	value := make([]byte, 600<<10)
	_, _ = rand.Read(value)
	return string(value)
}

// TestColdHistory: segments get their class, and only those read them who say so. All objects are
// encrypted. A store that refuses or ignores the class gets the segments all the same.
func TestColdHistory(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const classHeader, sseHeader = "X-Amz-Storage-Class", "X-Amz-Server-Side-Encryption"
	var reads atomic.Int64
	var ignoresEncryption atomic.Bool
	store := buckettest.Kind{Refuse: func(r *http.Request) *buckettest.Answer {
		path, class := r.URL.Path, r.Header.Get(classHeader)
		switch isLog := strings.HasSuffix(path, ".log"); {
		case r.Method == http.MethodGet && isLog:
			reads.Add(1)
		case r.Method == http.MethodPut && !r.URL.Query().Has("uploadId") && r.Header.Get(sseHeader) == "",
			class != "" && !isLog && !strings.Contains(path, buckets.CheckPrefix):
			t.Errorf("%s has class %q and encryption %q", path, class, r.Header.Get(sseHeader))
		case class == "COLDLINE":
			return &buckettest.Answer{Status: 400, Code: "InvalidStorageClass"}
		case class == "NEARLINE":
			r.Header.Del(classHeader)
		case ignoresEncryption.Load():
			r.Header.Del(sseHeader)
		}
		return nil
	}}.Start(t)
	c := startTiered(t, "varve.bucket.url="+urlOf(store)+"&sse=aws:kms&sse-kms-key-id=k1", keepRecords, fastBackups,
		"varve.tier.storage.class=GLACIER_IR")
	c.create(smallSegments)
	c.fill(incompressible, 0, 5)
	const classed = `SELECT count(*) FROM remote_segment WHERE storage_class IS NOT NULL`
	c.awaitCount(4, classed)

	awaitBackup(t, c.brokers[0])
	c.says("restore --drill")
	c.says("tier verify flights --sample 25%", "about 0.6 of 2.5 MB in colder", "segments.: the records of 3 segments",
		"verified 1 segments")
	if n := reads.Load(); n != 1 {
		t.Errorf("%d cold objects were read, want 1", n)
	}
	c.expect(true, "erase flights --dry-run --key key", "2.5 MB in colder storage classes")

	doctorSays := func(patterns ...string) {
		t.Helper()
		said, _ := c.try(true, "doctor") // it also judges the machine
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(said) {
				t.Errorf("want %q in\n%s", pattern, said)
			}
		}
	}
	for i, class := range []string{"COLDLINE", "NEARLINE"} {
		c.set("flights", "varve.tier.storage.class="+class)
		doctorSays("GLACIER_IR.*the store has it", class+".*(InvalidStorageClass|ignores it)",
			[]string{"(?i)ok.*reports aws:kms k1", "(?i)error.*reports none"}[i])
		ignoresEncryption.Store(true)
		c.fill(incompressible, 0, 1)
		awaitTiered(t, c.client, int64(5+i))
	}
	check(t, c.checkCount(4, classed))
	c.awaitMetric(`varve_tier_copy_degraded_total{task="storage_class"}`, func(n float64) bool { return n == 2 })
}

// TestVerifyASample: objects that are missing or too short are found without being read. What was not read
// counts neither as sound in a later run, nor as repaired.
func TestVerifyASample(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, fastBackups)
	c.create(smallSegments)
	c.fill(large, 0, 5)
	c.awaitBucket(4)
	c.brokers[0].Stop(t)
	objects := c.objects(".log")
	check(t, os.Remove(objects[0]))
	check(t, os.Truncate(objects[1], 50))
	buckettest.Rot(t, objects[2])

	command := "tier verify flights --report " + filepath.Join(t.TempDir(), "report")
	var found verify.Summary
	err := testcli.PrintsJSON(t, &found, words(command+" --sample 0%", "--config", c.config)...)
	if err == nil || len(found.Problems) != 2 || found.UnreadSegments != 2 {
		t.Errorf("%+v, %v", found, err)
	}
	c.refuses(command, "3 problems")
	c.refuses("tier verify flights --sample 0%", "3 problems")
	for _, wrong := range []string{"0.1", "101%", "-1%", "NaN%", ""} {
		c.refuses("tier verify --sample="+wrong, "is no percentage")
	}
}

func TestImportsAreCompressed(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	v := startRemovalVan(t)
	v.source.create()
	v.source.fill(third, 0, 2)
	v.says(true, "", "--finish")
	check(t, v.target.checkCount(1, compressedSegments))
	v.target.wantOffsets("flights", third, offsetsIn(0, 2))
}

// TestSizesAreThoseOfTheBucket compares with the objects themselves.
func TestSizesAreThoseOfTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	dir := t.TempDir()
	c := testcli.StartCommandLine(t, map[string]string{"varve.bucket.url": "file://" + dir,
		"remote.log.manager.task.interval.ms": "50"})
	setenv(t, "VARVE_BROKERS", c.Addr)
	mustSay(t, "OK", words("topic create big -p 1 -c segment.bytes=1MiB")...)
	client := newClient(t, c.Addr, kgo.DefaultProduceTopic("big"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 2 {
		mustProduce(t, client, incompressible(0))
	}
	testcli.AwaitOutput(t, "ERROR\n0 0 0 0 2 -\n", "topic describe-storage big -o")

	stored := 0
	check(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
		if ext := filepath.Ext(path); ext != ".log" && ext != ".idx" {
			return nil
		}
		data, err := os.ReadFile(path)
		stored += len(data)
		return err
	}))
	mustSay(t, fmt.Sprintf("BUCKET-BYTES %d\n", stored), words("topic describe big")...)
	mustSay(t, "LOCAL-BYTES 1.2 MiB\nBUCKET-BYTES 600.", words("topic describe-storage big -H")...)
	mustSay(t, "\n1 1.2 MiB -\n", words("cluster logdirs describe --aggregate-into broker -H")...)
}
