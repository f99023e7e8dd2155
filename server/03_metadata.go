package server

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/offsetsfeed"
	"varve/internal/protocol"
	"varve/metadata"
)

var _ = register(api{key: kmsg.Metadata, asks: true, min: 0, max: 13,
	needs: rights{{toDescribe, onTopic}, {toCreate, onCluster}, {toCreate, onTopic}}, handle: handleMetadata})

// metadataListenerVersion is the first version of Metadata whose clients know LISTENER_NOT_FOUND.
const metadataListenerVersion = 6

// handleMetadata answers at once, unless topics are missing that are created automatically. The
// client is about to use them, so the answer waits until they are there.
func handleMetadata(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.MetadataRequest)
	if err := checkMetadataTopics(req); err != nil {
		return answer(refuseMetadata(req, err))
	}

	resp, missing := s.describeMetadata(r)
	if len(missing) == 0 {
		return answer(resp)
	}

	// Partitions that are created for a Metadata request count against the client's quota, as those
	// of CreateTopics do.
	partitions := len(missing) * int(s.cfg.Broker().NumPartitions)
	if r.bill.chargeMutations(partitions, true) != nil {
		return answer(resp) // the client asks again
	}

	tried, patience := s.missing.enqueue(missing, s.now())
	if patience <= 0 {
		return answer(resp)
	}

	// If the topics are there in time, the client learns who leads them. Otherwise it hears
	// that they are unknown, and asks again.
	return reply{forNews: true, wait: func(ctx context.Context) reply {
		select {
		case <-tried:
			resp, _ = s.describeMetadata(r)
		case <-time.After(patience):
		case <-ctx.Done():
		}
		return answer(resp)
	}}
}

// autoCreates returns true if the topics that a request names are to be created when they are
// missing: both the broker's settings and the client want it.
func (s *Server) autoCreates(req *kmsg.MetadataRequest) bool {
	return s.cfg.Broker().AutoCreateTopics && (req.AllowAutoTopicCreation || req.Version < 4)
}

// checkMetadataTopics refuses a topic that has neither name nor id, and before version 12 one that
// has an id or no name.
func checkMetadataTopics(req *kmsg.MetadataRequest) *kerr.Error {
	byID := byTopicID(req)
	for i := range req.Topics {
		noID := req.Topics[i].TopicID == uuid.Nil
		switch {
		case req.Version < 12 && (req.Topics[i].Topic == nil || !noID):
			return kerr.InvalidRequest
		case req.Topics[i].Topic == nil && noID && !byID:
			return kerr.UnknownServerError // Kafka fails over it
		}
	}
	return nil
}

// byTopicID returns true if a request names topics by id. Then Kafka passes over those that it
// names otherwise.
func byTopicID(req *kmsg.MetadataRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != uuid.Nil })
}

