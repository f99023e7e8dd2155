//go:build e2e

package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

const (
	link     = "prod"
	mirrored = "mirrored" // follows the topic of this name in another cluster
	zonal    = "zonal"    // replicates through the bucket, which has its records only in tail objects
	filtered = "filtered" // has key filters
	stock    = "stock"    // has a latest-value table

	rareKey = "rare" // of one record in filtered, which the release has written
)

// TestFormat4InPlace gives the new build the disks of a release's killed brokers, with a mirror, replication through
// the bucket, key filters and a latest-value table. Then the release runs beside it again.
func TestFormat4InPlace(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.Takeover, func(t *testing.T, r release) {
		f := deployFormat4(t, r)
		f.checkBucketAlone()
		f.KillAll(t)
		f.restartUpgraded()
		f.checkStored("upgraded after a crash")
		f.use("upgraded")

		if testenv.IsAll() {
			f.replaceBrokers(r.program(t), []int{1, 2})
			f.use("mixed")
			f.replaceBrokers(r.program(t), []int{3})
			f.use("returned")
		}
		f.promoteAndErase()
	})
}

// TestFormat4FromTheBucket gives the new build only the bucket of such a release.
func TestFormat4FromTheBucket(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	eachReleaseFrom(t, feature.Takeover, func(t *testing.T, r release) {
		f := deployFormat4(t, r)
		f.awaitBackup()
		f.fillThroughBucket() // acknowledged, and so in the bucket without any waiting
		f.KillAll(t)
		f.restore()
		f.varve("restore", "accept")
		f.checkStored("restored") // the mirror is paused, so its records cannot have come from the source

		f.varve("mirror", "resume", link)
		f.use("resumed")
		f.promoteAndErase()
	})
}

// format4 is a deployment that uses the formats of feature level 4.
type format4 struct {
	*deployment
	source *deployment // of the mirror; it stays at the release
}

// deployFormat4 returns a cluster in which the release has stored each format.
func deployFormat4(t *testing.T, r release) *format4 {
	t.Helper()
	source := deploySource(t, r)
	source.fill(mirrored)
	source.commit(mirrored)

	f := &format4{deployment: deploy(t, r, source.asSource()), source: source}
	f.varve("mirror", "create", link, "--set", fastUploads)
	f.topics[mirrored] = source.topics[mirrored]

	f.create(zonal, "varve.replication.path=bucket", "varve.replication.fallback=none")
	f.topics[zonal].tailOnly = true
	f.create(filtered, fastUploads, "local.retention.bytes=0", "varve.tier.key.filters=true")
	f.create(stock, fastUploads, compact, "varve.table.latest.enable=true", "varve.table.commit.interval.ms=1000")

	// The second round gives filtered a segment without rareKey, and the table deleted rows.
	client := f.newClient()
	defer client.Close()
	f.send(client, filtered, false, f.batch(filtered, rareKey)...)
	f.fill(stock)
	f.awaitUploads()
	f.checkLatestValues()
	f.use("released")
	return f
}

// deploySource returns one broker of a release, with the empty topic that a mirror is to follow.
func deploySource(t *testing.T, r release, more ...testcluster.ClusterOption) *deployment {
	t.Helper()
	d := &deployment{cluster: &cluster{t: t}, program: r.program(t), level: r.level, topics: map[string]*topic{}}
	d.Cluster = testcluster.StartCluster(t, t.TempDir(), 1, append(more, testcluster.Program(d.program))...)
	d.connect()
	d.create(mirrored)
	return d
}

// asSource gives another cluster the client file with which it reaches d, and its registry if it has one.
func (d *deployment) asSource() testcluster.ClusterOption {
	d.t.Helper()
	clientFile := "bootstrap.servers=" + d.Bootstrap()
	if registry := d.Broker(1).Registry; registry != "" {
		clientFile += "\nschema.registry.url=" + registry
	}

	dir := d.t.TempDir()
	d.must(os.WriteFile(filepath.Join(dir, link+".properties"), []byte(clientFile), 0o600))
	return testcluster.Set("varve.mirror.sources.dir", dir)
}

// use adds to each feature, and compares all that it has with the model.
func (f *format4) use(when string) {
	f.t.Helper()
	f.source.fill(mirrored)
	f.fill(filtered)
	f.fill(stock)
	f.fillThroughBucket()
	f.awaitUploads()
	f.checkStored(when)
}

func (f *format4) checkStored(when string) {
	f.t.Helper()
	f.t.Log(when)
	f.checkKeyFilters()
	f.checkLatestValues()
	f.check(when)
}

// fillThroughBucket writes until followers have read records from the bucket. After a start they may ask the leader.
func (f *format4) fillThroughBucket() {
	f.t.Helper()
	bytesRead := func() (sum float64) {
		for _, b := range f.Brokers() {
			sum += b.Metric(f.t, "varve_replication_bucket_bytes_total")
		}
		return sum
	}

	before := bytesRead()
	testcluster.Eventually(f.t, wait, func() error {
		f.fill(zonal)
		if bytesRead() == before {
			return errors.New("no follower reads from the bucket")
		}
		return nil
	})
}

// checkKeyFilters wants a search for rareKey to skip segments, but not the one that has it.
func (f *format4) checkKeyFilters() {
	f.t.Helper()
	var found struct {
		Skipped int `json:"skipped_segments"`
		Places  []struct {
			Object  string
			Records int
		}
	}
	out := f.varve("topic", "erase", filtered, "--key", rareKey, "--dry-run", "--format", "json")
	f.must(json.Unmarshal([]byte(out), &found))

	inSegments := 0
	for _, p := range found.Places {
		if strings.HasSuffix(p.Object, ".log") {
			inSegments += p.Records
		}
	}
	if inSegments != 1 || found.Skipped == 0 {
		f.t.Errorf("want one record in a segment, and others skipped:\n%s", out)
	}
}

// checkLatestValues wants one row for each key whose last committed record is no tombstone.
func (f *format4) checkLatestValues() {
	f.t.Helper()
	latest := map[string]string{}
	for _, r := range f.topics[stock].records {
		switch {
		case r.aborted:
		case r.Value == nil:
			delete(latest, string(r.Key))
		default:
			latest[string(r.Key)] = fmt.Sprintf("%s=%s", r.Key, r.Value)
		}
	}

	f.awaitTable(slices.Collect(maps.Values(latest)), func(row map[string]any) string {
		return fmt.Sprintf("%s=%s", row["kafka_key"], row["value"])
	})
}

// promoteAndErase ends the mirror that the release has begun, and erases a key in the other formats.
func (f *format4) promoteAndErase() {
	f.t.Helper()
	f.source.commit(mirrored)
	f.varve("mirror", "promote", link, mirrored, "--quiet-for", "0s")
	f.fill(mirrored)

	f.erase("early", filtered, stock, zonal)
	f.checkLatestValues()
	f.check("promoted and erased")
}
