package offline_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
)

// files returns the size and the time of all that is below dir.
func files(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	testcli.Check(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			all[path] = fmt.Sprint(info.Size(), info.ModTime())
		}
		return err
	}))
	return all
}

func TestCommandsPrintWhatBrokersServe(t *testing.T) {
	t.Parallel()
	c := start(t, testcluster.Registry())
	c.write(0, "a", "b")
	c.upload()
	c.backUp()
	c.write(0, "c")
	c.upload()
	c.write(0, "d")
	c.write(1, "e")

	c.ask("registry schema create orders-value --schema", testcli.WriteText(t, "n.avsc", `"long"`))
	const withSchema = "\x00\x00\x00\x00\x01\x0e"
	testcli.Check(t, c.client.ProduceSync(t.Context(),
		&kgo.Record{Topic: "orders", Partition: 1, Value: []byte(withSchema)}).FirstErr())
	c.ends[1]++
	c.ship(0, 3)
	c.ship(1, 0)

	want := map[string]string{}
	for _, line := range []string{"topic list", "topic consume orders -p 0 -o :end",
		"topic consume orders -p 1 -o :end", "topic consume orders -p 0 -o 1:3",
		"topic consume orders -p 0 -o @-1h:end", "topic consume orders -k c -o :end",
		"topic consume orders -k d --last", "topic consume -r ord.* -p 0 -o -1:end"} {
		want[line] = c.ask(line)
	}
	if !strings.Contains(want["topic consume orders -p 1 -o :end"], `"value_decoded": 7`) {
		t.Fatalf("no record is decoded: %v", want)
	}
	c.StopAll(t)
	before := files(t, c.BucketDir())

	for line, printed := range want {
		got, stderr, err := c.read(line)
		if err != nil || got != printed || !strings.Contains(stderr, "the bucket's metadata is of 2") {
			t.Errorf("%s: %v\n%s%s\nwant\n%s", line, err, stderr, got, printed)
		}
	}
	if stderr := c.expect("-p 0", "a b c d"); !strings.Contains(stderr, "stops at the bucket's end") {
		t.Errorf("a command without an end says %q", stderr)
	}
	testcli.MustSay(t, "0 -1 -1 [] [] 0 4", "topic", "describe", "orders", "--bucket", c.BucketURL())
	testcli.MustSay(t, "orders 2 1 -", "topic", "list", "-d", "--bucket", c.BucketURL())
	testcli.MustSay(t, `"value":"e"`, "topic", "copy", "orders", "--to-file", "-", "--bucket", c.BucketURL())
	if !maps.Equal(before, files(t, c.BucketDir())) {
		t.Error("the bucket has changed")
	}
}

func TestRunsForDifferentPartitionsShareACopy(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.write(0, "a", "b")
	c.write(1, "c")
	c.ship(0, 0)
	c.ship(1, 0)
	target := testcluster.New(t, inprocess.Run())

	copyPartition := func(partition string) error {
		_, _, err := c.read("topic copy orders copied --brokers", target.Bootstrap(), "-p", partition)
		return err
	}
	for range 2 { // the second time there is nothing to do
		other := make(chan error, 1)
		go func() { other <- copyPartition("1") }()
		testcli.Check(t, errors.Join(copyPartition("0"), <-other))
	}
	for partition, want := range []string{"a\nb\n", "c\n"} {
		got, err := testcli.RunVarve(t, testcli.Words("topic consume copied -o :end -f text --brokers",
			target.Bootstrap(), "-p", fmt.Sprint(partition))...)
		if err != nil || got != want {
			t.Errorf("partition %d of the copy has %q, want %q: %v", partition, got, want, err)
		}
	}
	testcli.MustSay(t, "retention.ms -1", "topic", "describe", "copied", "--brokers", target.Bootstrap())
	testcli.MustSay(t, `"retention.ms":"-1"`, "topic", "copy", "orders", "--to-file", "-", "--bucket", c.BucketURL())
	c.refuse("topic copy orders --to-file - -p 2", "the source's last one is 1")
}

