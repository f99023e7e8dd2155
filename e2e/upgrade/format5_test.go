//go:build e2e

package upgrade

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

const (
	clicks   = "clicks"   // has one replica, and replicates through the bucket
	weather  = "weather"  // has a schema with the same id as the first of the mirror's source
	bulk     = "bulk"     // has segments whose compression is deferred
	bulkFork = "bulk-old" // shares the first of them
)

// TestFormat5InPlace gives the new build a release's killed brokers, with compaction in the bucket and a mirror that
// has its own registry context. The disk with the only replica of a topic is lost. Then the release runs beside the new
// build again.
func TestFormat5InPlace(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.MirrorContexts, func(t *testing.T, r release) {
		f := deployFormat5(t, r)
		f.checkBucketAlone()
		f.upgradeWithTakeover()
		f.checkStored("upgraded after a crash")
		f.use("upgraded")

		if testenv.IsAll() {
			f.replaceBrokers(r.program(t), []int{1, 2})
			f.use("mixed")
			f.replaceBrokers(r.program(t), []int{3})
			f.use("returned")
		}
	})
}

// TestFormat5FromTheBucket gives the new build only the bucket of such a release.
func TestFormat5FromTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.MirrorContexts, func(t *testing.T, r release) {
		f := deployFormat5(t, r)
		f.awaitBackup()
		f.overwrite(clicks) // acknowledged, and so in the bucket without any waiting
		f.KillAll(t)
		f.restore()
		f.varve("restore", "accept")
		f.checkStored("restored") // the mirror is paused, so its schemas cannot have come from the source

		f.varve("mirror", "resume", link)
		f.use("resumed")
	})
}

// format5 is a deployment that uses the formats of feature level 5.
type format5 struct {
	*deployment
	source  *deployment         // of the mirror; it stays at the release
	decoded map[string][]string // the values of topics with schemas, as JSON
}

// deployFormat5 returns a cluster in which the release has stored each format.
func deployFormat5(t *testing.T, r release) *format5 {
	t.Helper()
	f := &format5{source: deploySource(t, r, testcluster.Registry()), decoded: map[string][]string{}}
	f.deployment = deploy(t, r, f.source.asSource(), testcluster.Registry(),
		testcluster.Set("varve.tail.interval.ms", "200")) // uploads and passes wait until tails have the commits

	f.create(changelog, fastUploads, compact, "min.cleanable.dirty.ratio=0")
	f.fill(changelog)

	f.create(weather, fastUploads)
	own := f.addWithNewSchema(f.deployment, weather)
	if id := f.addWithNewSchema(f.source, mirrored); id != own {
		t.Fatalf("the schemas have the ids %d and %d, so that they need no contexts", id, own)
	}
	out := f.varve("mirror", "create", link, "--schemas", "--set", fastUploads)
	if !strings.Contains(out, "/contexts/.varve.mirror."+link) {
		t.Fatalf("the mirror has no context of its own:\n%s", out)
	}
	f.topics[mirrored] = f.source.topics[mirrored]

	f.createWithReplicas(clicks, 1, "varve.replication.path=bucket", "varve.replication.fallback=none",
		"min.insync.replicas=1")
	f.topics[clicks].tailOnly = true
	f.fill(clicks)

	// The release's second round rewrites what this pass has compacted.
	f.awaitPasses()
	f.use("released")

	if testpg.Value[bool](t, f.sql, `SELECT EXISTS (SELECT FROM remote_segment JOIN topic USING (topic_id)
		WHERE name = $1)`, clicks) {
		t.Fatalf("%s has a segment in the bucket, so that it does not depend on tail objects", clicks)
	}
	return f
}

// use adds to each feature, and compares all that it has with the model.
func (f *format5) use(when string) {
	f.t.Helper()
	f.addWithNewSchema(f.source, mirrored)
	f.overwrite(changelog)
	f.overwrite(clicks)

	f.awaitUploads()
	f.awaitPasses()
	testcluster.Eventually(f.t, wait, f.compareDecoded) // the import of schemas may lag behind the records
	f.awaitBucketInSync()
	f.checkStored(when)
}