// refuseMetadata answers a request that is not served at all: the error stands at each topic, and
// from version 13 on for the whole.
func refuseMetadata(req *kmsg.MetadataRequest, err *kerr.Error) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	resp.ControllerID = -1
	if req.Version >= 13 {
		resp.ErrorCode = err.Code
	}

	for _, t := range req.Topics {
		rt := kmsg.NewMetadataResponseTopic()
		rt.Topic = t.Topic

		// Before version 12 the name in an answer cannot be null.
		if rt.Topic == nil {
			rt.Topic = new(string)
		}
		rt.TopicID = t.TopicID
		rt.ErrorCode = err.Code
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// describeMetadata answers from the newest image. missing are the topics that are to be created.
func (s *Server) describeMetadata(r *request) (resp *kmsg.MetadataResponse, missing []string) {
	req := r.Request.(*kmsg.MetadataRequest)
	im := s.cfg.Image()
	resp = kmsg.NewPtrMetadataResponse()

	// A client may connect to any broker of this list, so it has only live ones.
	for _, b := range liveBrokers(im) {
		at, found := b.Endpoint(r.listener)
		if !found {
			continue // this client cannot reach it
		}

		mb := kmsg.NewMetadataResponseBroker()
		mb.NodeID = int32(b.ID)
		mb.Host = at.Host
		mb.Port = at.Port
		mb.Rack = optional(b.Rack)
		resp.Brokers = append(resp.Brokers, mb)
	}

	resp.ClusterID = new(clusterID(im.ClusterID))
	resp.ControllerID = int32(controller(im))
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = s.operationsOnCluster(r)
	}

	// A topic that is not there may be made, unless it is one of Kafka's own.
	wanted := wantedTopics(im, req)
	resp.Topics = make([]kmsg.MetadataResponseTopic, 0, len(wanted))
	for _, w := range wanted {
		// A client that asks for all topics does not hear of those that it may not see.
		if w.listed && s.hidden(r, w) {
			continue
		}
		rt, toBeMade := s.describeWanted(r, im, w)
		if toBeMade {
			missing = append(missing, *w.name)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp, missing
}

// describeWanted answers for one topic that a request asks for. toBeMade is true if the topic is
// missing and is to be created.
func (s *Server) describeWanted(r *request, im *metadata.Image, w topicRef) (rt kmsg.MetadataResponseTopic,
	toBeMade bool) {
	req := r.Request.(*kmsg.MetadataRequest)
	switch {
	case s.hidden(r, w):
		s.auditRefusal(r, toDescribe, aTopic(w.called()))
		return forbiddenTopic(w), false
	case w.topic != nil:
		rt = describeTopic(im, w.topic, r.listener, req.Version)
		if protocol.BucketInSync.In(&req.UnknownTags) {
			for i, p := range w.topic.Partitions {
				_ = protocol.BucketInSync.SetJSON(&rt.Partitions[i].UnknownTags, p.BucketInSync) // always encodes
			}
		}
	default:
		rt = refuseTopic(w)
	}

	// Only a name that a topic may have gets UNKNOWN_TOPIC_OR_PARTITION: see refuseTopic.
	toBeMade = rt.ErrorCode == kerr.UnknownTopicOrPartition.Code && !reservedTopics[*rt.Topic] && s.autoCreates(req)
	if toBeMade && !s.mayCreate(r, *rt.Topic) {
		s.auditRefusal(r, toCreate, aTopic(*rt.Topic))
		return forbiddenTopic(w), false
	}

	// Monitors expect the offsets topic to exist, so they neither ask for its creation nor may create it.
	if w.topic == nil && s.readsOffsetsTopic(r, w.called()) {
		toBeMade = offsetsfeed.CanCreate(im)
	}

	if req.IncludeTopicAuthorizedOperations && rt.Topic != nil {
		rt.AuthorizedOperations = s.authorizedOperations(r, aTopic(*rt.Topic))
	}
	return rt, toBeMade
}

// A topicRef is one topic that a request names, and the topic if there is one.
type topicRef struct {
	name   *string // nil: it was named by id
	id     uuid.UUID
	topic  *metadata.Topic
	listed bool // it was not named: the request asks for all topics
}

// called returns the name of the topic; empty: it was named by an id that nobody has.
func (w topicRef) called() string {
	switch {
	case w.topic != nil:
		return w.topic.Name
	case w.name != nil:
		return *w.name
	}
	return ""
}

// hidden returns true if the client may not see a topic that a request asks for. Ids that nobody
// has are no secret.
func (s *Server) hidden(r *request, w topicRef) bool {
	if w.topic == nil && w.name == nil {
		return false
	}
	return !s.allows(r, toDescribe, aTopic(w.called()))
}

// mayCreate returns true if the client may make a topic: any one, or one with this name.
func (s *Server) mayCreate(r *request, name string) bool {
	return s.allows(r, toCreate, theCluster) || s.allows(r, toCreate, aTopic(name))
}

// forbiddenTopic answers for a topic that the client may not see. It tells nothing but what the
// client has said.
func forbiddenTopic(w topicRef) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	rt.Topic = w.name
	rt.TopicID = w.id
	rt.ErrorCode = kerr.TopicAuthorizationFailed.Code
	return rt
}

// wantedTopics lists the topics that a Metadata request asks for, each once, or all.
func wantedTopics(im *metadata.Image, req *kmsg.MetadataRequest) []topicRef {
	// Null asks for all topics. Version 0 cannot send null: there an empty list does.
	if req.Topics == nil || req.Version == 0 && len(req.Topics) == 0 {
		all := make([]topicRef, 0, len(im.ByName))
		for _, name := range slices.Sorted(maps.Keys(im.ByName)) {
			if !metadata.IsHidden(name) {
				all = append(all, topicRef{topic: im.ByName[name], listed: true})
			}
		}
		return all
	}

	type key struct {
		name string
		id   uuid.UUID
	}
	seen := make(map[key]bool, len(req.Topics))
	wanted := make([]topicRef, 0, len(req.Topics))
	byID := byTopicID(req)
	for _, t := range req.Topics {
		var w topicRef
		var k key
		switch {
		case !byID:
			w = topicRef{name: t.Topic, topic: im.ByName[*t.Topic]}
			k = key{name: *t.Topic}
		case t.TopicID != uuid.Nil:
			w = topicRef{id: t.TopicID}
			if topic := im.Topics[t.TopicID]; topic.IsVisible() {
				w.topic = topic
			}
			k = key{id: t.TopicID}
		default:
			continue
		}

		if !seen[k] {
			seen[k] = true
			wanted = append(wanted, w)
		}
	}
	return wanted
}

// refuseTopic answers for a topic that is not there. One that may be created is unknown, too: the
// client asks again.
func refuseTopic(w topicRef) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	rt.Topic = w.name
	switch {
	case w.name == nil:
		rt.TopicID = w.id
		rt.ErrorCode = kerr.UnknownTopicID.Code
	case CheckTopicName(*w.name) != nil:
		rt.ErrorCode = kerr.InvalidTopicException.Code
	default:
		rt.ErrorCode = kerr.UnknownTopicOrPartition.Code
	}
	return rt
}

