package scenario

// The fixture of the tests of history: restores, forks, erasures and repairs.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// Settings of brokers. Jobs that run often cost CPU, so a test asks for those that it needs.
const (
	fastBackups   = "varve.backup.interval.ms=150"
	fastRetention = "log.retention.check.interval.ms=50"
	fastCleaner   = "log.cleaner.backoff.ms=50"
	fastTails     = "varve.tail.interval.ms=20"
	keepRecords   = "log.retention.ms=-1"
	noTakeover    = "varve.takeover.after.ms=3600000" // partitions wait for their stopped broker
)

// withCopies, among the settings of brokers, begins a cluster at the last level that compacts logs on the disks, and
// copies them into the bucket.
const withCopies = "feature level 4"

// atBothLevels runs a test of a compacted topic with and without withCopies. level is for the settings of its brokers.
func atBothLevels(t *testing.T, test func(t *testing.T, level ...string)) {
	for name, level := range map[string][]string{"in the bucket": nil, "with copies": {withCopies}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, level...)
		})
	}
}

// without returns the setting that switches a default feature off.
func without(name, reason string) string { return name + "=" + testcli.Off(reason) }

// withLines is withSettings for settings that are name=value.
func withLines(lines []string) testcluster.ClusterOption {
	settings := map[string]string{}
	var options []testcluster.ClusterOption
	for _, line := range lines {
		if line == withCopies {
			options = append(options, testcluster.FeatureLevel(feature.Takeover))
			continue
		}
		name, value, _ := strings.Cut(line, "=")
		settings[name] = value
	}
	return testcluster.Options(append(options, testcli.WithSettings(settings))...)
}

// Settings of topics.
const (
	smallSegments = "segment.bytes=1048576"
	noUploads     = "remote.log.copy.disable=true"
	fastUploads   = "varve.upload.max.age.ms=100"
)

// Special timestamps of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4 // KIP-405
	latestTiered  = -5 // KIP-1005
)

// large returns a value that shares none of smallSegments with another one.
func large(i int) string { return fmt.Sprintf("%-700000d", i) }

// third returns a value of which three fill one of smallSegments.
func third(i int) string { return fmt.Sprintf("%-300000d", i) }

// A tieredCluster is brokers with a bucket. Methods without a topic mean the topic flights.
type tieredCluster struct {
	t        *testing.T
	url      string // of Postgres
	sql      *testpg.Session
	bucket   string   // directory
	settings []string // of all brokers, as name=value
	killable bool     // the brokers are subprocesses
	blocked  bool     // see blockTails

	options []testcluster.ClusterOption // further ones, for the first addBroker

	built   *testcluster.Cluster // nil before the first broker
	brokers []*testcli.Program
	logDirs []string

	addr, config string // of the first broker
	client       *kgo.Client
	admin        *kadm.Client
}

// newTiered returns a cluster that has no broker yet.
func newTiered(t *testing.T, database string, settings ...string) *tieredCluster {
	return &tieredCluster{t: t, url: database, sql: testpg.Connect(t, database), bucket: t.TempDir(),
		settings: settings}
}

// startTiered starts a cluster of one broker.
func startTiered(t *testing.T, settings ...string) *tieredCluster {
	t.Helper()
	return newTiered(t, testpg.URL(t), settings...).addBroker()
}

// startKillable is startTiered with backups, and with brokers that restore ends by kill -9.
func startKillable(t *testing.T, settings ...string) *tieredCluster {
	t.Helper()
	testenv.CI(t)
	c := newTiered(t, testpg.URL(t), append(settings, fastBackups)...)
	c.killable = true
	return c.addBroker()
}

