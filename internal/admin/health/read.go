package health

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/configfile"
	"varve/internal/visible"
	"varve/metadata"
	"varve/metadata/postgres"
)

// StatusTimeout bounds the reading of a cluster's state.
const StatusTimeout = 15 * time.Second

// troubleTimeout is how long a broker may take to find out whether Postgres serves it.
const troubleTimeout = 8 * time.Second

// levelTimeout is how long a broker may take to tell the feature level.
const levelTimeout = 4 * time.Second

// FromPostgres reads the state from the metadata. cfg has the default of min.insync.replicas, for
// topics and clusters that do not set it.
func FromPostgres(ctx context.Context, cfg *config.Broker, store *postgres.Store) (State, error) {
	im, err := store.Snapshot(ctx)
	if err != nil {
		return State{}, err
	}
	sessions, err := store.Sessions(ctx)
	if err != nil {
		return State{}, err
	}

	effective := cfg.WithDynamic(im.BrokerConfigs[metadata.NoBroker], nil)
	return State{
		Image:          im,
		level:          levelOfImage(im),
		Sessions:       sessions.Brokers,
		Trouble:        sessions.Trouble,
		ControllerLive: sessions.Controller.After(sessions.Now),
		MinISR: func(overrides map[string]string) int {
			return int(effective.Topic(overrides).MinInsyncReplicas)
		},
	}, nil
}

// FromBrokers reads the state from the brokers that a client reaches.
func FromBrokers(ctx context.Context, cl *kgo.Client) (State, error) {
	admin := kadm.NewClient(cl)
	reported, err := admin.Metadata(ctx)
	if err != nil {
		return State{}, err
	}
	names := reported.Topics.Names()
	im := ImageFromMetadata(reported)
	if err := addMinISR(ctx, admin, im, names); err != nil {
		return State{}, err
	}

	if err := addDeleted(ctx, cl, im); err != nil {
		return State{}, err
	}

	// addMinISR has put the effective value of each topic among its overrides.
	minISR := func(overrides map[string]string) int {
		n, _ := strconv.Atoi(overrides["min.insync.replicas"])
		return n
	}
	im.PendingRestore = askForPendingRestore(ctx, cl)
	level, _ := askForLevel(ctx, admin) // the report says that it is unknown
	return State{Image: im, MinISR: minISR, level: level, ControllerLive: reported.Controller >= 0,
		Trouble: askForTrouble(ctx, cl, im.Brokers), transactions: askForTransactions(ctx, admin)}, nil
}

// addDeleted adds the deleted topics that still have replicas to im.
func addDeleted(ctx context.Context, cl *kgo.Client, im *metadata.Image) (err error) {
	req := kmsg.NewPtrMetadataRequest()
	visible.AskForDeleted(&req.UnknownTags)

	// The client would rebuild the request without its tags, unless it goes to a certain broker.
	for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
		var resp *kmsg.MetadataResponse
		if resp, err = req.RequestWith(ctx, cl.Broker(int(id))); err != nil {
			continue
		}
		for _, t := range resp.Topics {
			if t.Topic == nil || !metadata.IsHidden(*t.Topic) {
				continue
			}
			topic := &metadata.Topic{ID: t.TopicID, Name: *t.Topic}
			for _, p := range t.Partitions {
				detail := kadm.PartitionDetail{Partition: p.Partition, Leader: p.Leader, Replicas: p.Replicas}
				topic.Partitions = append(topic.Partitions, partitionFromMetadata(detail))
			}
			im.Topics[topic.ID] = topic
		}
		return nil
	}
	return err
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

// askForTrouble asks all brokers at the same time whether something keeps them from Postgres. It
// returns an entry for each that says so.
func askForTrouble(ctx context.Context, cl *kgo.Client,
	brokers map[metadata.BrokerID]*metadata.Broker) map[metadata.BrokerID]string {
	var found struct {
		sync.Mutex
		trouble map[metadata.BrokerID]string
	}
	found.trouble = map[metadata.BrokerID]string{}

	// A broker that is kept from Postgres may take troubleTimeout to respond. If they were asked
	// one after the other, two of them would use up StatusTimeout.
	var asking sync.WaitGroup
	for id := range brokers {
		asking.Go(func() {
			if keptFromPostgres(ctx, cl.Broker(int(id))) {
				found.Lock()
				defer found.Unlock()
				found.trouble[id] = "its log says by what"
			}
		})
	}
	asking.Wait()
	return found.trouble
}

// keptFromPostgres returns true if something keeps a broker from Postgres. To find out, it has the
// broker check whether a topic could be made, for which the broker asks Postgres. The topic is not
// made. It returns false for a broker that does not respond at all.
func keptFromPostgres(ctx context.Context, broker *kgo.Broker) bool {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = "varve-cluster-status"
	topic.NumPartitions = 1
	topic.ReplicationFactor = 1
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	req.ValidateOnly = true
	req.TimeoutMillis = int32(troubleTimeout.Milliseconds())

	response, err := broker.Request(ctx, req)
	if err != nil {
		return false
	}

	// A broker that cannot reach Postgres responds with one of these two codes. Other errors tell
	// nothing about Postgres.
	for _, t := range response.(*kmsg.CreateTopicsResponse).Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); errors.Is(err, kerr.NotController) ||
			errors.Is(err, kerr.RequestTimedOut) {
			return true
		}
	}
	return false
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

// addMinISR asks for the effective min.insync.replicas of the topics with these names, and enters
// it in their configurations.
func addMinISR(ctx context.Context, admin *kadm.Client, im *metadata.Image, names []string) error {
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

// ReadImage returns the cluster's metadata.
func ReadImage(ctx context.Context, cfg *config.Broker) (*metadata.Image, error) {
	if cfg.MetadataURL == "" {
		return nil, configfile.ErrNoPostgres
	}
	ctx, cancel := context.WithTimeout(ctx, StatusTimeout)
	defer cancel()
	store, err := postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL})
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	defer store.Close()
	return store.Snapshot(ctx)
}