func TestAGapFailsTheCommand(t *testing.T) {
	t.Parallel()
	c := start(t)
	for i, value := range []string{"a", "b", "c", "d", "e", "f", "g"} {
		c.write(0, value)
		c.upload()
		if i == 3 {
			c.backUp()
		}
	}
	missing, damaged := c.object(1, "log"), c.object(3, "log")
	hole := []string{c.object(5, "log"), c.object(5, "idx")} // the backup does not know this segment
	data, err := os.ReadFile(damaged)
	testcli.Check(t, err)
	data[len(data)-2]++
	testcli.Check(t, errors.Join(os.Remove(missing), os.WriteFile(damaged, data, 0o600), os.Remove(hole[0]),
		os.Remove(hole[1])))

	if out := c.refuse("topic consume orders -f text", "orders-0: offsets 1 to 1 cannot be read"); out != "a\n" {
		t.Errorf("before the gap it has printed %q", out)
	}
	c.refuse("topic consume orders -o 2:end", "orders-0: offsets 3 to 3 cannot be read")
	c.refuse("topic consume orders -o 4:end", "orders-0: the bucket lacks offsets 5 to 5")
	c.refuse("topic consume orders -o 4:end -k f", "orders-0: the bucket lacks offsets 5 to 5")
	c.refuse("topic copy orders --to-file - --start-offsets 0:4", "orders-0: the bucket lacks offsets 5 to 5")
	c.refuse("topic describe orders", "orders-0: the bucket lacks offsets 1 to 1")
	c.expect("-o 4:5", "e")
	c.expect("-o 6:end", "g")

	// Of the last segment, only an upload that is under way leaves the log alone, and only a loss the index.
	lastLog, lastIndex := c.object(6, "log"), c.object(6, "idx")
	testcli.Check(t, os.Rename(lastIndex, filepath.Join(c.BucketDir(), "aside")))
	if stderr := c.expect("-o 4:end", "e"); !strings.Contains(stderr, "the upload of offsets 6 to 6 is under way") {
		t.Errorf("of a log without an index it says %q", stderr)
	}
	testcli.Check(t, errors.Join(os.Rename(filepath.Join(c.BucketDir(), "aside"), lastIndex), os.Remove(lastLog)))
	c.refuse("topic consume orders -o 4:end", "orders-0: the bucket lacks offsets 5 to 6")
}

func TestRemovalsAfterTheBackupCount(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.write(0, "a", "b", "secret")
	c.upload()
	c.backUp()
	c.write(1, "secret", "c")
	c.ship(1, 0)
	c.expect("", "a b c secret secret")

	c.erase("secret")
	c.expect("", "a b c")

	c.ask("topic trim-prefix orders -p 0 --offset 1")
	testcli.Eventually(t, func() error {
		c.work("tail")
		if out, _, _ := c.read("topic consume orders -p 0 -f text"); out != "b\n" {
			return fmt.Errorf("after a trim the bucket has %q", out)
		}
		return nil
	})

	c.ask("topic delete orders")
	testcli.Eventually(t, func() error {
		c.work("tail")
		if out, _, err := c.read("topic list"); err != nil || strings.Contains(out, "orders") {
			return fmt.Errorf("after a deletion the bucket has %q: %w", out, err)
		}
		return nil
	})
	c.create()
	c.write(0, "new")
	c.upload()
	c.work("tail")
	c.expect("", "new")

	// Only the segment tells that the topic is another one.
	testcli.Check(t, os.RemoveAll(filepath.Join(c.BucketDir(), "tail")))
	c.expect("", "new")
}

