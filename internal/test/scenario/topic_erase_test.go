package scenario

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/erase"
	"varve/internal/broker"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

// forgotten is the key that these tests erase. Its records have it in their values, too.
const forgotten = "ada-lovelace"

// startErasurePair starts two brokers with the topic flights.
func startErasurePair(t *testing.T, topicSettings ...string) *tieredCluster {
	t.Helper()
	c := startTiered(t).addBroker()

	// A coordinator that takes a shard over may write a marker again, which shifts later offsets.
	c.awaitCount(2, `SELECT count(DISTINCT owner) FROM coordinator_shard WHERE owner > 0`)
	c.create(topicSettings...)
	return c
}

func (c *tieredCluster) produce(client *kgo.Client, keys ...string) {
	c.t.Helper()
	var records []*kgo.Record
	for _, key := range keys {
		records = append(records, kgo.KeyStringRecord(key, "about "+key))
	}
	c.write(client, records...)
}

// begin begins varve topic with args.
func (c *tieredCluster) begin(args ...string) *testcli.Program {
	return testcli.StartProgram(c.t, slices.Concat([]string{"topic"}, args, []string{"--config", c.config})...)
}

// finish waits for a command, for which the grace of replaced objects is over at once.
func (c *tieredCluster) finish(p *testcli.Program) (said string, err error) {
	c.t.Helper()
	eventually(c.t, func() error {
		c.ageSegments("5 minutes", `state = 2`)
		select {
		case <-p.Done:
			return nil
		default:
			return fmt.Errorf("the command goes on:\n%s", p.Said())
		}
	})
	return p.Said(), p.Err
}

// expect runs varve topic with args. It has to succeed or not, and to say all of texts.
func (c *tieredCluster) expect(succeeds bool, args string, texts ...string) string {
	c.t.Helper()
	said, err := c.finish(c.begin(strings.Fields(args)...))
	lacks := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) })
	if succeeds != (err == nil) || lacks || strings.Contains(said, forgotten) {
		c.t.Fatalf("%s: %v, want %q in\n%s", args, err, texts, said)
	}
	return said
}

// holders lists the files of the brokers and of the bucket that have the key.
func (c *tieredCluster) holders() (paths []string) {
	for _, root := range append([]string{c.bucket}, c.logDirs...) {
		_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
			if data, _ := os.ReadFile(path); bytes.Contains(buckettest.Content(data), []byte(forgotten)) {
				paths = append(paths, path)
			}
			return nil
		})
	}
	return paths
}

// expectRecords reads the committed records of a topic up to the last one of want.
func (c *tieredCluster) expectRecords(topic string, want ...string) {
	c.t.Helper()
	var got []string
	c.readUntil(topic, func(record *kgo.Record) bool {
		got = append(got, fmt.Sprintf("%d:%s", record.Offset, strings.TrimPrefix(string(record.Value), "about ")))
		return len(got) == len(want)
	})
	if !slices.Equal(got, want) {
		c.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
}

// TestEraseWaitsForABrokerThatIsAway: a key is in plain records, in an aborted transaction and in
// an open one, on two brokers of which one is away. The command is interrupted, and repeated by two
// operators. When the broker is back, no file has the key, and the transaction can be committed.
func TestEraseWaitsForABrokerThatIsAway(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startErasurePair(t)
	c.produce(c.client, "a", forgotten, "b")
	writer := c.newClient(kgo.TransactionalID("writer"))
	check(t, writer.BeginTransaction())
	c.produce(writer, forgotten, "aborted")
	c.endAt(writer, kgo.TryAbort, 5)
	check(t, writer.BeginTransaction())
	c.produce(writer, forgotten, "c")
	c.brokers[1].Stop(t)

	c.expect(true, "erase flights --dry-run --key "+forgotten, "1 to 6", "found", "nothing was changed")
	first := c.begin("erase", "flights", "--key", forgotten)
	first.Await(t, "broker 2 is away")
	first.Interrupt()
	if err := first.End(t); err == nil || !strings.Contains(first.Said(), "the brokers go on") {
		t.Fatalf("%v\n%s", err, first.Said())
	}
	c.expect(false, "erase flights --timeout 1ms --key "+forgotten, "under way already", "NOT COMPLETE")

	second := c.begin("erase", "flights", "--key", hex.EncodeToString([]byte(forgotten)), "--key-encoding", "hex")
	second.Await(t, "under way already")
	c.start(1)
	said, err := c.finish(second)
	if err != nil || !strings.Contains(said, "on the brokers [1 2]") || c.holders() != nil {
		t.Fatalf("%v, the key is in %q\n%s", err, c.holders(), said)
	}
	if n := c.count(`SELECT count(*) + sum(length(sums)) FROM erasure`); n != 1 {
		t.Errorf("Postgres has a dry run, a second request or hashes: %d", n)
	}

	c.endAt(writer, kgo.TryCommit, 8)
	c.expectRecords("flights", "0:a", "2:b", "7:c")
	c.produce(c.client, forgotten)
	c.expectRecords("flights", "0:a", "2:b", "7:c", "9:"+forgotten)
}

// TestEraseInTheBucketAndAFork: the key is only in the bucket, in a segment that a fork shares,
// and in the caches. The first erasure names the fork, and the second leaves nothing. A restore
// from a backup of before has all other records.
func TestEraseInTheBucketAndAFork(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startKillable(t)
	c.create("local.retention.ms=1")
	c.produce(c.client, "a", forgotten, "b")
	c.expect(true, "fork flights check --offset 0:3")
	awaitOffset(t, c.client, earliestLocal, 3)
	c.expectRecords("flights", "0:a", "1:"+forgotten, "2:b")
	c.expectRecords("check", "0:a", "1:"+forgotten, "2:b")
	cached := filepath.Join(c.logDirs[0], broker.CacheDir, "0a6e0f1c-7f0b-4f5e-9d55-3f1f5c1b2a77-0.chunk")
	check(t, os.WriteFile(cached, []byte(forgotten), 0o600))
	awaitBackup(t, c.brokers[0])
	before := time.Now().UTC().Format(time.RFC3339Nano)

	said := c.expect(false, "erase flights --key "+forgotten, "stay for topic check", "kept", "NOT COMPLETE")
	c.expectRecords("flights", "0:a", "2:b")
	c.expect(true, "erase check --key nobody --key "+forgotten, "deleted", "no record, --key number [1]")
	c.expectRecords("check", "0:a", "2:b")
	if left := c.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}

	id := regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
	var got erase.Receipt
	err := json.Unmarshal([]byte(c.expect(true, "erase flights --format json --receipt "+id)), &got)
	for i, place := range slices.Backward(got.Places) { // one may have been shipped before the upload
		if strings.HasPrefix(place.Object, "tail/") {
			got.Places = slices.Delete(got.Places, i, i+1)
		}
	}
	if err != nil || !got.Complete || len(got.Places) != 1 || got.Places[0].Records != 1 ||
		got.Places[0].FirstOffset != 1 || got.Partitions[0].Below != 3 {
		t.Errorf("receipt %+v, %v", got, err)
	}
	c.says("tier explain flights", id)
	c.says("tier verify flights")

	c.restore(testpg.URL(t), "--until", before)
	c.expectRecords("flights", "0:a", "2:b")
	c.expectRecords("check", "0:a", "2:b")
}

