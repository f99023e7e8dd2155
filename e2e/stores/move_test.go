//go:build e2e

package stores

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/wait"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/inventory"
	"varve/internal/test/testcluster"
	"varve/internal/test/testminio"
	"varve/internal/test/testpg"
	"varve/internal/test/testtable"
	"varve/internal/test/testwait"
	"varve/tiering/buckettest"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

type cluster struct {
	*testcluster.Cluster
	t *testing.T
}

// command returns one of varve. CONFIG stands for the flag with a broker's configuration.
func (c cluster) command(line string) *exec.Cmd {
	if !strings.Contains(line, "CONFIG") {
		line += " --brokers " + c.Bootstrap()
	}
	return exec.CommandContext(c.t.Context(), testcluster.Binary(c.t),
		strings.Fields(strings.Replace(line, "CONFIG", "--config "+c.ConfigFile(1), 1))...)
}

func (c cluster) varve(line string) string {
	c.t.Helper()
	began := time.Now()
	out, err := c.command(line).CombinedOutput()
	c.t.Logf("%.40s: %.1f s", line, time.Since(began).Seconds())
	if err != nil {
		c.t.Fatalf("varve %s: %v\n%.3000s", line, err, out)
	}
	return string(out)
}

func (c cluster) await(condition string) {
	c.t.Helper()
	sql := testpg.Connect(c.t, c.DatabaseURL())
	testwait.Until(c.t, 2*time.Minute, condition,
		func() bool { return testpg.Value[bool](c.t, sql, "SELECT "+condition) })
}

// restore loses Postgres and all disks.
func (c cluster) restore(bucket string) {
	c.StopAll(c.t)
	for i := range c.Brokers() {
		must(0, os.RemoveAll(c.LogDir(i+1)))
	}
	c.Reconfigure(c.t, testcluster.Database(testpg.URL(c.t)), testcluster.Set("varve.bucket.url", bucket))
	c.varve("restore CONFIG --disks-lost --take-over")
	c.StartAll(c.t)
	c.t.Cleanup(func() { c.StopAll(c.t) }) // before the new database is dropped
	c.await(`bool_and(cardinality(isr) = cardinality(replicas)) FROM partition`)
	testcluster.Eventually(c.t, time.Minute, func() error { return c.command("topic consume -r .* -o -1:end").Run() })
}

// killMove kills a slow move while it copies.
func (c cluster) killMove(target string) {
	earlier := testpg.Value[string](c.t, testpg.Connect(c.t, c.DatabaseURL()),
		`SELECT concat(mover) FROM bucket_location`)
	move := c.command("tier move CONFIG --max-rate 1 " + target)
	move.Stderr = os.Stderr
	must(0, move.Start())
	c.await(`concat(mover) <> '` + earlier + `' AND checkpoint ->> 'copying' IS NOT NULL FROM bucket_location`)
	//lint:allow test-sleep the kill may come at any moment of the copy
	time.Sleep(3 * time.Second)
	must(0, move.Process.Kill())
	if move.Wait() == nil {
		c.t.Fatal("the move has ended before it was killed")
	}
}

const erased = "customer-4711"

// having returns the objects with the erased key.
func having(t *testing.T, url string) (keys []string) {
	b := must(buckets.Open(t.Context(), url))
	must(0, b.List(t.Context(), "", "", func(o objstore.ObjectInfo) bool {
		body, err := b.Get(t.Context(), o.Key, 0, -1)
		if errors.Is(err, objstore.ErrNotFound) {
			return true
		}
		defer must(body, err).Close()
		data := must(io.ReadAll(body))
		if inventory.OfKey(o.Key) == inventory.Tables {
			data = testtable.Content(t, o.Key, data)
		}
		if bytes.Contains(buckettest.Content(data), []byte(erased)) {
			keys = append(keys, o.Key)
		}
		return true
	}))
	return keys
}

func TestFromMinIOToAzure(t *testing.T) {
	target := startAzure(t)
	minio := testminio.Start(t)
	minio.Bucket(t, "old")
	t.Setenv("AWS_ACCESS_KEY_ID", minio.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", minio.SecretKey)
	c := cluster{testcluster.New(t, testcluster.Brokers(3), testcluster.Registry(),
		withCredentials(t), testcluster.MinIO(minio, "old"), testcluster.Set("varve.backup.interval.ms", "5000")), t}
	c.varve("topic create orders customers -r 3 -c segment.bytes=1048576 -c local.retention.bytes=1 " +
		"-c varve.table.enable=true")
	schema := filepath.Join(t.TempDir(), "note.avsc")
	must(0, os.WriteFile(schema, []byte(`"string"`), 0o600))
	c.varve("registry schema create notes-value --schema " + schema)

	client := must(kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.ProducerBatchCompression(kgo.NoCompression())))
	defer client.Close()
	want := map[string]string{}
	produce := func(topic, key string, size int) {
		value := make([]byte, size)
		must(rand.Read(value))
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: value}).First())
		if key != erased {
			want[topic] += fmt.Sprintf("%s:%x,", key, value)
		}
	}
	for i := range 40 {
		produce("orders", strconv.Itoa(i), 200_000)
		produce("customers", []string{erased, "other"}[i%2], 60_000)
	}
	c.varve("topic fork orders fork CONFIG")
	want["fork"] = want["orders"]
	c.await(`count(DISTINCT topic_id) >= 2 FROM iceberg_object WHERE state = 2 AND row_count > 0`)

	loaded, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	c.killMove(target)
	produce("customers", erased, 10)
	load.Go(func() {
		for wait.Sleep(loaded, 100*time.Millisecond) {
			produce("orders", "later", 10_000)
		}
	})
	testwait.Until(t, time.Minute, "the key in the target", func() bool { return len(having(t, target)) > 0 })
	c.varve("topic erase customers CONFIG --key " + erased)
	if keys := append(having(t, c.BucketURL()), having(t, target)...); len(keys) > 0 {
		t.Fatalf("the erasure has left %q", keys)
	}
	c.killMove(target)
	t.Log(c.varve("tier move CONFIG " + target))
	minio.Stop()
	stop()
	load.Wait()

	for _, next := range []func(){func() {}, func() { c.restore(target) }} {
		next()
		for topic, records := range want {
			if got := c.varve("topic consume -o :end -f %k:%v{hex}, " + topic); got != records {
				t.Errorf("%s has %d bytes, want %d", topic, len(got), len(records))
			}
		}
		c.varve("registry schema get notes-value --schema-version 1")
		c.await(`bool_and(NOT stale) FROM iceberg_table`)
		c.varve("tier verify CONFIG")
	}
}

func TestFromDevToAzure(t *testing.T) {
	target := startAzure(t)
	dir := t.TempDir()
	dev := testcluster.StartDev(t, dir)
	config := must(filepath.Glob(dir + "/*/varve.properties"))[0]
	varve := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), testcluster.Binary(t), args...)
		cmd.Stderr = os.Stderr
		return string(must(cmd.Output()))
	}
	varve("demo", "--table", "--records", "100000", "--brokers", dev.Addr, "--http", dev.HTTP)
	varve("tier", "move", target, "--config", config)

	dev.Stop(t)
	must(0, os.Rename(filepath.Dir(config)+"/bucket", dir+"/gone"))
	dev.Start(t)
	if n := len(varve("topic", "consume", "flights", "-o", ":end", "-f", "r", "--brokers", dev.Addr)); n != 100000 {
		t.Errorf("%d records are left", n)
	}
	if text := must(os.ReadFile(config)); !bytes.Contains(text, []byte("azblob")) {
		t.Errorf("the configuration has the old bucket:\n%s", text)
	}
}
