package server

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// TestWhatKafkaConfigsAsks: the tool asks for quotas and credentials together. There are none; what
// cannot be kept is refused, with the reason.
func TestWhatKafkaConfigsAsks(t *testing.T) {
	_, addr := startServer(t, Config{})
	p := dial(t, addr)
	describe := func(components ...kmsg.DescribeClientQuotasRequestComponent) *kmsg.DescribeClientQuotasResponse {
		req := kmsg.NewPtrDescribeClientQuotasRequest()
		req.Components = components
		return ask[*kmsg.DescribeClientQuotasResponse](p, req, 1)
	}
	component := func(kind string, match kmsg.QuotasMatchType) kmsg.DescribeClientQuotasRequestComponent {
		return kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: match}
	}

	all := describe(component("user", kmsg.QuotasMatchTypeAny))
	checkCode(t, "quotas", all.ErrorCode, nil, nil)
	if all.Entries == nil || len(all.Entries) > 0 {
		t.Errorf("entries: %+v, want none and not null", all.Entries)
	}

	for name, c := range map[string]struct {
		components []kmsg.DescribeClientQuotasRequestComponent
		want       error
	}{
		"planet": {[]kmsg.DescribeClientQuotasRequestComponent{component("planet", kmsg.QuotasMatchTypeAny)},
			kerr.UnsupportedVersion},
		"twice": {[]kmsg.DescribeClientQuotasRequestComponent{component("user", 1), component("user", 1)},
			kerr.InvalidRequest},
		"exactly null": {[]kmsg.DescribeClientQuotasRequestComponent{component("user", kmsg.QuotasMatchTypeExact)},
			kerr.InvalidRequest},
		"ip with others": {[]kmsg.DescribeClientQuotasRequestComponent{component("user", 1), component("ip", 1)},
			kerr.InvalidRequest},
	} {
		resp := describe(c.components...)
		checkCode(t, name, resp.ErrorCode, c.want, resp.ErrorMessage)
	}

	alter := kmsg.NewPtrAlterClientQuotasRequest()
	for _, c := range []struct {
		entity, name, key string
		remove            bool
		want              error
	}{
		{"user", "u", "no_such_quota", false, kerr.InvalidRequest},
		{"user", "", "producer_byte_rate", true, kerr.InvalidRequest},
		{"nobody", "u", "producer_byte_rate", true, kerr.InvalidRequest},
		{"ip", "127.0.0.1", "producer_byte_rate", false, kerr.InvalidRequest},
		{"ip", "nowhere", "connection_creation_rate", true, kerr.InvalidRequest},
	} {
		alter.Entries = []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: c.entity, Name: &c.name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: c.key, Value: 5, Remove: c.remove}}}}
		e := ask[*kmsg.AlterClientQuotasResponse](p, alter, 1).Entries[0]
		checkCode(t, fmt.Sprintf("alter %+v", c), e.ErrorCode, c.want, e.ErrorMessage)
	}

	scram := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	if resp := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](p, scram, 0); resp.ErrorCode != 0 ||
		len(resp.Results) > 0 {
		t.Errorf("credentials of all: %+v", resp)
	}
	scram.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "a"}, {Name: "b"}, {Name: "b"}}
	results := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](p, scram, 0).Results
	if len(results) != 2 {
		t.Fatalf("results: %+v", results)
	}
	checkCode(t, "an unknown user", results[0].ErrorCode, kerr.ResourceNotFound, results[0].ErrorMessage)
	checkCode(t, "a user twice", results[1].ErrorCode, kerr.DuplicateResource, results[1].ErrorMessage)
}

// TestDescribeConfigsIsBounded: one request cannot make the broker fill its memory with settings.
func TestDescribeConfigsIsBounded(t *testing.T) {
	testenv.CI(t)
	im := imageOf()
	_, addr := startServer(t, Config{Image: func() *metadata.Image { return im }})
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.IncludeDocumentation = true
	for range 30_000 {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: topicResource,
			ResourceName: "wire"})
	}

	p := dial(t, addr)
	req.Version = 4
	corr := p.send(req)
	frame := p.frame()
	if most := maxDescribedBytes * 3 / 2; len(frame) > most {
		t.Errorf("an answer of %d bytes, want %d at most", len(frame), most)
	}

	resp := kmsg.NewPtrDescribeConfigsResponse()
	resp.Version = 4
	if err := resp.ReadFrom(frame[5:]); err != nil || len(resp.Resources) != len(req.Resources) {
		t.Fatalf("request %d: %d resources, %v", corr, len(resp.Resources), err)
	}
	first := resp.Resources[0]
	last := resp.Resources[len(resp.Resources)-1]
	checkCode(t, "the first", first.ErrorCode, nil, nil)
	checkCode(t, "the last", last.ErrorCode, kerr.PolicyViolation, last.ErrorMessage)
}

