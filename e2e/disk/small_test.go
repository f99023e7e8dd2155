//go:build e2e && linux

package disk

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"varve/internal/base/vfs"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testminio"
)

var (
	aimFor   = flag.Duration("for", time.Minute, "how long the tests under load produce")
	aimScale = flag.Int("scale", 1, "divides the disks, partitions and rate of the tests under load")
)

const (
	mib         = 1 << 20
	recordBytes = 10_000
	patience    = 3 * time.Minute
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A writer produces incompressible records to all partitions of a topic.
type writer struct {
	*kgo.Client
	cluster   *testcluster.Cluster
	records   int
	throttled atomic.Int64 // responses with a throttle time
}

func (w *writer) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) { w.throttled.Add(1) }

func newWriter(t *testing.T, c *testcluster.Cluster, partitions int, configs map[string]*string) *writer {
	t.Helper()
	return newReplicatedWriter(t, c, partitions, int16(len(c.Brokers())), configs)
}

func newReplicatedWriter(t *testing.T, c *testcluster.Cluster, partitions int, replicas int16,
	configs map[string]*string) *writer {
	t.Helper()
	w := &writer{cluster: c}
	var err error
	w.Client, err = kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.DefaultProduceTopic(topic), kgo.WithHooks(w),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedBytes(max(mib, partitions*recordBytes)), kgo.MetadataMinAge(100*time.Millisecond))
	must(t, err)
	t.Cleanup(w.Close)
	_, err = kadm.NewClient(w.Client).CreateTopic(t.Context(), int32(partitions), replicas, configs, topic)
	must(t, err)
	return w
}

// write produces bytes, at most perSecond, and waits until they are acknowledged.
func (w *writer) write(t *testing.T, bytes, perSecond int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(2*bytes/perSecond)*time.Second+patience)
	defer cancel()
	limit := rate.NewLimiter(rate.Limit(perSecond), perSecond/4)
	var failure atomic.Pointer[error]
	for range bytes / recordBytes {
		must(t, limit.WaitN(ctx, recordBytes))
		value := make([]byte, recordBytes)
		_, _ = rand.Read(value)
		w.records++
		w.Produce(ctx, kgo.SliceRecord(value), func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	must(t, w.Flush(ctx))
	if err := failure.Load(); err != nil {
		t.Fatal(*err)
	}
}

func (w *writer) wantNoneRefused(t *testing.T) {
	t.Helper()
	for i, b := range w.cluster.Brokers() {
		if n := b.Metric(t, "varve_commitlog_failed_writes_total"); n > 0 {
			t.Errorf("broker %d has refused %v writes", i+1, n)
		}
		t.Logf("broker %d: %.0f segments uploaded (%.0f without compression), %.0f MB dropped early", i+1,
			b.Metric(t, "varve_tier_copy_segments_total"), b.Metric(t, "varve_tier_copy_degraded_total"),
			b.Metric(t, "varve_tier_local_relieved_bytes_total")/1e6)
	}
	t.Logf("%d responses were throttled", w.throttled.Load())
}

func (w *writer) wantAllReadable(t *testing.T) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(w.cluster.Address(1)), kgo.ConsumeTopics(topic))
	must(t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for got := 0; got < w.records; got += cl.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records were read", got, w.records)
		}
	}
}

// TestASmallDiskKeepsTakingWrites: with default settings no segment would be sealed before the disk is full.
func TestASmallDiskKeepsTakingWrites(t *testing.T) {
	t.Parallel()
	size := 48 * mib
	if testenv.IsAll() {
		size = 256 * mib
	}
	c := testcluster.New(t, testcluster.DefaultIntervals(), testcluster.SmallDisk(t, 1, size))
	w := newWriter(t, c, 6, nil)
	w.write(t, size*3/2, 8e6)
	w.wantAllReadable(t)
	if testenv.IsAll() { // a loaded machine may trim late, and the producer retries then
		w.wantNoneRefused(t)
	}
}

// TestAFullDiskIsFreedAfterACrash: another file takes the last byte while the broker is down.
func TestAFullDiskIsFreedAfterACrash(t *testing.T) {
	t.Parallel()
	for name, configs := range map[string]map[string]*string{
		"uploaded segments":    {"segment.bytes": kadm.StringPtr("1048576")},
		"only active segments": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testcluster.New(t, testcluster.SmallDisk(t, 1, 128*mib))
			w := newWriter(t, c, 2, configs)
			w.write(t, 24*mib, 1e9)
			testcluster.Eventually(t, patience, func() error {
				if configs != nil && c.Broker(1).Metric(t, "varve_tier_copy_segments_total") < 20 {
					return errors.New("segments wait for their upload")
				}
				info, err := os.Stat(filepath.Join(c.LogDir(1), "varve-reserve"))
				if err == nil && info.Size() < mib {
					return errors.New("the reserve is not filled")
				}
				return err
			})
			c.Broker(1).Kill(t)

			filler, err := os.Create(filepath.Join(c.LogDir(1), "..", "filler"))
			must(t, err)
			if _, err := io.Copy(filler, rand.Reader); !errors.Is(err, syscall.ENOSPC) {
				t.Fatal(err)
			}
			must(t, filler.Close())

			c.Broker(1).Start(t)
			w.write(t, 4*mib, 1e9)
			w.wantAllReadable(t)
		})
	}
}