// addBroker starts one more broker on an empty disk, and returns c. Its address stays reserved
// while it is down: clients find it again, and a restore meets no broker of another test there.
func (c *tieredCluster) addBroker(own ...string) *tieredCluster {
	c.t.Helper()
	i := len(c.brokers)
	if i == 0 {
		options := []testcluster.ClusterOption{testcluster.Brokers(0), testcluster.Database(c.url),
			testcluster.BucketDir(c.bucket), withLines(c.settings)}
		if c.killable {
			options = append(options, testcli.AsProcesses(c.t))
		}
		c.built = testcli.BuildCluster(c.t, append(options, c.options...)...)
	}
	c.brokers = append(c.brokers, testcli.RunBroker(c.t, c.built.Add(c.t, withLines(own))))
	c.logDirs = append(c.logDirs, c.built.LogDir(i+1))

	if i == 0 {
		c.addr, c.config = c.built.Address(1), c.built.ConfigFile(1)
		c.client = c.newClient()
		c.admin = kadm.NewClient(c.client)
	}
	return c
}

// start starts the first broker (0), or a later one, on its disk.
func (c *tieredCluster) start(broker int) {
	c.t.Helper()
	c.brokers[broker] = testcli.RunBroker(c.t, c.built.Broker(broker+1))
}

// reconfigure changes settings, which are name=value, for the next start of the present brokers.
func (c *tieredCluster) reconfigure(settings ...string) {
	c.t.Helper()
	c.built.Reconfigure(c.t, withLines(settings))
}

// blockTails keeps the records that are written from now on out of tail objects, until lose.
func (c *tieredCluster) blockTails() {
	c.t.Helper()
	c.built.BlockTails(c.t)
	c.blocked = true
}

// lose ends all brokers, and returns when they are gone. Those that cannot be killed stop, and the backups of their
// stop are removed.
func (c *tieredCluster) lose() {
	c.t.Helper()
	if !c.killable {
		defer c.removeBackupsBut(c.backups())
	}
	for _, p := range c.brokers {
		if c.killable && p.Broker != nil && p.Broker.Up() {
			p.Broker.Pause(c.t) // or the last ones might fence the first
		}
	}
	for _, p := range c.brokers {
		switch {
		case c.killable:
			p.Kill(c.t)
		case c.blocked:
			p.Broker.StopInOutage(c.t)
		default:
			p.Stop(c.t)
		}
	}
	c.built.UnblockTails(c.t)
	c.blocked = false
}

// backups returns the paths of the indexes of all backups.
func (c *tieredCluster) backups() []string {
	paths, err := filepath.Glob(filepath.Join(c.bucket, "backup", "*"))
	check(c.t, err)
	return paths
}

func (c *tieredCluster) removeBackupsBut(kept []string) {
	for _, path := range c.backups() {
		if !slices.Contains(kept, path) {
			check(c.t, os.Remove(path))
		}
	}
}

// tryRestore runs varve restore into a database. It does not wait for signs of life.
func (c *tieredCluster) tryRestore(database string, flags ...string) (said string, err error) {
	return allOutput(c.t, slices.Concat(words("restore --wait=0 --url", database, "--bucket", "file://"+c.bucket),
		flags)...)
}

// restore loses Postgres and all disks, restores into database, and starts one new broker. It
// returns what the command has said.
func (c *tieredCluster) restore(database string, flags ...string) string {
	c.t.Helper()
	c.lose()
	said, err := c.tryRestore(database, append(flags, "--disks-lost")...)
	if err != nil {
		c.t.Fatalf("%v\n%s", err, said)
	}
	c.startAnew(database)
	return said
}

// startAnew starts one broker with an empty disk and another database, in place of lost ones.
func (c *tieredCluster) startAnew(database string) {
	c.t.Helper()
	c.url, c.sql = database, testpg.Connect(c.t, database)
	c.brokers, c.logDirs = nil, nil
	c.addBroker()
}

// allOutput is runVarve, but returns both outputs and the error's text, as a terminal shows them.
func allOutput(t *testing.T, args ...string) (said string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	var out testcli.Transcript
	if err = testcli.Execute(ctx, t, nil, &out, &out, args...); err != nil {
		fmt.Fprintln(&out, "varve:", err)
	}
	return out.Said(), err
}

