package server

import (
	"bytes"
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// cluster is a server over a real Postgres in which brokers 1 (this one) and others are registered
// and live.
type cluster struct {
	store *postgres.Store
	image atomic.Pointer[metadata.Image]
	addr  string
}

func startCluster(t *testing.T, set map[string]string, brokers ...metadata.BrokerID) *cluster {
	t.Helper()
	store, err := postgres.Open(t.Context(), postgres.Config{URL: testpg.URL(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)

	c := &cluster{store: store}
	if _, err := store.ClusterID(t.Context()); err != nil {
		t.Fatal(err)
	}

	for _, id := range append([]metadata.BrokerID{1}, brokers...) {
		epoch, err := store.Register(t.Context(), metadata.Registration{ID: id, Incarnation: uuid.New(),
			Host: "broker.test", Port: 9000 + int32(id),
			Dirs: []metadata.DirID{uuid.New()}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := store.Heartbeat(t.Context(), id, epoch, 1<<40, time.Hour); err != nil {
			t.Fatal(err)
		}
	}

	c.refresh(t.Context())
	static := newBroker(t, set)
	_, c.addr = startServer(t, Config{
		Broker: func() *config.Broker {
			im := c.image.Load()
			return static.WithDynamic(im.BrokerConfigs[metadata.NoBroker], im.BrokerConfigs[1])
		},
		Image: c.image.Load, Refresh: c.refresh, Store: store, Access: store, Quotas: store,
	})
	return c
}

func (c *cluster) refresh(ctx context.Context) error {
	im, err := c.store.Snapshot(ctx)
	if err == nil {
		c.image.Store(im)
	}
	return err
}

// topicRequest is one topic for CreateTopics, with configs as name=value.
func topicRequest(name string, partitions int32, replicas int16, configs ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = name
	t.NumPartitions = partitions
	t.ReplicationFactor = replicas
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		rc := kmsg.NewCreateTopicsRequestTopicConfig()
		rc.Name = name
		rc.Value = &value
		t.Configs = append(t.Configs, rc)
	}
	return t
}

func assigned(name string, replicas ...[]int32) kmsg.CreateTopicsRequestTopic {
	t := topicRequest(name, -1, -1)
	for p, r := range replicas {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition = int32(p)
		a.Replicas = r
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	return t
}

func create(p *peer, validateOnly bool, topics ...kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	p.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = topics
	req.TimeoutMillis = int32(testTimeout.Milliseconds())
	req.ValidateOnly = validateOnly
	return ask[*kmsg.CreateTopicsResponse](p, req, 7).Topics
}

// checkCode compares an error code with an error, nil for none.
func checkCode(t *testing.T, what string, got int16, want error, message *string) {
	t.Helper()
	if kerr.ErrorForCode(got) != want {
		text := ""
		if message != nil {
			text = *message
		}
		t.Errorf("%s: %v (%s), want %v", what, kerr.ErrorForCode(got), text, want)
	}
}

// TestCreateTopicsErrors: what Kafka 4.3.1 answers, case for case. The reserved names are
// Varve's own refusal.
func TestCreateTopicsErrors(t *testing.T) {
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	for _, made := range create(p, false, topicRequest("taken", 1, 1), topicRequest("col.li_sion", 1, 1)) {
		checkCode(t, made.Topic, made.ErrorCode, nil, made.ErrorMessage)
	}

	gap := assigned("x", []int32{1}, []int32{1})
	gap.ReplicaAssignment[1].Partition = 2
	both := assigned("x", []int32{1})
	both.ReplicationFactor = 1
	null := topicRequest("x", 1, 1, "retention.ms=1")
	null.Configs[0].Value = nil

	for _, test := range []struct {
		name  string
		topic kmsg.CreateTopicsRequestTopic
		want  error
	}{
		{"exists", topicRequest("taken", 1, 1), kerr.TopicAlreadyExists},
		{"blank in the name", topicRequest("no good!", 1, 1), kerr.InvalidTopicException},
		{"NUL in the name", topicRequest("a\x00b", 1, 1), kerr.InvalidTopicException},
		{"name of no UTF-8", topicRequest("a\xffb", 1, 1), kerr.InvalidTopicException},
		{"dots", topicRequest("..", 1, 1), kerr.InvalidTopicException},
		{"path", topicRequest("../../etc", 1, 1), kerr.InvalidTopicException},
		{"empty name", topicRequest("", 1, 1), kerr.InvalidTopicException},
		{"250 characters", topicRequest(strings.Repeat("a", 250), 1, 1), kerr.InvalidTopicException},
		{"collision", topicRequest("col_li.sion", 1, 1), kerr.InvalidTopicException},
		{"reserved", topicRequest("__consumer_offsets", 1, 1), kerr.InvalidTopicException},
		{"too many replicas", topicRequest("x", 1, 3), kerr.InvalidReplicationFactor},
		{"no replicas", topicRequest("x", 1, 0), kerr.InvalidReplicationFactor},
		{"no partitions", topicRequest("x", 0, 1), kerr.InvalidPartitions},
		{"minus two partitions", topicRequest("x", -2, 1), kerr.InvalidPartitions},
		{"too many partitions", topicRequest("x", 1<<30, 1), kerr.PolicyViolation},
		{"no number", topicRequest("x", 1, 1, "retention.ms=soon"), kerr.InvalidConfig},
		{"unknown config", topicRequest("x", 1, 1, "no.such.config=1"), kerr.InvalidConfig},
		{"small segment", topicRequest("x", 1, 1, "segment.bytes=1000"), kerr.InvalidConfig},
		{"min isr of 0", topicRequest("x", 1, 1, "min.insync.replicas=0"), kerr.InvalidConfig},
		{"null config", null, kerr.InvalidConfig},
		{"gap in the assignment", gap, kerr.InvalidReplicaAssignment},
		{"unknown broker", assigned("x", []int32{9}), kerr.InvalidReplicaAssignment},
		{"broker twice", assigned("x", []int32{1, 1}), kerr.InvalidReplicaAssignment},
		{"no broker", assigned("x", []int32{}), kerr.InvalidReplicaAssignment},
		{"assignment and count", both, kerr.InvalidRequest},
	} {
		got := create(p, false, test.topic)
		if len(got) != 1 {
			t.Fatalf("%s: %d answers", test.name, len(got))
		}
		checkCode(t, test.name, got[0].ErrorCode, test.want, got[0].ErrorMessage)
		if got[0].NumPartitions != -1 || got[0].TopicID != uuid.Nil {
			t.Errorf("%s: a failed topic has %d partitions and id %x", test.name, got[0].NumPartitions, got[0].TopicID)
		}
	}

	// A name that is there twice is answered once, and the others are served.
	twice := create(p, false, topicRequest("x", 1, 1), topicRequest("y", 1, 1), topicRequest("x", 2, 1))
	if len(twice) != 2 || twice[0].Topic != "x" || twice[1].Topic != "y" {
		t.Fatalf("one name twice: %+v", twice)
	}
	checkCode(t, "one name twice", twice[0].ErrorCode, kerr.InvalidRequest, twice[0].ErrorMessage)
	checkCode(t, "the other topic of that request", twice[1].ErrorCode, nil, twice[1].ErrorMessage)
	if im := c.image.Load(); im.ByName["x"] != nil || im.ByName["y"] == nil {
		t.Error("a refused topic was made, or a good one was not")
	}
}

// TestLifeOfATopic: made, seen at once, grown, deleted, gone at once; with validate_only nothing
// happens.
func TestLifeOfATopic(t *testing.T) {
	c := startCluster(t, map[string]string{"num.partitions": "3"}, 2, 3)
	p := dial(t, c.addr)
	for _, dry := range create(p, true, topicRequest("orders", 2, 2)) {
		checkCode(t, "validate only", dry.ErrorCode, nil, dry.ErrorMessage)
	}
	if c.image.Load().ByName["orders"] != nil {
		t.Fatal("validate_only made a topic")
	}

	made := create(p, false, topicRequest("orders", -1, 2, "retention.ms=60000"))[0]
	checkCode(t, "create", made.ErrorCode, nil, made.ErrorMessage)
	if made.NumPartitions != 3 || made.ReplicationFactor != 2 || made.TopicID == uuid.Nil {
		t.Errorf("made %+v", made)
	}

	shown := describeTopics(p, "orders")[0]
	if len(shown.Partitions) != 3 || shown.TopicID != made.TopicID || shown.Partitions[2].ErrorCode != 0 ||
		len(shown.Partitions[0].Replicas) != 2 {
		t.Fatalf("metadata: %+v", shown)
	}

	grow := kmsg.NewPtrCreatePartitionsRequest()
	rt := kmsg.NewCreatePartitionsRequestTopic()
	rt.Topic = "orders"
	rt.Count = 5
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{rt}
	grow.TimeoutMillis = 5000
	grown := ask[*kmsg.CreatePartitionsResponse](p, grow, 3).Topics[0]
	checkCode(t, "grow", grown.ErrorCode, nil, grown.ErrorMessage)

	for count, want := range map[int32]error{5: kerr.InvalidPartitions, 0: kerr.InvalidPartitions,
		1 << 30: kerr.PolicyViolation} {
		grow.Topics[0].Count = count
		again := ask[*kmsg.CreatePartitionsResponse](p, grow, 3).Topics[0]
		checkCode(t, "grow", again.ErrorCode, want, again.ErrorMessage)
	}
	if got := len(describeTopics(p, "orders")[0].Partitions); got != 5 {
		t.Errorf("%d partitions", got)
	}

	name := "orders"
	del := kmsg.NewPtrDeleteTopicsRequest()
	dt := kmsg.NewDeleteTopicsRequestTopic()
	dt.Topic = &name
	del.Topics = []kmsg.DeleteTopicsRequestTopic{dt}
	del.TimeoutMillis = 5000
	gone := ask[*kmsg.DeleteTopicsResponse](p, del, 6).Topics[0]
	checkCode(t, "delete", gone.ErrorCode, nil, gone.ErrorMessage)
	if gone.TopicID != made.TopicID {
		t.Errorf("deleted %x, want %x", gone.TopicID, made.TopicID)
	}

	checkCode(t, "metadata after the deletion", describeTopics(p, "orders")[0].ErrorCode, kerr.UnknownTopicOrPartition,
		nil)
	again := ask[*kmsg.DeleteTopicsResponse](p, del, 6).Topics[0]
	checkCode(t, "delete again", again.ErrorCode, kerr.UnknownTopicOrPartition, again.ErrorMessage)
}

// TestATopicNamedTwoWaysStays: who names a topic by name and by id may mean two, and neither is
// deleted.
func TestATopicNamedTwoWaysStays(t *testing.T) {
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	byID := kmsg.NewDeleteTopicsRequestTopic()
	byID.TopicID = create(p, false, topicRequest("orders", 1, 1))[0].TopicID
	byName := kmsg.NewDeleteTopicsRequestTopic()
	byName.Topic = ptr("orders")

	for _, topics := range [][]kmsg.DeleteTopicsRequestTopic{{byName, byID}, {byID, byName}, {byName, byName},
		{byID, byID}} {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.Topics = topics
		req.TimeoutMillis = 5000
		got := ask[*kmsg.DeleteTopicsResponse](p, req, 6).Topics
		if len(got) != 1 {
			t.Fatalf("%d answers", len(got))
		}
		checkCode(t, "delete", got[0].ErrorCode, kerr.InvalidRequest, got[0].ErrorMessage)
		checkCode(t, "metadata", describeTopics(p, "orders")[0].ErrorCode, nil, nil)
	}
}

// TestAutoCreate: a topic that Metadata asks for is made when both sides allow it, and the answer
// shows it: the first record is written without a retry.
func TestAutoCreate(t *testing.T) {
	c := startCluster(t, map[string]string{"auto.create.topics.enable": "true"})
	p := dial(t, c.addr)
	ask := func(allow bool, version int16, name string) int16 {
		req := metadataOf(name)
		req.AllowAutoTopicCreation = allow
		return ask[*kmsg.MetadataResponse](p, req, version).Topics[0].ErrorCode
	}

	checkCode(t, "not allowed", ask(false, 12, "events"), kerr.UnknownTopicOrPartition, nil)
	checkCode(t, "still not there", ask(false, 12, "events"), kerr.UnknownTopicOrPartition, nil)
	checkCode(t, "allowed", ask(true, 12, "events"), nil, nil)
	checkCode(t, "old client", ask(false, 1, "old"), nil, nil)
	checkCode(t, "invalid name", ask(true, 12, "no good!"), kerr.InvalidTopicException, nil)
}

// away is a metadata store that does not answer.
type away struct{ completeStore }

func (away) CreateTopics(ctx context.Context, _ []metadata.NewTopic, _ bool) ([]metadata.CreatedTopic, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// TestAutoCreateHoldsNobody: while the metadata store is away, a client that asks for topics that
// are not there gets its answers all the same.
func TestAutoCreateHoldsNobody(t *testing.T) {
	t.Parallel()
	b := newBroker(t, map[string]string{"auto.create.topics.enable": "true"})
	_, addr := startServer(t, Config{Broker: func() *config.Broker { return b }, Store: away{}})
	p := dial(t, addr)
	for i := range 2 * maxMissing {
		req := metadataOf("missing-" + strconv.Itoa(i))
		req.AllowAutoTopicCreation = true
		checkCode(t, "missing", ask[*kmsg.MetadataResponse](p, req, 12).Topics[0].ErrorCode,
			kerr.UnknownTopicOrPartition, nil)
	}
}

// TestManyMissingTopicsAtOnce: a request that names more missing topics than may wait does not end
// automatic creation for everybody after it.
func TestManyMissingTopicsAtOnce(t *testing.T) {
	m := newMissingTopics()
	var names []string
	for i := range maxMissing + 1 {
		names = append(names, "missing-"+strconv.Itoa(i))
	}
	m.enqueue(names, time.Now())
	select {
	case <-m.wake:
	default:
		t.Fatal("topics wait, and nobody is told to make them")
	}

	if waiting, _ := m.drain(time.Now()); len(waiting) != maxMissing {
		t.Errorf("%d topics wait, of %d", len(waiting), maxMissing)
	}
	if tried, _ := m.enqueue([]string{"later"}, time.Now()); tried == nil {
		t.Error("a later client is not served")
	}
}

// TestTopicsThatCannotBeMade: clients ask for them again and again; that neither loads the metadata
// nor fills the log each time.
func TestTopicsThatCannotBeMade(t *testing.T) {
	im := imageOf()
	addTopic(im, "a.b", 1, 1)
	b := newBroker(t, map[string]string{"auto.create.topics.enable": "true"})
	loads := 0
	log := &bytes.Buffer{}
	s := New(Config{Image: func() *metadata.Image { return im }, Broker: func() *config.Broker { return b },
		Registerer: prometheus.NewRegistry(),
		Refresh:    func(context.Context) error { loads++; return nil },
		Logger:     slog.New(slog.NewTextHandler(log, nil))})

	// Names that no topic may have are not even tried.
	req := metadataOf("__consumer_offsets", "no good!", "a_b")
	req.AllowAutoTopicCreation = true
	req.Version = 12
	handleMetadata(t.Context(), s, localRequest(req))
	if names, _ := s.missing.drain(time.Now()); !names["a_b"] || len(names) != 1 {
		t.Errorf("%v are to be made", names)
	}

	// One that cannot be made is asked for ten times a second for a minute.
	now := time.Now()
	s.now = func() time.Time { return now }
	failed := notCreated{}
	for range 600 { // a minute
		s.autoCreate(t.Context(), map[string]bool{"a_b": true}, failed)
		now = now.Add(notCreatedLog / 600)
	}
	if told := strings.Count(log.String(), "not created automatically"); loads != 60 || told != 1 {
		t.Errorf("%d loads, %d warnings in a minute:\n%s", loads, told, log)
	}

	if s.autoCreate(t.Context(), map[string]bool{"a_b": true}, failed); strings.Count(log.String(),
		"not created automatically") != 2 {
		t.Errorf("no warning in the next minute:\n%s", log)
	}
}

func metadataOf(names ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		rt := kmsg.NewMetadataRequestTopic()
		rt.Topic = &name
		req.Topics = append(req.Topics, rt)
	}
	return req
}

func describeTopics(p *peer, names ...string) []kmsg.MetadataResponseTopic {
	p.t.Helper()
	return ask[*kmsg.MetadataResponse](p, metadataOf(names...), 13).Topics
}

// TestProducerIDs: every id is handed out once, over several blocks and connections.
func TestProducerIDs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	seen := map[int64]bool{}
	for range 4 {
		p := dial(t, c.addr)
		for range 700 {
			resp := ask[*kmsg.InitProducerIDResponse](p, kmsg.NewPtrInitProducerIDRequest(), 4)
			if resp.ErrorCode != 0 || seen[resp.ProducerID] || resp.ProducerEpoch != 0 {
				t.Fatalf("id %d epoch %d again or %v", resp.ProducerID, resp.ProducerEpoch,
					kerr.ErrorForCode(resp.ErrorCode))
			}
			seen[resp.ProducerID] = true
		}
	}

	p := dial(t, c.addr)
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID = 5
	checkCode(t, "id without epoch", ask[*kmsg.InitProducerIDResponse](p, req, 4).ErrorCode, kerr.InvalidRequest, nil)
}

// TestElectLeaders: a partition that is not led by its preferred replica is, after an election.
func TestElectLeaders(t *testing.T) {
	c := startCluster(t, nil, 2)
	p := dial(t, c.addr)
	create(p, false, assigned("pref", []int32{1, 2}, []int32{2, 1}))

	req := kmsg.NewPtrElectLeadersRequest()
	rt := kmsg.NewElectLeadersRequestTopic()
	rt.Topic = "pref"
	rt.Partitions = []int32{0, 7}
	req.Topics = []kmsg.ElectLeadersRequestTopic{rt}
	req.TimeoutMillis = 5000
	resp := ask[*kmsg.ElectLeadersResponse](p, req, 2)
	parts := resp.Topics[0].Partitions
	checkCode(t, "led by the preferred one", parts[0].ErrorCode, kerr.ElectionNotNeeded, parts[0].ErrorMessage)
	checkCode(t, "no such partition", parts[1].ErrorCode, kerr.UnknownTopicOrPartition, parts[1].ErrorMessage)

	req.ElectionType = 9
	bad := ask[*kmsg.ElectLeadersResponse](p, req, 2)
	checkCode(t, "unknown type", bad.ErrorCode, kerr.InvalidRequest, nil)

	req.ElectionType = 0
	req.Topics = nil
	if all := ask[*kmsg.ElectLeadersResponse](p, req, 2); len(all.Topics) != 0 || all.ErrorCode != 0 {
		t.Errorf("nothing to elect anywhere: %+v", all)
	}
}

// TestChangesStandOnTheCurrentImage: what another broker has made a moment ago, and this one has
// not heard of, counts for every change.
func TestChangesStandOnTheCurrentImage(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]string{"auto.create.topics.enable": "true", "default.replication.factor": "2"})
	p := dial(t, c.addr)
	elsewhere := func(name string) { // another broker does it: the image stays as it is
		t.Helper()
		made, err := c.store.CreateTopics(t.Context(), []metadata.NewTopic{{Name: name,
			Assignment: [][]metadata.BrokerID{{1}}}}, false)
		if err != nil || made[0].Err != nil {
			t.Fatal(err, made)
		}
	}

	// Broker 2 and all topics are in the database. The image does not have them.
	epoch, err := c.store.Register(t.Context(), metadata.Registration{ID: 2, Incarnation: uuid.New(),
		Host: "broker.test", Port: 9002, Dirs: []metadata.DirID{uuid.New()}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.store.Heartbeat(t.Context(), 2, epoch, 1<<40, time.Hour); err != nil {
		t.Fatal(err)
	}

	stale := c.image.Load()
	for name, change := range map[string]func(topic string) int16{
		"create on the new broker": func(string) int16 {
			return create(p, false,
				topicRequest("two", 1, 2))[0].ErrorCode
		},
		"create automatically": func(string) int16 {
			req := metadataOf("automatic")
			req.AllowAutoTopicCreation = true
			_ = ask[*kmsg.MetadataResponse](p, req, 12)
			eventually(t, "the topic", func() bool { return describeTopics(p, "automatic")[0].ErrorCode == 0 })
			return 0
		},
		"alter configs": func(topic string) int16 {
			return alterConfigs(p, topicResource, topic, configOp{"retention.ms", opSet, ptr("1000")})
		},
		"replace configs": func(topic string) int16 {
			req := kmsg.NewPtrAlterConfigsRequest()
			res := kmsg.NewAlterConfigsRequestResource()
			res.ResourceType = topicResource
			res.ResourceName = topic
			req.Resources = append(req.Resources, res)
			return ask[*kmsg.AlterConfigsResponse](p, req, 2).Resources[0].ErrorCode
		},
		"reassign": func(topic string) int16 {
			return alterReassignments(p, 1, true, alteration{topic, 0, []int32{1, 2}})[0].ErrorCode
		},
		"add partitions": func(topic string) int16 {
			req := kmsg.NewPtrCreatePartitionsRequest()
			rt := kmsg.NewCreatePartitionsRequestTopic()
			rt.Topic = topic
			rt.Count = 2
			req.Topics = append(req.Topics, rt)
			req.TimeoutMillis = 5000
			return ask[*kmsg.CreatePartitionsResponse](p, req, 3).Topics[0].ErrorCode
		},
		"delete": func(topic string) int16 {
			req := kmsg.NewPtrDeleteTopicsRequest()
			dt := kmsg.NewDeleteTopicsRequestTopic()
			dt.Topic = &topic
			req.Topics = append(req.Topics, dt)
			req.TimeoutMillis = 5000
			return ask[*kmsg.DeleteTopicsResponse](p, req, 6).Topics[0].ErrorCode
		},
	} {
		topic := strings.ReplaceAll(name, " ", "-")
		elsewhere(topic)
		c.image.Store(stale)
		checkCode(t, name, change(topic), nil, nil)
	}
}

// TestUnregisterBroker: Kafka's answer for a broker that is not there; a refusal that says what to
// do; and a broker that is gone from the list.
func TestUnregisterBroker(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil, 2)
	p := dial(t, c.addr)
	unregister := func(id int32) *kmsg.UnregisterBrokerResponse {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		return ask[*kmsg.UnregisterBrokerResponse](p, req, 0)
	}

	unknown := unregister(99)
	checkCode(t, "unknown", unknown.ErrorCode, kerr.BrokerIDNotRegistered, unknown.ErrorMessage)
	if *unknown.ErrorMessage != "Broker ID 99 is not currently registered" {
		t.Error(*unknown.ErrorMessage)
	}

	active := unregister(2)
	checkCode(t, "active", active.ErrorCode, kerr.InvalidRequest, active.ErrorMessage)
	if !strings.Contains(*active.ErrorMessage, "stop it first") {
		t.Error(*active.ErrorMessage)
	}

	if err := c.store.Unregister(t.Context(), 2, c.image.Load().Brokers[2].Epoch); err != nil {
		t.Fatal(err)
	}
	gone := unregister(2)
	checkCode(t, "stopped", gone.ErrorCode, nil, gone.ErrorMessage)
	if c.image.Load().Brokers[2] != nil {
		t.Error("still there")
	}
}