// TestProducersSlowDownToTheBucket: they offer ten times what is uploaded, to a directory with a cap.
func TestProducersSlowDownToTheBucket(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := testcluster.New(t, testcluster.DefaultIntervals(), testcluster.Settings("varve.log.dir.max.bytes=67108864",
		"remote.log.manager.copy.max.bytes.per.second=2000000"))
	w := newWriter(t, c, 6, nil)
	for range 10 {
		w.write(t, 10*mib, 20e6)
		if used := vfs.TreeBytes(c.LogDir(1)); used > 64*mib {
			t.Errorf("the directory has %d bytes", used)
		}
	}
	w.wantNoneRefused(t)
	if w.throttled.Load() == 0 {
		t.Error("no response had a throttle time")
	}
}

// TestAFollowerWithASmallerDisk: its leaders have no reason of their own to seal, upload or throttle.
func TestAFollowerWithASmallerDisk(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	c := testcluster.New(t, testcluster.DefaultIntervals(), testcluster.Brokers(3),
		testcluster.SmallDisk(t, 3, 64*mib))
	w := newWriter(t, c, 6, map[string]*string{"min.insync.replicas": kadm.StringPtr("3")})
	w.write(t, 200*mib, 20e6)
	w.wantNoneRefused(t)
	w.wantAllReadable(t)
}

// slowStore is MinIO with the delays of the benchmarks: 30 ms a request, ten times that for one in
// fifty, and uploads at 80 MB/s each.
func slowStore(t *testing.T) testcluster.ClusterOption {
	t.Helper()
	store := testminio.Start(t)
	store.Bucket(t, "slow")
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: store.Endpoint})
	pass.Transport = &http.Transport{MaxIdleConnsPerHost: 256}
	var requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		delay := 30 * time.Millisecond
		if requests.Add(1)%50 == 0 {
			delay *= 10
		}
		time.Sleep(delay + time.Duration(r.ContentLength)*time.Second/80e6) //lint:allow test-sleep the store is slow
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return testcluster.MinIO(&testminio.Server{Endpoint: proxy.Listener.Addr().String(), AccessKey: store.AccessKey,
		SecretKey: store.SecretKey}, "slow")
}

// TestSmallDisksUnderLoad: three brokers with 2 GiB each take 20 MB/s in 1,000 partitions of three
// replicas. The disks are full after 100 s.
func TestSmallDisksUnderLoad(t *testing.T) {
	testenv.All(t)
	c := testcluster.New(t, testcluster.DefaultIntervals(), testcluster.Brokers(3), slowStore(t),
		testcluster.Set("varve.log.dir.max.bytes", fmt.Sprint(2048*mib / *aimScale)))
	w := newWriter(t, c, 1000 / *aimScale, nil)
	perSecond, began := 20_000_000 / *aimScale, time.Now()
	w.write(t, perSecond*int(aimFor.Seconds()), perSecond)
	t.Logf("%.1f MB/s", float64(w.records*recordBytes)/1e6/time.Since(began).Seconds())
	w.wantNoneRefused(t)
}

// TestAllWorkFitsOnSmallDisks: the same load with one replica on the bucket path. A transaction stays open in every
// partition, and an early key is erased when the disks are full of local copies.
func TestAllWorkFitsOnSmallDisks(t *testing.T) {
	testenv.All(t)
	c := testcluster.New(t, testcluster.DefaultIntervals(), testcluster.Brokers(3), slowStore(t),
		testcluster.Set("varve.log.dir.max.bytes", fmt.Sprint(2048*mib / *aimScale)))
	partitions, perSecond := 1000 / *aimScale, 20_000_000 / *aimScale
	w := newReplicatedWriter(t, c, partitions, 1, map[string]*string{
		"varve.replication.path": kadm.StringPtr("bucket")})
	must(t, w.ProduceSync(t.Context(), kgo.KeyStringRecord("erased", "value")).FirstErr())

	open, err := kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.TransactionalID("crashed"),
		kgo.TransactionTimeout(15*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer open.Close()
	must(t, open.BeginTransaction())
	var records []*kgo.Record
	for p := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p})
	}
	must(t, open.ProduceSync(t.Context(), records...).FirstErr())

	w.write(t, 7000*mib / *aimScale, perSecond)
	erased := make(chan error, 1)
	go func() {
		said, err := exec.CommandContext(t.Context(), testcluster.Binary(t), "topic", "erase", topic, "--key", "erased",
			"--config", c.ConfigFile(1)).CombinedOutput()
		t.Logf("%s", said)
		erased <- err
	}()
	w.write(t, perSecond*int(aimFor.Seconds()), perSecond)
	must(t, <-erased)
	w.wantNoneRefused(t)
}