func (f *format5) checkStored(when string) {
	f.t.Helper()
	f.t.Log(when)
	f.check(when)
	f.must(f.compareCompacted(), f.compareDecoded())
}

// overwrite gives keys of fill new values, and deletes one. It is quicker, because it has no transactions.
func (f *format5) overwrite(name string) {
	f.t.Helper()
	client := f.newClient()
	defer client.Close()
	f.send(client, name, false, append(f.batch(name, "last"), &kgo.Record{Key: []byte("young")})...)
}

// addWithNewSchema registers a schema whose only field has a new name, and writes a record with it. It returns the id.
func (f *format5) addWithNewSchema(d *deployment, name string) uint32 {
	f.t.Helper()
	n := len(f.decoded[name]) + 1
	field := fmt.Sprint(name, n)
	id := d.register(name,
		`{"type": "record", "name": "R", "fields": [{"name": "`+field+`", "type": "int", "default": 0}]}`)

	client := d.newClient()
	defer client.Close()
	value := binary.AppendVarint(binary.BigEndian.AppendUint32([]byte{0}, id), int64(n))
	d.send(client, name, false, kgo.SliceRecord(value))
	f.decoded[name] = append(f.decoded[name], fmt.Sprintf(`{%q:%d}`, field, n))
	return id
}

// compareDecoded wants each record decoded by the context of its topic.
func (f *format5) compareDecoded() error {
	for name, want := range f.decoded {
		status, out, said := run(f.t, f.program, "topic", "consume", name, "-o", ":end", "-f", "%v\n",
			"--use-schema-registry", "--brokers", f.Bootstrap())
		if got := strings.Fields(out); status != 0 || !slices.Equal(got, want) {
			return fmt.Errorf("%s is decoded as %q, want %q: exit status %d\n%s", name, got, want, status, said)
		}
	}
	return nil
}

// awaitPasses waits until passes in the bucket have compacted all of changelog, and consumers see that.
func (f *format5) awaitPasses() {
	f.t.Helper()
	testcluster.Eventually(f.t, wait, func() error {
		// A pass waits for every broker's next report about its tail, which an idle one repeats only after 14 s.
		f.sql.Exec(f.t, `UPDATE tail_stream SET reported_at = now()
			WHERE broker_id IN (SELECT broker_id FROM tail_stream FOR UPDATE SKIP LOCKED)`)

		end := f.topics[changelog].end()
		if !testpg.Value[bool](f.t, f.sql, `SELECT EXISTS (SELECT FROM compaction JOIN topic USING (topic_id)
			WHERE name = $1 AND clean_offset >= $2 AND has_tombstones)`, changelog, end) {
			return fmt.Errorf("no pass has reached offset %d, and kept a tombstone", end)
		}
		return f.compareCompacted()
	})
}

// compareCompacted wants one record for each committed key of changelog. Its tombstones have not expired.
func (f *format5) compareCompacted() error {
	committed := map[string]bool{}
	for _, r := range f.topics[changelog].records {
		if !r.aborted {
			committed[string(r.Key)] = true
		}
	}

	if n := f.countRecords(changelog); n != len(committed) {
		return fmt.Errorf("consumers get %d records of %s for %d keys", n, changelog, len(committed))
	}
	return nil
}

// awaitBucketInSync waits until the ISR of clicks is one broker and the bucket.
func (f *format5) awaitBucketInSync() {
	f.t.Helper()
	testcluster.Eventually(f.t, wait, func() error {
		if !testpg.Value[bool](f.t, f.sql, `SELECT bucket_in_sync AND cardinality(replicas) = 1
			FROM partition JOIN topic USING (topic_id) WHERE name = $1`, clicks) {
			return fmt.Errorf("the ISR of %s is not one broker and the bucket", clicks)
		}
		return nil
	})
}

