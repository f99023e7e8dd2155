//go:build e2e && linux

package memory

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestASlowGroupDownloadsEachByteOnce: Java's consumers replay more partitions than memory has chunks for.
func TestASlowGroupDownloadsEachByteOnce(t *testing.T) {
	testenv.CI(t)
	const topic, records = "replayed", 3900 // of 1 KiB: a chunk in each partition
	partitions := testenv.Size[int32](50, 100)
	s := startCluster(t, 1)
	s.create(t, topic, partitions, map[string]*string{"local.retention.ms": new("1")})

	producer := s.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16<<10))
	random := rand.NewChaCha8([32]byte{})
	for p := range partitions {
		batch := make([]*kgo.Record, records)
		for i := range batch {
			batch[i] = &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 1<<10)}
			_, _ = random.Read(batch[i].Value) // never fails
		}
		must(t, producer.ProduceSync(t.Context(), batch...).FirstErr())
	}
	s.offload(t, topic, records)

	classpath, err := exec.Command(testcluster.KafkaScript(t), "classpath").Output()
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	began := time.Now()
	takePeakMiB(t, s.broker)
	out, err := exec.CommandContext(ctx, "java", "-cp", strings.TrimSpace(string(classpath)), "testdata/SlowGroup.java",
		s.broker.Addr, topic, fmt.Sprint(partitions*records)).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	stored := testpg.Value[float64](t, testpg.Connect(t, s.cluster.DatabaseURL()),
		`SELECT sum(log_bytes)::float8 FROM remote_segment WHERE state = 1`)
	ratio := s.broker.Metric(t, "varve_tier_fetch_bytes_total") / stored
	fromDisk := s.broker.Metric(t, "varve_tier_disk_cache_hits_total")
	peak := takePeakMiB(t, s.broker)
	t.Logf("%d partitions in %v: downloaded %.2f times, %.0f chunks from the disk cache, peak RSS %d MiB", partitions,
		time.Since(began).Round(time.Second), ratio, fromDisk, peak)

	// The disk cache alone would keep the downloads of so small a topic down.
	if ratio < 0.9 || ratio > 1.15 || fromDisk > float64(partitions) || peak > limitMiB {
		t.Error("the topic was not read once from the bucket, within the memory")
	}
}

// offload waits until only the bucket has the records of a topic, whose partitions all end at end.
func (s *scene) offload(t *testing.T, topic string, end int64) {
	_, err := s.admin.AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "varve.upload.max.age.ms", Value: new("1")}}, topic)
	must(t, err)
	testcluster.Eventually(t, timeout, func() error {
		starts, err := s.admin.ListLocalLogStartOffsets(t.Context(), topic)
		for _, start := range starts[topic] {
			if start.Offset != end {
				return fmt.Errorf("%s-%d is local from offset %d on", topic, start.Partition, start.Offset)
			}
		}
		return err
	})
}