// try runs a command line with the first broker's configuration. It returns an error unless the
// command succeeds or fails as expected, and says something that matches each of patterns.
func (c *tieredCluster) try(succeeds bool, line string, patterns ...string) (said string, _ error) {
	said, err := allOutput(c.t, words(line, "--config", c.config)...)
	lacks := func(pattern string) bool { return !regexp.MustCompile(pattern).MatchString(said) }
	if succeeds != (err == nil) || slices.ContainsFunc(patterns, lacks) {
		return said, fmt.Errorf("varve %s: %v, want %q in\n%s", line, err, patterns, said)
	}
	return said, nil
}

// says is try for a command that has to succeed.
func (c *tieredCluster) says(line string, patterns ...string) string {
	c.t.Helper()
	said, err := c.try(true, line, patterns...)
	check(c.t, err)
	return said
}

// refuses is try for a command that has to fail.
func (c *tieredCluster) refuses(line string, patterns ...string) string {
	c.t.Helper()
	said, err := c.try(false, line, patterns...)
	check(c.t, err)
	return said
}

// awaitSays repeats a command until says would pass.
func (c *tieredCluster) awaitSays(line string, patterns ...string) {
	c.t.Helper()
	eventually(c.t, func() error {
		_, err := c.try(true, line, patterns...)
		return err
	})
}

// newClient returns a client that does not compress, and is quick to retry. No timeout ends its
// transactions.
func (c *tieredCluster) newClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	const pause = 20 * time.Millisecond
	return newClient(c.t, c.addr, append([]kgo.Opt{kgo.DefaultProduceTopic("flights"), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(pause), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }), kgo.TransactionTimeout(10 * time.Minute)},
		options...)...)
}

// create makes the topic, with one partition on all brokers. The first one leads.
func (c *tieredCluster) create(settings ...string) {
	c.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: "flights", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{
			Replicas: []int32{1, 2, 3}[:len(c.brokers)]}}}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	eventually(c.t, func() error { // the last broker, or a deletion, may not be known yet
		resp, err := req.RequestWith(c.t.Context(), c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
}

// set changes settings of a topic, which are name=value.
func (c *tieredCluster) set(topic string, settings ...string) {
	c.t.Helper()
	var edits []kadm.AlterConfig
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		edits = append(edits, kadm.AlterConfig{Name: name, Value: &value})
	}
	altered, err := c.admin.AlterTopicConfigs(c.t.Context(), edits, topic)
	check(c.t, err)
	check(c.t, altered[0].Err)
}

// wantSettings fails the test unless a topic has these settings, which are name=value.
func (c *tieredCluster) wantSettings(topic string, settings ...string) {
	c.t.Helper()
	described, err := c.admin.DescribeTopicConfigs(c.t.Context(), topic)
	check(c.t, err)
	for _, want := range settings {
		is := func(s kadm.Config) bool { return s.Key+"="+s.MaybeValue() == want }
		if !slices.ContainsFunc(described[0].Configs, is) {
			c.t.Errorf("topic %s does not have %s", topic, want)
		}
	}
}

func (c *tieredCluster) deleteTopic(topic string) {
	c.t.Helper()
	_, err := c.admin.DeleteTopic(c.t.Context(), topic)
	check(c.t, err)
}

// deleteRecords removes the records below offset, or all with latest.
func (c *tieredCluster) deleteRecords(offset int64) {
	c.t.Helper()
	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, offset, -1)
	deleted, err := c.admin.DeleteRecords(c.t.Context(), upTo)
	check(c.t, errors.Join(err, deleted.Error()))
}

// commit sets the offset of group billing.
func (c *tieredCluster) commit(offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("flights", 0, offset, -1)
	check(c.t, c.admin.CommitAllOffsets(c.t.Context(), "billing", offsets))
}

// write has a client write records, and waits for the response.
func (c *tieredCluster) write(client *kgo.Client, records ...*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), processTime)
	defer cancel()
	check(c.t, client.ProduceSync(ctx, records...).FirstErr())
}

// fill writes a batch with the value of each offset in [from, to).
func (c *tieredCluster) fill(value func(int) string, from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		c.write(c.client, kgo.KeyStringRecord("key", value(i)))
	}
}

// beginWith begins a transaction with one record.
func beginWith(t *testing.T, producer *kgo.Client, value string) {
	t.Helper()
	check(t, producer.BeginTransaction())
	mustProduce(t, producer, value)
}

