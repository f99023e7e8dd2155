//go:build e2e

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering/buckettest"
)

const (
	bytesFromLeaders = "kafka_server_brokertopicmetrics_replicationbytesin_total"
	bytesFromBucket  = "varve_replication_bucket_bytes_total"
)

// A pathScene has three racks, and a store whose requests for tails are slow, and fail now and then.
type pathScene struct {
	*scene
	store      *buckettest.Store
	fault      atomic.Value // a string
	puts, gets atomic.Int64

	newestPut   latest // when a tail object arrived that the store took
	newestAcked latest // when a record was created that is acknowledged
}

// latest keeps the latest of several times. It is safe for concurrent use.
type latest struct {
	mu sync.Mutex
	at time.Time
}

func (l *latest) note(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.at) {
		l.at = at
	}
}

func (l *latest) get() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at
}

func (s *pathScene) OnProduceRecordUnbuffered(r *kgo.Record, err error) {
	if err == nil {
		s.newestAcked.note(r.Timestamp)
	}
}

func (s *pathScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !strings.Contains(r.URL.Path, "/tail/") {
		s.store.ServeHTTP(w, r)
		return
	}
	if r.Method == http.MethodPut {
		s.puts.Add(1)
	} else {
		s.gets.Add(1)
	}

	body, _ := io.ReadAll(r.Body) // so it can arrive after its sender has gone
	arrived := time.Now()
	r.Body = io.NopCloser(bytes.NewReader(body))
	for s.pass(20 * time.Millisecond); s.fault.Load() == r.Method+" hangs"; {
		s.pass(20 * time.Millisecond)
	}
	switch fault := s.fault.Load(); {
	case fault == r.Method+" fails" || (s.puts.Load()+s.gets.Load())%100 == 0:
		w.WriteHeader(http.StatusServiceUnavailable)
	case fault == r.Method+" is damaged":
		s.store.ServeHTTP(zeroing{w}, r)
	default:
		if r.Method == http.MethodPut {
			s.newestPut.note(arrived)
		}
		s.store.ServeHTTP(w, r.WithContext(context.Background()))
	}
}

type zeroing struct{ http.ResponseWriter }

func (w zeroing) Write(p []byte) (int, error) { return w.ResponseWriter.Write(make([]byte, len(p))) }

func stagePath(t *testing.T, brokers int) *pathScene {
	s := &pathScene{store: buckettest.Kind{Conditions: true}.NewStore()}
	s.scene = stage(t, brokers, testcluster.MockBucket(s), testcluster.SetBroker(1, "broker.rack", "a"),
		testcluster.SetBroker(2, "broker.rack", "b"), testcluster.SetBroker(3, "broker.rack", "c"),
		testcluster.Settings("replica.lag.time.max.ms=8000", "varve.console.local.enable=true",
			"varve.backup.interval.ms=5000"))
	t.Cleanup(func() { s.fault.Store("") })
	return s
}

func beginPath(t *testing.T, brokers int, path, fallback string) *pathScene {
	s := stagePath(t, brokers)
	s.startTraffic(path, fallback)
	return s
}

func (s *pathScene) startTraffic(path, fallback string) {
	s.createTopics(map[string]string{"varve.replication.path": path, "varve.replication.fallback": fallback})
	s.startLoad("p", kgo.WithHooks(s))
	s.startWriters()
	s.awaitAcks("at first")
}

// says waits until a command prints a pattern, whatever its status.
func (s *pathScene) says(line, pattern string) {
	s.t.Helper()
	if !strings.Contains(line, "--config") {
		line += " --brokers " + s.Bootstrap()
	}
	testcluster.Eventually(s.t, wait, func() error {
		out, err := exec.Command(testcluster.Binary(s.t), strings.Fields(line)...).CombinedOutput()
		if !regexp.MustCompile(pattern).Match(out) {
			return fmt.Errorf("varve %s: %v, want %q in\n%s", line, err, pattern, out)
		}
		return nil
	})
}

func (s *pathScene) sum(metric string) (n float64) {
	for _, b := range s.Brokers() {
		n += b.Metric(s.t, metric)
	}
	return n
}

