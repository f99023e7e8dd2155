package scenario

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// A manualCluster is one broker whose jobs run only on request.
type manualCluster struct {
	t      *testing.T
	built  *testcluster.Cluster
	sql    *testpg.Session
	client *kgo.Client
}

func newManualCluster(t *testing.T, built *testcluster.Cluster) *manualCluster {
	m := &manualCluster{t: t, built: built, sql: testpg.Connect(t, built.DatabaseURL())}
	m.client = m.newClient()
	return m
}

func (m *manualCluster) newClient(options ...kgo.Opt) *kgo.Client {
	const pause = 10 * time.Millisecond
	return newClient(m.t, m.built.Address(1), append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(pause),
		kgo.RequestRetries(1000), kgo.RetryBackoffFn(func(int) time.Duration { return pause }))...)
}

// work runs jobs once. Callers wait for the effects, so a job may fail or be skipped.
func (m *manualCluster) work(names ...string) {
	for _, name := range names {
		_ = m.built.Broker(1).Jobs.RunOnce(name)
	}
}

// await calls work until a query is true.
func (m *manualCluster) await(query string, work func()) {
	m.t.Helper()
	eventually(m.t, func() error {
		work()
		if !testpg.Value[bool](m.t, m.sql, query) {
			return fmt.Errorf("not yet: %s", query)
		}
		return nil
	})
}

// awaitLeaders returns the end offsets of topics.
func (m *manualCluster) awaitLeaders(topics ...string) (ends kadm.ListedOffsets) {
	m.t.Helper()
	eventually(m.t, func() (err error) {
		ends, err = kadm.NewClient(m.client).ListEndOffsets(m.t.Context(), topics...)
		return errors.Join(err, ends.Error())
	})
	return ends
}

func (m *manualCluster) produce(topic, key, value string) {
	m.t.Helper()
	record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
	check(m.t, m.client.ProduceSync(m.t.Context(), record).FirstErr())
}