// upgradeWithTakeover kills all brokers, and loses the disk that has clicks. The new build must take that topic over
// from the bucket.
func (f *format5) upgradeWithTakeover() {
	f.t.Helper()
	countFences := func() int {
		paths, err := filepath.Glob(filepath.Join(f.BucketDir(), "fence", "*", "*"))
		f.must(err)
		return len(paths)
	}

	f.overwrite(clicks) // acknowledged, and so in the bucket without any waiting
	f.KillAll(f.t)
	holder := testpg.Value[int](f.t, f.sql,
		`SELECT replicas[1] FROM partition JOIN topic USING (topic_id) WHERE name = $1`, clicks)
	f.must(os.RemoveAll(f.LogDir(holder)))
	before := countFences()

	f.restartUpgraded()
	if countFences() == before {
		f.t.Error("no takeover has fenced the former leader")
	}
}

// TestFormat5DeferredCompression gives the new build segments that a release has uploaded without compressing them. It
// reads and rewrites them, in place and after a restore.
//
// A broker defers compression only if it measures that to be slower than its bucket, which depends on the machine. So
// the release is built with made-up measurements.
func TestFormat5DeferredCompression(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.MirrorContexts, func(t *testing.T, r release) {
		for _, way := range []string{"in place", "from the bucket"} {
			t.Run(way, func(t *testing.T) {
				t.Parallel()
				d := deployDeferred(t, r)
				d.checkBucketAlone()
				d.KillAll(t)
				if way == "in place" {
					d.restartUpgraded()
				} else {
					d.restore()
					d.varve("restore", "accept")
				}

				// The segment that the fork shares is not rewritten, so the broker has to serve both forms.
				d.awaitForms("deferred", "compressed")
				d.awaitBucketOnly(bulk)
				d.check("rewritten")
			})
		}
	})
}

// deployDeferred returns one broker of a release that has deferred the compression of two segments.
func deployDeferred(t *testing.T, r release) *deployment {
	t.Helper()
	d := deploy(t, r, testcluster.Program(r.patchedProgram(t, "uploads-behind.patch")), testcluster.Brokers(1),
		testcluster.Settings("default.replication.factor=1", "min.insync.replicas=1"))
	d.create(bulk, fastUploads, "local.retention.bytes=0", "max.message.bytes=2000000")

	d.uploadDeferrable()
	d.fork(bulk, bulkFork, 0)
	d.uploadDeferrable()
	d.awaitForms("deferred", "deferred")
	return d
}

// uploadDeferrable adds a segment of over 1 MiB to bulk: smaller ones are compressed at once. With a single record, it
// cannot be sealed too early.
func (d *deployment) uploadDeferrable() {
	d.t.Helper()
	client := d.newClient(kgo.ProducerBatchMaxBytes(2_000_000))
	defer client.Close()

	var value bytes.Buffer
	for value.Len() <= 1<<20 {
		d.values++
		fmt.Fprintf(&value, "<%s %d>", bulk, d.values)
	}
	d.send(client, bulk, false, kgo.SliceRecord(value.Bytes()))
	d.awaitUploads()
}

// awaitForms waits until the large segments of bulk have these forms. A deferred one has frames that save less than a
// tenth.
func (d *deployment) awaitForms(want ...string) {
	d.t.Helper()
	testcluster.Eventually(d.t, wait, func() error {
		got := testpg.Value[[]string](d.t, d.sql, `SELECT array_agg(CASE
				WHEN coalesce(stored_bytes, 0) = 0 THEN 'plain'
				WHEN stored_bytes > 0.9 * log_bytes THEN 'deferred'
				ELSE 'compressed' END ORDER BY base_offset)
			FROM remote_segment JOIN topic USING (topic_id) WHERE name = $1 AND state = 1 AND log_bytes > $2`,
			bulk, 1<<20)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the segments of %s are %q, want %q", bulk, got, want)
		}
		return nil
	})
}