// awaitOnly waits until followers have got a MB by one path, and nothing by the other.
func (s *pathScene) awaitOnly(metric, other string) {
	s.t.Helper()
	before, otherBefore := 0.0, -1.0
	testcluster.Eventually(s.t, wait, func() error {
		if now := s.sum(other); now != otherBefore {
			before, otherBefore = s.sum(metric), now
		}
		if s.sum(metric) < before+1e6 {
			return fmt.Errorf("%s is at %.0f, and %s at %.0f", metric, before, other, otherBefore)
		}
		return nil
	})
}

func (s *pathScene) switchTo(path, advice string) {
	s.says("topic alter-config faults transactions copies --set varve.replication.path="+path, advice)
}

func TestThePathChangesUnderLoad(t *testing.T) {
	testenv.All(t)
	s := beginPath(t, 3, "direct", "none")
	s.switchTo("bucket", "Java +linger.ms=100")
	s.awaitOnly(bytesFromBucket, bytesFromLeaders)
	s.says("cluster status", "replication +ok: 3 topics through the bucket")
	s.awaitAcks("through the bucket")

	// The way out of a failed bucket.
	s.fault.Store("PUT fails")
	s.says("cluster status", "replication +failing: writes are refused.*faults")
	s.switchTo("direct", "OK")
	s.awaitOnly(bytesFromLeaders, bytesFromBucket)
	s.fault.Store("")
	s.end()
}

func TestOnlyPointersCrossRacks(t *testing.T) {
	testenv.All(t)
	s := beginPath(t, 3, "direct", "none")
	perRecord := func() float64 {
		pids := []int{s.Broker(1).Pid(), s.Broker(2).Pid(), s.Broker(3).Pid()}
		before, err := testcluster.BytesBetween(pids, strings.Split(s.Bootstrap(), ","))
		acked, puts, gets := s.history.AckedCount(), s.puts.Load(), s.gets.Load()
		s.pass(15 * time.Second)
		after, laterErr := testcluster.BytesBetween(pids, strings.Split(s.Bootstrap(), ","))
		if err := errors.Join(err, laterErr); err != nil {
			t.Fatal(err)
		}
		acked = s.history.AckedCount() - acked
		t.Logf("%d records: %d bytes, %d PUTs, %d GETs", acked, after-before, s.puts.Load()-puts, s.gets.Load()-gets)
		return float64(after-before) / float64(acked)
	}
	direct := perRecord()
	s.says("tier cost faults --price ZONE.transfer=20", `faults +direct .* saves`)
	s.says("tier cost faults --price ZONE.transfer=0 --set varve.replication.path=bucket", `faults +direct .* costs`)

	s.switchTo("bucket", "OK")
	s.awaitOnly(bytesFromBucket, bytesFromLeaders)
	if bucket := perRecord(); bucket > direct/20 {
		t.Errorf("%.0f bytes cross racks for a record, and %.0f on the direct path", bucket, direct)
	}
	s.says("doctor --config "+s.ConfigFile(1), `warning +producers .*"kgo" from 127`)
	s.end()
}