// describeTopic describes a topic with all its partitions, as a version of Metadata shows them to
// clients of a listener.
func describeTopic(im *metadata.Image, t *metadata.Topic, listener string,
	version int16) kmsg.MetadataResponseTopic {
	rt := kmsg.NewMetadataResponseTopic()
	rt.Topic = &t.Name
	rt.TopicID = t.ID
	rt.IsInternal = t.IsInternal()
	rt.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		rp := &rt.Partitions[i]
		rp.Default()
		rp.Partition = int32(i)
		rp.LeaderEpoch = p.LeaderEpoch

		// Older clients do not know LISTENER_NOT_FOUND. They ask again after either error.
		rp.Leader, rp.ErrorCode = leaderOf(im, p, listener)
		if rp.ErrorCode == kerr.ListenerNotFound.Code && version < metadataListenerVersion {
			rp.ErrorCode = kerr.LeaderNotAvailable.Code
		}

		rp.Replicas = brokerIDs(p.Replicas)
		rp.ISR = brokerIDs(p.ISR)
		rp.OfflineReplicas = offlineReplicas(im, p)
		if version == 0 {
			hideFencedReplicas(im, rp)
		}
	}
	return rt
}

// hideFencedReplicas leaves out the replicas that are not in the list of brokers: version 0 of
// Metadata has no list of replicas that are offline.
func hideFencedReplicas(im *metadata.Image, rp *kmsg.MetadataResponseTopicPartition) {
	fenced := func(id int32) bool {
		b := im.Brokers[metadata.BrokerID(id)]
		return b == nil || b.Fenced
	}

	before := len(rp.Replicas) + len(rp.ISR)
	rp.Replicas = slices.DeleteFunc(rp.Replicas, fenced)
	rp.ISR = slices.DeleteFunc(rp.ISR, fenced)

	// The error tells the client that the lists are not complete.
	if rp.ErrorCode == 0 && len(rp.Replicas)+len(rp.ISR) < before {
		rp.ErrorCode = kerr.ReplicaNotAvailable.Code
	}
}

// leaderOf returns the leader that clients of a listener may go to, or -1 and an error code.
// LEADER_NOT_AVAILABLE: there is none, or it is fenced. LISTENER_NOT_FOUND: it has no such
// listener.
func leaderOf(im *metadata.Image, p *metadata.Partition, listener string) (int32, int16) {
	b := im.Brokers[p.Leader]
	if b == nil || b.Fenced {
		return int32(metadata.NoBroker), kerr.LeaderNotAvailable.Code
	}
	if _, found := b.Endpoint(listener); !found {
		return int32(metadata.NoBroker), kerr.ListenerNotFound.Code
	}
	return int32(p.Leader), 0
}

// offlineReplicas returns the replicas whose broker is gone or fenced, or has lost the directory
// that held them.
func offlineReplicas(im *metadata.Image, p *metadata.Partition) []int32 {
	offline := []int32{}
	for i, r := range p.Replicas {
		if im.ReplicaOffline(p, i) {
			offline = append(offline, int32(r))
		}
	}
	return offline
}

// liveBrokers lists the unfenced brokers by id.
func liveBrokers(im *metadata.Image) []*metadata.Broker {
	live := make([]*metadata.Broker, 0, len(im.Brokers))
	for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
		if b := im.Brokers[id]; !b.Fenced {
			live = append(live, b)
		}
	}
	return live
}

// controller returns the broker that clients send admin requests to. Any broker executes them, so
// while no lease is held the first live one will do.
func controller(im *metadata.Image) metadata.BrokerID {
	if im.Live(im.Controller) {
		return im.Controller
	}
	if live := liveBrokers(im); len(live) > 0 {
		return live[0].ID
	}
	return metadata.NoBroker
}

// clusterID writes the id of the cluster as Kafka writes its own: base64 for URLs, 22 characters.
func clusterID(id uuid.UUID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func brokerIDs(ids []metadata.BrokerID) []int32 {
	out := make([]int32, len(ids))
	for i, id := range ids {
		out[i] = int32(id)
	}
	return out
}

// optional returns a nullable string: null if s is empty.
func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
