package cli

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/broker"
	"varve/internal/cli/dev"
	"varve/internal/cli/topic"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// forgotten is the key that these tests erase. Its records have it in their values, too.
const forgotten = "ada-lovelace"

// soonAgain has a client ask for a new leader without a pause of seconds.
var soonAgain = kgo.MetadataMinAge(50 * time.Millisecond)

// An erasureRig is a cluster with a topic flights of one partition, on all of its brokers.
type erasureRig struct {
	t           *testing.T
	url, bucket string
	addr        string // of the first broker
	brokers     []*program
	logDirs     []string
	client      *kgo.Client
}

func startErasureRig(t *testing.T, brokers int, settings map[string]*string) *erasureRig {
	t.Helper()
	r := &erasureRig{t: t, url: testpg.URL(t), bucket: t.TempDir()}
	for id := range brokers {
		// A broker that is started again has the address that clients know.
		r.logDirs = append(r.logDirs, filepath.Join(t.TempDir(), "log"))
		own := r.settings(id+1, r.url)
		own["log.dirs"] = r.logDirs[id]
		own["listeners"] = "PLAINTEXT://" + testcluster.FreeAddress(t)
		own["varve.http.listen"] = "127.0.0.1:0"
		if err := dev.WriteProperties(r.config(id), own); err != nil {
			t.Fatal(err)
		}

		p, addr := startConfigured(t, r.config(id))
		r.brokers = append(r.brokers, p)
		if id == 0 {
			r.addr = addr
		}
	}

	// A coordinator that takes a shard over may write a marker again, which shifts later offsets.
	eventually(t, func() error {
		owners := testpg.Count(t, r.url, `SELECT count(DISTINCT owner) FROM coordinator_shard WHERE owner > 0`)
		if owners != brokers {
			return fmt.Errorf("%d brokers have shards", owners)
		}
		return nil
	})

	r.client = r.producer()
	eventually(t, func() error { // the last broker may not be known yet
		_, err := kadm.NewClient(r.client).CreateTopic(t.Context(), 1, int16(brokers), settings, "flights")
		return err
	})
	return r
}

func (r *erasureRig) settings(id int, url string) map[string]string {
	return map[string]string{"node.id": fmt.Sprint(id), "varve.metadata.url": url,
		"varve.bucket.url": "file://" + r.bucket, "remote.log.manager.task.interval.ms": "50",
		"varve.metadata.standby.lag.ms": "0", "varve.backup.interval.ms": "100"}
}

func (r *erasureRig) config(broker int) string {
	return filepath.Join(filepath.Dir(r.logDirs[broker]), "varve.properties")
}

func (r *erasureRig) producer(options ...kgo.Opt) *kgo.Client {
	return newClient(r.t, r.addr, append(options, kgo.DefaultProduceTopic("flights"), soonAgain,
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (r *erasureRig) produce(client *kgo.Client, keys ...string) {
	r.t.Helper()
	var records []*kgo.Record
	for _, key := range keys {
		records = append(records, kgo.KeyStringRecord(key, "about "+key))
	}
	if err := client.ProduceSync(r.t.Context(), records...).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
}

// start begins varve topic with args.
func (r *erasureRig) start(args ...string) *program {
	return startProgram(r.t, slices.Concat([]string{"topic"}, args, []string{"--config", r.config(0)})...)
}

// finish waits for a command, for which the grace of replaced objects is over at once.
func (r *erasureRig) finish(p *program) (said string, err error) {
	r.t.Helper()
	ended := make(chan error, 1)
	go func() { ended <- p.end(r.t) }()
	eventually(r.t, func() error {
		ageSegments(r.t, r.url, "5 minutes", `state = 2 AND changed_at > now() - interval '1 minute'`)
		select {
		case err = <-ended:
			return nil
		default:
			return fmt.Errorf("the command goes on:\n%s", p.said())
		}
	})
	return p.said(), err
}

// expect runs varve topic with args. It has to succeed or not, and to say all of texts.
func (r *erasureRig) expect(succeeds bool, args string, texts ...string) string {
	r.t.Helper()
	said, err := r.finish(r.start(strings.Fields(args)...))
	lacks := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(said, text) })
	if succeeds != (err == nil) || lacks || strings.Contains(said, forgotten) {
		r.t.Fatalf("%s: %v, want %q in\n%s", args, err, texts, said)
	}
	return said
}

// holders lists the files of the brokers and of the bucket that have the key.
func (r *erasureRig) holders() (paths []string) {
	for _, root := range append([]string{r.bucket}, r.logDirs...) {
		_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(forgotten)) {
				paths = append(paths, path)
			}
			return nil
		})
	}
	return paths
}

// expectRecords reads the committed records of a topic up to the last one of want.
func (r *erasureRig) expectRecords(topic string, want ...string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), processTime)
	defer cancel()
	reader := newClient(r.t, r.addr, kgo.ConsumeTopics(topic), soonAgain,
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()

	var got []string
	for !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			got = append(got, fmt.Sprintf("%d:%s", record.Offset, strings.TrimPrefix(string(record.Value), "about ")))
		})
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("topic %s has %q, want %q", topic, got, want)
	}
}