func TestTheBucketPathFails(t *testing.T) {
	testenv.All(t) // not parallel: a fallback ends only after 30 s without a slow request
	for _, fallback := range []string{"direct", "none"} {
		t.Run(fallback, func(t *testing.T) {
			s := beginPath(t, 3, "bucket", fallback)
			for _, fault := range []string{"GET fails", "GET is damaged", "GET hangs"} {
				s.fault.Store(fault)
				s.awaitOnly(bytesFromLeaders, bytesFromBucket)
				s.awaitAcks(fault)
				s.fault.Store("")
				s.awaitOnly(bytesFromBucket, bytesFromLeaders)
			}

			s.Postgres.Stop()
			s.awaitOnly(bytesFromBucket, bytesFromLeaders)
			s.history.Mark()
			s.fault.Store("PUT hangs")
			if fallback == "direct" {
				s.checkOnlyStoredIsAcked(4 * time.Second) // the bucket cannot leave the ISR
				s.Postgres.Start()
				s.awaitAcks("in a fallback")
				s.awaitOnly(bytesFromLeaders, bytesFromBucket)
				s.says("cluster status", "replication +warning: fallen back.*faults")
			} else {
				s.says("cluster status", "replication +failing: writes are refused.*faults")
				s.Postgres.Start()
				s.checkOnlyStoredIsAcked(14 * time.Second) // in which a follower that lags would leave the ISR
			}
			if n := s.sum("kafka_server_replicamanager_isrshrinks_total"); n > 0 {
				t.Errorf("the ISR has shrunk %.0f times", n)
			}

			// Its PUTs arrive when others lead.
			id, _ := s.aLeader()
			s.Broker(id).Kill(t)
			s.awaitISR(2)
			s.fault.Store("")
			s.Broker(id).Start(t)
			s.heal()
			s.says("cluster status", "replication +ok")
			s.awaitOnly(bytesFromBucket, bytesFromLeaders)

			id, led := s.aLeader()
			s.history.Mark()
			s.Broker(id).Kill(t)
			s.awaitAcks("after a failover")
			s.silences("a leader is killed", led)
			s.loseDisks(false)
		})
	}
}

// checkOnlyStoredIsAcked lets d pass while PUTs hang. What the bucket took before may be acknowledged however late.
func (s *pathScene) checkOnlyStoredIsAcked(d time.Duration) {
	s.t.Helper()
	s.pass(d)

	acked, stored := s.newestAcked.get(), s.newestPut.get()
	if acked.IsZero() {
		s.t.Error("no acknowledgement was seen")
	}
	if acked.After(stored) {
		s.t.Errorf("a record is acknowledged that was created %v after the last PUT", acked.Sub(stored))
	}
}

func (s *pathScene) checkSilence(d time.Duration) {
	s.t.Helper()
	s.pass(time.Second) // for acknowledgements that are under way
	before := s.history.AckedCount()
	if s.pass(d); s.history.AckedCount() > before {
		s.t.Error("records are acknowledged without the bucket")
	}
}

// loseDisks does so under load, and checks that all is back that was acknowledged.
func (s *pathScene) loseDisks(andPostgres bool) {
	s.fault.Store("PUT fails")
	s.KillAll(s.t)
	for i := range s.Brokers() {
		if err := os.RemoveAll(s.LogDir(i + 1)); err != nil {
			s.t.Fatal(err)
		}
	}
	s.fault.Store("")

	if andPostgres {
		s.Postgres.Stop()
		s.Reconfigure(s.t, testcluster.Database(testpg.URL(s.t)))
		s.t.Cleanup(func() { s.KillAll(s.t) }) // before that database is dropped
		s.t.Cleanup(s.writers.Stop)            // before that: without brokers, a transaction never ends
		s.says("restore --disks-lost --take-over --wait 0 --config "+s.ConfigFile(1), "varve restore accept")
	}
	s.StartAll(s.t)
	s.awaitISR(len(s.Brokers()))
	s.awaitAcks("after the loss")
	s.excused = []string{"partition is offline"}
	s.end()
}

func TestAcknowledgedRecordsOutliveAllDisks(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for _, brokers := range []int{1, 3} {
		for _, andPostgres := range []bool{false, true} {
			t.Run(fmt.Sprint(brokers, andPostgres), func(t *testing.T) {
				s := stagePath(t, brokers)
				s.AwaitBackup(s.t) // the first may know only one broker, and a restore gives no replicas to others
				s.startTraffic("bucket", "none")
				s.says("cluster status", "backup +ok")
				s.pass(time.Duration(1000+s.random.IntN(1000)) * time.Millisecond)
				s.loseDisks(andPostgres)
			})
		}
	}
}

func TestAnEvictedClusterDoesNotFallBack(t *testing.T) {
	testenv.All(t)
	s := beginPath(t, 1, "bucket", "direct")
	s.writers.Stop()
	s.Reconfigure(t, testcluster.Database(testpg.URL(t)))
	s.says("restore --disks-lost --take-over --wait 0 --config "+s.ConfigFile(1), "varve restore accept")
	s.says("cluster status", "replication +failing: writes are refused")
	s.checkSilence(4 * time.Second)
	s.KillAll(t)
}