// bucketBytes is what the bucket has of each partition.
type bucketBytes int64

func (n bucketBytes) RemoteBytes(metadata.TopicPartition) int64 { return int64(n) }

// TestAPartitionIsListedOnce: however often a request names it, so that a small request cannot ask
// for an endless answer.
func TestAPartitionIsListedOnce(t *testing.T) {
	m := newMiniature(t, 1, nil)
	m.create("t", 3, nil, 1)
	dir := m.nodes[1].server.cfg.Dirs[0]
	b := newBroker(t, map[string]string{"log.dirs": dir.Path()})
	_, addr := startServer(t, Config{Broker: func() *config.Broker { return b }, Image: m.image,
		Partitions: m.nodes[1].parts, Dirs: []*commitlog.Dir{dir}, Remote: bucketBytes(1)})
	p := dial(t, addr)

	logDirs := kmsg.NewPtrDescribeLogDirsRequest()
	logDirs.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: "t", Partitions: []int32{2, 0, 2, 9}},
		{Topic: "none", Partitions: []int32{0}}, {Topic: "t", Partitions: []int32{0}}}
	dirs := ask[*kmsg.DescribeLogDirsResponse](p, logDirs, 4).Dirs
	if len(dirs) != 1 {
		t.Errorf("%d directories of named topics, want the one where they are", len(dirs))
	}
	topics := dirs[0].Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 2 || topics[0].Partitions[0].Partition != 0 ||
		topics[0].Partitions[1].Partition != 2 {
		t.Errorf("log directories: %+v", topics)
	}

	logDirs.Topics = nil
	dirs = ask[*kmsg.DescribeLogDirsResponse](p, logDirs, 4).Dirs
	if len(dirs) != 2 || len(dirs[1].Topics) != 1 {
		t.Errorf("of all topics: %+v, want the bucket, too", dirs)
	}

	producers := kmsg.NewPtrDescribeProducersRequest()
	producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{1, 1}}}
	partitions := ask[*kmsg.DescribeProducersResponse](p, producers, 0).Topics[0].Partitions
	checkCode(t, "producers", partitions[0].ErrorCode, nil, nil)
	checkCode(t, "producers again", partitions[1].ErrorCode, kerr.InvalidRequest, partitions[1].ErrorMessage)
}

// TestProducersOfAReplica: any broker that has a replica tells who writes to it; others do not
// know.
func TestProducersOfAReplica(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, nil)
	id := m.create("t", 1, nil, 1, 2)
	m.partition(2, id, 0)
	for broker, want := range map[metadata.BrokerID]error{1: nil, 2: nil, 3: kerr.NotLeaderForPartition} {
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		got := ask[*kmsg.DescribeProducersResponse](dial(t, m.addr(broker)), req, 0).Topics[0].Partitions[0]
		checkCode(t, fmt.Sprintf("broker %d", broker), got.ErrorCode, want, got.ErrorMessage)
	}
}

// TestTopicDeletionDisabled: clients of versions below 3 do not know the code for it.
func TestTopicDeletionDisabled(t *testing.T) {
	b := newBroker(t, map[string]string{"delete.topic.enable": "false"})
	_, addr := startServer(t, Config{Broker: func() *config.Broker { return b }})
	for version, want := range map[int16]error{2: kerr.InvalidRequest, 3: kerr.TopicDeletionDisabled} {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TopicNames = []string{"wire"}
		got := ask[*kmsg.DeleteTopicsResponse](dial(t, addr), req, version).Topics[0]
		checkCode(t, fmt.Sprintf("version %d", version), got.ErrorCode, want, nil)
	}
}