func mustEnd(t *testing.T, producer *kgo.Client, how kgo.TransactionEndTry) {
	t.Helper()
	check(t, producer.EndTransaction(t.Context(), how))
}

// endAt is mustEnd, and waits until the marker has taken offset. It may come after the response.
func (c *tieredCluster) endAt(producer *kgo.Client, how kgo.TransactionEndTry, offset int64) {
	c.t.Helper()
	mustEnd(c.t, producer, how)
	awaitOffset(c.t, c.client, latest, offset+1)
}

// readUntil returns the committed records of a topic, up to the first one that isLast.
func (c *tieredCluster) readUntil(topic string, isLast func(*kgo.Record) bool, options ...kgo.Opt) []*kgo.Record {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), processTime)
	defer cancel()
	reader := c.newClient(append(options, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	defer reader.Close()

	var all []*kgo.Record
	for {
		fetches := reader.PollFetches(ctx)
		for _, r := range fetches.Records() {
			if all = append(all, r); isLast(r) {
				return all
			}
		}
		if err := fetches.Err(); err != nil && !kerr.IsRetriable(err) {
			c.t.Fatalf("topic %s, after %q: %v\n%s", topic, listRecords(all), err, c.brokers[0].Said())
		}
	}
}

// readAll writes a record with the key "end" to a topic, and returns the committed ones before it
// that have other keys, and its offset.
func (c *tieredCluster) readAll(topic string) (records []*kgo.Record, end int64) {
	c.t.Helper()
	last := &kgo.Record{Topic: topic, Key: []byte("end"), Value: []byte("end")}
	c.write(c.client, last)
	records = c.readUntil(topic, func(r *kgo.Record) bool { return r.Offset >= last.Offset })
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return string(r.Key) == "end" }), last.Offset
}

// listRecords returns offset:key=value for each record, without the padding of large values.
func listRecords(records []*kgo.Record) string {
	var all []string
	for _, r := range records {
		all = append(all, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, strings.TrimSpace(string(r.Value))))
	}
	return strings.Join(all, " ")
}