// TestEraseWaitsForABrokerThatIsAway: a key is in plain records, in an aborted transaction and in
// an open one, on two brokers of which one is away. The command is interrupted, and repeated by two
// operators. When the broker is back, no file has the key, and the transaction can be committed.
func TestEraseWaitsForABrokerThatIsAway(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 2, nil)
	r.produce(r.client, "a", forgotten, "b")
	writer := r.producer(kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	end := func(commit kgo.TransactionEndTry) {
		if err := writer.EndTransaction(t.Context(), commit); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"aborted", "c"} {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		r.produce(writer, forgotten, key)
		if key == "aborted" {
			end(kgo.TryAbort)
		}
	}
	if err := r.brokers[1].cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = r.brokers[1].end(t)

	r.expect(true, "erase flights --dry-run --key "+forgotten, "1 to 6", "found", "nothing was changed")
	first := r.start("erase", "flights", "--key", forgotten)
	first.await(t, "broker 2 is away")
	if err := first.cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := first.end(t); err == nil || !strings.Contains(first.said(), "the brokers go on") {
		t.Fatalf("%v\n%s", err, first.said())
	}
	r.expect(false, "erase flights --timeout 1ms --key "+forgotten, "under way already", "NOT COMPLETE")

	second := r.start("erase", "flights", "--key", hex.EncodeToString([]byte(forgotten)), "--key-encoding", "hex")
	second.await(t, "under way already")
	startConfigured(t, r.config(1))
	said, err := r.finish(second)
	if err != nil || !strings.Contains(said, "on the brokers [1 2]") || r.holders() != nil {
		t.Fatalf("%v, the key is in %q\n%s", err, r.holders(), said)
	}
	if n := testpg.Count(t, r.url, `SELECT count(*) + sum(length(sums)) FROM erasure`); n != 1 {
		t.Errorf("Postgres has a dry run, a second request or hashes: %d", n)
	}

	end(kgo.TryCommit)
	r.expectRecords("flights", "0:a", "2:b", "7:c")
	r.produce(r.client, forgotten)
	r.expectRecords("flights", "0:a", "2:b", "7:c", "9:"+forgotten)
}

// TestEraseInTheBucketAndAFork: the key is only in the bucket, in a segment that a fork shares,
// and in the caches. The first erasure names the fork, and the second leaves nothing. A restore
// from a backup of before has all other records.
func TestEraseInTheBucketAndAFork(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 1, map[string]*string{"local.retention.ms": new("1")})
	r.produce(r.client, "a", forgotten, "b")
	r.expect(true, "fork flights check --offset 0:3")
	const earliestLocal = -4 // KIP-405
	awaitOffset(t, r.client, earliestLocal, 3)
	r.expectRecords("flights", "0:a", "1:"+forgotten, "2:b")
	r.expectRecords("check", "0:a", "1:"+forgotten, "2:b")
	cached := filepath.Join(r.logDirs[0], broker.CacheDir, "0a6e0f1c-7f0b-4f5e-9d55-3f1f5c1b2a77-0.chunk")
	if err := os.WriteFile(cached, []byte(forgotten), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitBackup(t, r.brokers[0])
	before := time.Now().UTC().Format(time.RFC3339Nano)

	said := r.expect(false, "erase flights --key "+forgotten, "stay for topic check", "kept", "NOT COMPLETE")
	r.expectRecords("flights", "0:a", "2:b")
	r.expect(true, "erase check --key "+forgotten, "deleted")
	r.expectRecords("check", "0:a", "2:b")
	if left := r.holders(); left != nil {
		t.Errorf("the key is in %q", left)
	}

	id := regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
	var got topic.Receipt
	err := json.Unmarshal([]byte(r.expect(true, "erase flights --format json --receipt "+id)), &got)
	if err != nil || !got.Complete || len(got.Places) != 1 || got.Places[0].Records != 1 ||
		got.Places[0].FirstOffset != 1 || got.Partitions[0].Below != 3 {
		t.Errorf("receipt %+v, %v", got, err)
	}
	for command, text := range map[string]string{"explain": id, "verify": ""} {
		p := startProgram(t, "tier", command, "flights", "--config", r.config(0))
		if err := p.end(t); err != nil || !strings.Contains(p.said(), text) {
			t.Errorf("%v\n%s", err, p.said())
		}
	}

	if err := r.brokers[0].cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = r.brokers[0].end(t)
	fresh := testpg.EmptyURL(t)
	restore := startProgram(t, "restore", "--wait=0",
		"--bucket", "file://"+r.bucket, "--url", fresh, "--disks-lost",
		"--until", before)
	if err := restore.end(t); err != nil {
		t.Fatalf("%v\n%s", err, restore.said())
	}
	_, r.addr, _ = startBroker(t, r.settings(1, fresh))
	r.expectRecords("flights", "0:a", "2:b")
	r.expectRecords("check", "0:a", "2:b")
}

// TestEraseRefuses: what cannot work is refused with its remedy, and nothing is asked for.
func TestEraseRefuses(t *testing.T) {
	useProcesses(t)
	r := startErasureRig(t, 1, nil)
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte("\uFEFF6162\r\n\n"+forgotten+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.expect(false, "erase flights", "no key is given")
	r.expect(false, "erase flights --key=", "is empty")
	r.expect(false, "erase flights --key-encoding hex --keys-file "+keys, "line 3 of --keys-file is not hex")
	r.expect(false, "erase trains --key a", "there is no topic trains")
	r.expect(false, "erase flights --receipt 7", "is no erasure")
	r.expect(false, "erase flights --key a --deleted 7", "is no deleted topic flights")

	// A released broker registers without endpoints, while Postgres lets it.
	testpg.Exec(t, r.url, `ALTER TABLE broker
		DROP CONSTRAINT this_version_of_varve_is_too_old_for_the_clusters_feature_level`)
	testpg.Exec(t, r.url, `INSERT INTO broker
			(broker_id, epoch, incarnation, host, port, rack, dirs, fenced, in_shutdown)
		VALUES (7, 1, gen_random_uuid(), '', 0, '', '{}', true, false)`)
	r.expect(false, "erase flights --key a", "broker 7 runs a version without feature level 2")
	if n := testpg.Count(t, r.url, `SELECT count(*) FROM erasure`); n != 0 {
		t.Errorf("%d erasures", n)
	}
}
