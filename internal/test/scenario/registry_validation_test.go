package scenario

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

func TestValidationAcrossBrokersAndPostgresOutage(t *testing.T) {
	t.Parallel()
	postgres := testpg.Server(t)
	cluster := registrySettings{"varve.metadata.url": postgres.URL(), "varve.bucket.url": "file://" + t.TempDir()}
	leader, other := startRegistry(t, cluster), startRegistry(t, cluster, registrySettings{"node.id": "2"})
	kafka, err := kgo.NewClient(kgo.SeedBrokers(leader.broker.Addr), kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(1), kgo.MetadataMinAge(10*time.Millisecond))
	check(t, err)
	defer kafka.Close()

	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "confluent.value.schema.validation", Value: new("true")},
		}}}
	created, err := create.RequestWith(t.Context(), kafka)
	check(t, err)
	check(t, kerr.ErrorForCode(created.Topics[0].ErrorCode))
	produce := func(value []byte) error {
		return kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: value}).FirstErr()
	}
	check(t, testwait.Retry(time.Minute, 10*time.Millisecond, func() error { return produce(nil) }))
	want := func(id byte, want error) {
		t.Helper()
		if err := produce([]byte{0, 0, 0, 0, id}); !errors.Is(err, want) {
			t.Errorf("schema %d: %v, want %v", id, err, want)
		}
	}

	want(1, kerr.InvalidRecord)
	other.want("POST /subjects/orders-value/versions "+firstSchema, 200, `"id":1`)
	want(1, nil)

	postgres.Stop()
	defer postgres.Start()
	want(1, nil)
	want(2, kerr.NotEnoughReplicas)
}