// A reader that took such a transaction for aborted would never come back for its records.
func TestATransactionIsOpenUntilTheBucketHasAllOfIt(t *testing.T) {
	t.Parallel()
	c := start(t, testcluster.Brokers(2))
	c.write(0, "a")
	c.write(1, "b")
	c.ship(0, 0)
	c.ship(1, 0)

	producer := testcli.NewClient(t, c.Address(1), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID("billing"))
	testcli.Check(t, producer.BeginTransaction())
	c.writeBy(producer, 0, "x")
	c.writeBy(producer, 1, "y")
	c.write(0, "z")
	c.ship(0, 0)
	c.expect("-p 0", "a x z")
	c.expect("-p 0 --read-committed", "a")
	c.refuse("topic copy orders --to-file - -p 0", "the copy is incomplete")

	testcli.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	c.ends[0]++
	c.ends[1]++
	c.ship(0, 0)
	if stderr := c.expect("-p 0 --read-committed", "a"); !strings.Contains(stderr, "offsets 1 to 3 are left out") {
		t.Errorf("of a transaction that lacks a part it says %q", stderr)
	}
	c.expect("--read-committed --skip-open-transactions", "a b z")
	c.ship(1, 0)
	c.expect("--read-committed", "a b x y z")

	// If the cluster is gone, a transaction stays open.
	testcli.Check(t, producer.BeginTransaction())
	c.writeBy(producer, 0, "open")
	c.write(0, "behind")
	c.ship(0, 0)
	if stderr := c.expect("-p 0 --read-committed", "a x z"); !strings.Contains(stderr, "--skip-open-transactions") {
		t.Errorf("of an open transaction it says %q", stderr)
	}
	stderr := c.expect("-p 0 --read-committed --skip-open-transactions", "a behind x z")
	if !strings.Contains(stderr, "orders-0: the open transactions from offset 4 on count as aborted") {
		t.Errorf("of a skipped transaction it says %q", stderr)
	}
	out, _, err := c.read("topic copy orders --to-file - --skip-open-transactions")
	if err != nil || !strings.Contains(out, `"behind"`) || strings.Contains(out, `"open"`) {
		t.Errorf("the copy has %s: %v", out, err)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	c := start(t)
	_, err := kadm.NewClient(c.client).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"remote.storage.enable": new("false")}, "local")
	testcli.Check(t, err)
	c.backUp()
	c.StopAll(t)

	for line, want := range map[string]string{
		"topic consume orders --group g":                     "leave out --group",
		"topic consume orders --share-group g":               "leave out --share-group",
		"topic consume orders -o end":                        "does not wait for new records",
		"topic list --brokers " + c.Address(1):               "leave out --brokers",
		"topic copy orders b --from-brokers " + c.Address(1): "leave out --from-brokers",
		"topic consume orders --skip-open-transactions":      "give --read-committed",
		"topic consume local":                                "keep its records from the bucket",
		"topic consume other":                                "other",
		"topic list --bucket-source file://" + t.TempDir():   "--bucket-source",
	} {
		c.refuse(line, want)
	}

	mistyped := filepath.Join(t.TempDir(), "mistyped")
	testcli.MustRefuse(t, "is not the directory of a cluster", "topic", "list", "--bucket", "file://"+mistyped)
	testcli.MustRefuse(t, "is not the directory of a cluster", "tier", "verify", "--config", testcli.WriteText(t,
		"varve.properties", "varve.bucket.url=file://"+mistyped+"\nvarve.metadata.url="+c.DatabaseURL()))
	if _, err := os.Stat(mistyped); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the mistyped directory: %v", err)
	}

	b, err := buckets.Open(t.Context(), c.BucketURL())
	testcli.Check(t, err)
	packer, err := zstd.NewWriter(nil)
	testcli.Check(t, err)
	testcli.Check(t, os.WriteFile(filepath.Join(c.BucketDir(), "backup", "29990101T000000.000Z-newer.json.zst"),
		packer.EncodeAll([]byte(`{"Format": 2}`), nil), 0o600))
	c.refuse("topic list", "a later version of Varve has written it")
	testcli.Check(t, os.RemoveAll(filepath.Join(c.BucketDir(), "backup")))
	c.refuse("topic list", "has no backup of the metadata")
	testcli.Check(t, objstore.SetMark(t.Context(), b, objstore.Owner{}, objstore.MovedAway))
	c.refuse("topic list", "give the URL of the new one")
}
