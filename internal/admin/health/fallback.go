package health

import (
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/aclprobe"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// troubleTimeout is how long a broker may take to find out whether Postgres serves it.
const troubleTimeout = 8 * time.Second

// fromKafkaAPI reads as much of the state as Kafka's own requests tell, for brokers that give no assessment.
func fromKafkaAPI(ctx context.Context, cl *kgo.Client) (State, error) {
	admin := kadm.NewClient(cl)
	reported, err := admin.Metadata(ctx)
	if err != nil {
		return State{}, err
	}
	s := State{Image: ImageFromMetadata(reported), ControllerLive: reported.Controller >= 0,
		MinISR: func(overrides map[string]string) int { // see addMinISR
			n, _ := strconv.Atoi(overrides["min.insync.replicas"])
			return n
		}}

	addMoves(ctx, cl, s.Image)
	if err := addMinISR(ctx, admin, s.Image); errors.Is(err, kerr.TopicAuthorizationFailed) {
		s.Incomplete = "min.insync.replicas is unknown: this user lacks DescribeConfigs on some topics"
	} else if err != nil {
		return State{}, err
	}
	if err := aclprobe.SeesAll(ctx, cl); err != nil {
		s.Incomplete = err.Error()
	}
	s.Level, _ = askForLevel(ctx, admin) // the report says that it is unknown
	s.askForTrouble(ctx, cl)
	return s, nil
}

// ImageFromMetadata makes an image of what a broker tells clients.
func ImageFromMetadata(reported kadm.Metadata) *metadata.Image {
	im := &metadata.Image{
		Version:    -1, // brokers do not tell clients
		Controller: metadata.BrokerID(reported.Controller),
		Brokers:    map[metadata.BrokerID]*metadata.Broker{},
		Topics:     map[metadata.TopicID]*metadata.Topic{},
	}
	// Kafka writes the ids of clusters in this way. An id that is written otherwise is left out:
	// the report only shows it.
	if id, err := base64.RawURLEncoding.DecodeString(reported.Cluster); err == nil {
		im.ClusterID, _ = uuid.FromBytes(id)
	}

	for _, b := range reported.Brokers {
		rack := ""
		if b.Rack != nil {
			rack = *b.Rack
		}
		id := metadata.BrokerID(b.NodeID)
		im.Brokers[id] = &metadata.Broker{ID: id, Host: b.Host, Port: b.Port, Rack: rack}
	}

	for _, t := range reported.Topics {
		topic := &metadata.Topic{ID: metadata.TopicID(t.ID), Name: t.Topic, Configs: map[string]string{}}
		for _, p := range t.Partitions.Sorted() {
			topic.Partitions = append(topic.Partitions, partitionFromMetadata(p))
		}
		im.Topics[topic.ID] = topic
	}
	return im
}

// askForTrouble has each broker validate a new topic, for which it needs Postgres. No topic is made.
// They are asked at once, since each may take troubleTimeout.
func (s *State) askForTrouble(ctx context.Context, cl *kgo.Client) {
	s.Trouble = map[metadata.BrokerID]string{}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for id := range s.Image.Brokers {
		asking.Go(func() {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.Topics = []kmsg.CreateTopicsRequestTopic{
				{Topic: "varve-cluster-status", NumPartitions: 1, ReplicationFactor: 1}}
			req.ValidateOnly = true
			req.TimeoutMillis = int32(troubleTimeout.Milliseconds())
			resp, err := req.RequestWith(ctx, cl.Broker(int(id)))

			mu.Lock()
			defer mu.Unlock()
			if err != nil || len(resp.Topics) == 0 {
				s.Unreachable = append(s.Unreachable, id)
				s.troubleUnknown = "not all brokers respond"
				return
			}
			switch resp.Topics[0].ErrorCode {
			case kerr.NotController.Code, kerr.RequestTimedOut.Code:
				s.Trouble[id] = "its log says by what"
			case kerr.TopicAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code:
				s.troubleUnknown = "without the brokers' assessment, this check needs Create on the cluster"
			}
		})
	}
	asking.Wait()
}

// partitionFromMetadata makes a partition of what a broker tells clients. Clients do not hear of
// log directories. So an offline replica gets the id of a directory that no broker has, and the
// report says that its directory is not online.
func partitionFromMetadata(p kadm.PartitionDetail) *metadata.Partition {
	out := &metadata.Partition{Leader: metadata.BrokerID(p.Leader), LeaderEpoch: p.LeaderEpoch}
	out.TopicPartition.Partition = p.Partition
	for _, id := range p.Replicas {
		dir := uuid.Nil
		if slices.Contains(p.OfflineReplicas, id) {
			dir = uuid.Max
		}
		out.Replicas = append(out.Replicas, metadata.BrokerID(id))
		out.Dirs = append(out.Dirs, dir)
	}
	for _, id := range p.ISR {
		out.ISR = append(out.ISR, metadata.BrokerID(id))
	}
	return out
}

// addMoves enters the running reassignments. Without Describe on the cluster, new replicas count as out of sync.
func addMoves(ctx context.Context, cl *kgo.Client, im *metadata.Image) {
	moves, _ := kafkaops.ListMoves(ctx, cl, nil)
	byName := map[kafkaops.PartitionName]kafkaops.Move{}
	for _, m := range moves {
		byName[m.Name()] = m
	}
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			m := byName[kafkaops.PartitionName{Topic: t.Name, Partition: p.Partition}]
			p.Adding = convertIDs[metadata.BrokerID](m.Adding())
			p.Removing = convertIDs[metadata.BrokerID](m.Removing())
		}
	}
}

// addMinISR asks for the effective min.insync.replicas of the topics that lack replicas, and enters
// it in their configurations.
func addMinISR(ctx context.Context, admin *kadm.Client, im *metadata.Image) error {
	var names []string
	for _, t := range im.Topics {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.ISR) < len(p.Replicas) }) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	described, err := admin.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return err
	}

	effective := map[string]string{}
	for _, r := range described {
		for _, c := range r.Configs {
			if c.Key == "min.insync.replicas" {
				effective[r.Name] = c.MaybeValue()
			}
		}
	}

	for _, t := range im.Topics {
		t.Configs["min.insync.replicas"] = effective[t.Name]
	}
	return nil
}