// TestEraseRefuses: what cannot work is refused with its remedy, and nothing is asked for.
func TestEraseRefuses(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create()
	keys := filepath.Join(t.TempDir(), "keys")
	check(t, os.WriteFile(keys, []byte("\uFEFF6162\r\n\n"+forgotten+"\n"), 0o600))
	c.expect(false, "erase flights", "no key is given")
	c.expect(false, "erase flights --key=", "is empty")
	c.expect(false, "erase flights --key-encoding hex --keys-file "+keys, "line 3 of --keys-file is not hex")
	c.expect(false, "erase trains --key a", "there is no topic trains")
	c.expect(false, "erase flights --receipt 7", "is no erasure")
	c.expect(false, "erase flights --key a --deleted 7", "is no deleted topic flights")

	// A released broker registers without endpoints, while Postgres lets it.
	c.sql.Exec(t, `ALTER TABLE broker
		DROP CONSTRAINT this_version_of_varve_is_too_old_for_the_clusters_feature_level`)
	c.sql.Exec(t, `INSERT INTO broker
			(broker_id, epoch, incarnation, host, port, rack, dirs, fenced, in_shutdown)
		VALUES (7, 1, gen_random_uuid(), '', 0, '', '{}', true, false)`)
	c.expect(false, "erase flights --key a", "broker 7 runs a version without feature level 2")
	if n := c.count(`SELECT count(*) FROM erasure`); n != 0 {
		t.Errorf("%d erasures", n)
	}
}

// TestEraseNamesUnmatchedKeys: a file from Windows erases what it says, and lines that match
// nothing are named. What brokers of an earlier release have found is unknown.
func TestEraseNamesUnmatchedKeys(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create()
	c.produce(c.client, "a", forgotten, "müller", "\xfc\r", `"b"`)
	erase := func(keys string) string { return "erase flights --keys-file " + writeText(t, "keys", keys) }

	c.expect(false, erase("\"b\"\n\"a\"\na \n")+" --dry-run", "line [2 3]", "keys:2: the key has quotes or spaces")
	c.expect(false, erase("\xfc\r\n")+" --dry-run", "keys:1: the key was read as Windows-1252, and matched no")
	c.expect(true, erase("\xfc\r\n")+" --dry-run --key-encoding raw", "every key matched")
	c.expect(true, erase("\xff\xfea\x00\r\x00\n\x00")+" --dry-run", "1 key in", "every key matched")
	c.expect(false, erase("x\ra\n"), "a CR inside a line")

	first, second := writeText(t, "first", "a\nnobody\n"), writeText(t, "second", forgotten+"\n")
	c.expect(true, "erase flights --dry-run --keys-file "+first+" --keys-file "+second,
		"1 of 3 keys matched no record, "+first+" line [2]")

	said := c.expect(true, erase("key\r\n"+forgotten+"\r\n\r\nm\xfcller\r\nkey\r\n")+" --key nobody",
		"2 of 4 keys matched no record, --key number [1], --keys-file line [1 5]")
	c.expectRecords("flights", "0:a", "3:\xfc\r", `4:"b"`)

	receipt := "erase flights --receipt " + regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
	c.expect(true, receipt+" --format json", `"unmatched_keys": 2`)
	c.sql.Exec(t, `UPDATE erasure_finding SET keys_noted = DEFAULT`)
	c.expect(true, receipt, "unknown whether every key matched")
}