// wantAll fails the test unless readAll finds what listRecords shows as want.
func (c *tieredCluster) wantAll(topic, want string) (end int64) {
	c.t.Helper()
	records, end := c.readAll(topic)
	if got := listRecords(records); got != want {
		c.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
	return end
}

// wantOffsets fails the test unless a topic begins with the records that fill has written at offsets.
func (c *tieredCluster) wantOffsets(topic string, value func(int) string, offsets []int, options ...kgo.Opt) {
	c.t.Helper()
	got := c.readUntil(topic, func(r *kgo.Record) bool { return int(r.Offset) >= slices.Max(offsets) }, options...)
	is := func(r *kgo.Record, offset int) bool {
		return int(r.Offset) == offset && string(r.Value) == value(offset)
	}
	if !slices.EqualFunc(got, offsets, is) {
		c.t.Fatalf("topic %s has %q, want offsets %v", topic, listRecords(got), offsets)
	}
}

// offsetsIn returns the numbers in [from, to).
func offsetsIn(from, to int) (all []int) {
	for i := from; i < to; i++ {
		all = append(all, i)
	}
	return all
}

// count returns the number that a query selects.
func (c *tieredCluster) count(query string) int {
	c.t.Helper()
	return testpg.Value[int](c.t, c.sql, query)
}

// awaitCount waits until a query counts want.
func (c *tieredCluster) awaitCount(want int, query string) {
	c.t.Helper()
	eventually(c.t, func() error { return c.checkCount(want, query) })
}

func (c *tieredCluster) checkCount(want int, query string) error {
	if got := c.count(query); got != want {
		return fmt.Errorf("%s: %d, want %d\n%s", query, got, want, c.brokers[0].Said())
	}
	return nil
}

// awaitSwept is awaitCount, while the grace of doomed segments is over at once.
func (c *tieredCluster) awaitSwept(want int, query string) {
	c.t.Helper()
	eventually(c.t, func() error {
		c.ageSegments("1 hour", `state = 2`)
		return c.checkCount(want, query)
	})
}

// ageSegments makes the segments that meet a condition older by an interval, once. It passes over
// rows that a broker has locked, because waiting for them may be a deadlock. So callers repeat it.
func (c *tieredCluster) ageSegments(interval, condition string) {
	c.t.Helper()
	c.sql.Exec(c.t, `UPDATE remote_segment SET changed_at = changed_at - $1::interval WHERE segment_id IN
		(SELECT segment_id FROM remote_segment WHERE changed_at > now() - $1::interval AND `+condition+`
		FOR UPDATE SKIP LOCKED)`, interval)
}

// objects returns, in order, the paths of the objects in the bucket whose names end with suffix.
func (c *tieredCluster) objects(suffix string) (paths []string) {
	c.t.Helper()
	check(c.t, filepath.WalkDir(c.bucket, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // a broker has just removed it
			return nil
		}
		if err == nil && !entry.IsDir() && strings.HasSuffix(path, suffix) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// awaitMetric waits until a metric of the first broker has a value that is good.
func (c *tieredCluster) awaitMetric(name string, good func(float64) bool) (value float64) {
	c.t.Helper()
	eventually(c.t, func() (err error) {
		if value, err = testcli.MetricOf(c.brokers[0], regexp.QuoteMeta(name)); err == nil && !good(value) {
			err = fmt.Errorf("%s is %v", name, value)
		}
		return err
	})
	return value
}

func isZero(value float64) bool     { return value == 0 }
func isPositive(value float64) bool { return value > 0 }

// awaitPasses waits for n more passes of retention.
func (c *tieredCluster) awaitPasses(n float64) {
	c.t.Helper()
	const passes = "varve_tier_retention_seconds_count"
	first := c.awaitMetric(passes, isPositive)
	c.awaitMetric(passes, func(now float64) bool { return now >= first+n })
}

// awaitTiered waits until the bucket has the first records of topic flights up to offset end.
func awaitTiered(t *testing.T, client *kgo.Client, end int64) {
	t.Helper()
	awaitOffset(t, client, latestTiered, end-1)
}

// awaitOffset waits until ListOffsets returns at least offset for a special timestamp of topic
// flights, and returns what it does.
func awaitOffset(t *testing.T, client *kgo.Client, timestamp, offset int64) (at int64) {
	t.Helper()
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "flights",
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}

	eventually(t, func() error {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			return err
		}
		if at = resp.Topics[0].Partitions[0].Offset; at < offset {
			return fmt.Errorf("offset %d for %d, want %d", at, timestamp, offset)
		}
		return nil
	})
	return at
}

// awaitStart waits until the log's start has reached offset, and fails the test if it is beyond.
func (c *tieredCluster) awaitStart(offset int64) {
	c.t.Helper()
	if at := awaitOffset(c.t, c.client, earliest, offset); at != offset {
		c.t.Fatalf("the log begins at %d, want %d", at, offset)
	}
}

// awaitBackup waits until the bucket has the metadata as it is now.
func awaitBackup(t *testing.T, p *testcli.Program) {
	t.Helper()
	awaitBackupAfter(t, p, time.Now())
}

// lastBackup is the metric with the time of the last backup; 0: the broker writes none.
const lastBackup = "varve_backup_timestamp_seconds"

// awaitBackupAfter waits for a backup that is later than moment by the clock of Postgres.
func awaitBackupAfter(t *testing.T, p *testcli.Program, moment time.Time) {
	t.Helper()
	began := float64(moment.UnixMilli()) / 1000
	eventually(t, func() error {
		// A backup of the same millisecond may have read the database before the caller's change.
		at, err := testcli.MetricOf(p, lastBackup)
		if err == nil && at <= began {
			err = fmt.Errorf("the last backup was taken at %f", at)
		}
		return err
	})
}

// backedUpMoment returns a moment whose backup has the metadata as it is now, and no later change.
func backedUpMoment(t *testing.T, p *testcli.Program) time.Time {
	t.Helper()
	awaitBackup(t, p)
	moment := time.Now()

	// A backup has the time at which it begins, and reads a little later. One may have just begun.
	awaitBackup(t, p)
	return moment
}
