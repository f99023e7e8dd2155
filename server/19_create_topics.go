package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.CreateTopics, asks: true, min: 2, max: 7, current: true,
	needs:  rights{{toCreate, onCluster}, {toCreate, onTopic}, {toDescribeConfigs, onTopic}},
	handle: handleCreateTopics})

// createQuotaVersion is the first version of CreateTopics whose clients know
// THROTTLING_QUOTA_EXCEEDED (KIP-599).
const createQuotaVersion = 6

// TopicStore changes topics. Index i of a result belongs to item i. Failures of items have a
// *kerr.Error.
type TopicStore interface {
	CreateTopics(ctx context.Context, topics []metadata.NewTopic, validateOnly bool) ([]metadata.CreatedTopic, error)
	DeleteTopics(ctx context.Context, topics []metadata.TopicRef) ([]error, error)
	AddPartitions(ctx context.Context, topic string, added [][]metadata.BrokerID, from int, validateOnly bool) error
}

func handleCreateTopics(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.CreateTopicsRequest)
	resp := kmsg.NewPtrCreateTopicsResponse()
	plan := newTopicPlan(s.cfg.Image(), s.cfg.Broker(), len(req.Topics))
	given := make(map[string][]kmsg.CreateTopicsRequestTopicConfig, len(req.Topics))
	for t, n := range distinct(req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic }) {
		given[t.Topic] = t.Configs

		// A topic that is refused is answered like this. The others are filled in below.
		rt := kmsg.NewCreateTopicsResponseTopic()
		rt.Topic = t.Topic
		rt.NumPartitions = -1
		rt.ReplicationFactor = -1
		rt.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
		resp.Topics = append(resp.Topics, rt)

		if n > 1 {
			plan.failed[t.Topic] = kafkaerr.New(kerr.InvalidRequest, "Duplicate topic name.")
			continue
		}
		if !s.mayCreate(r, t.Topic) {
			s.auditRefusal(r, toCreate, aTopic(t.Topic))
			plan.failed[t.Topic] = forbidCreation(r, t.Topic)
			continue
		}
		plan.add(*t)
	}

	// The quota is charged after the checks: a topic that is refused costs its client nothing.
	plan.charge(r.bill, req.Version >= createQuotaVersion)
	plan.evenOut()

	// The client's next request may go to any broker, so the topics are led when it is answered.
	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()
	outcomes := s.createTopics(ctx, plan.topics, req.ValidateOnly)
	if !req.ValidateOnly {
		s.awaitLed(ctx, madeTopics(plan.topics, outcomes))
	}

	// What was planned is in the order of the answer, without the topics that failed before.
	planned := 0
	for i := range resp.Topics {
		rt := &resp.Topics[i]
		err := plan.failed[rt.Topic]
		if err == nil {
			outcome := outcomes[planned]
			topic := plan.topics[planned]
			planned++
			err = outcome.Err
			if err == nil {
				plan.describe(rt, outcome.ID, topic, s.cfg.Self)
				showAsWritten(rt, given[rt.Topic])
				if !s.allows(r, toDescribeConfigs, aTopic(rt.Topic)) {
					hideConfigs(rt)
				}
			}
		}
		rt.ErrorCode = s.code(err)
		rt.ErrorMessage = explain(err)
	}
	return answer(resp)
}

// hideConfigs takes out of an answer what the client may not see of the topic that it has made.
func hideConfigs(t *kmsg.CreateTopicsResponseTopic) {
	t.ConfigErrorCode = kerr.TopicAuthorizationFailed.Code
	t.NumPartitions = -1
	t.ReplicationFactor = -1
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
}

// showAsWritten shows the settings that a request gave as it wrote them: Kafka cleans them only
// later, when it describes them.
func showAsWritten(t *kmsg.CreateTopicsResponseTopic, given []kmsg.CreateTopicsRequestTopicConfig) {
	for _, g := range given {
		i := slices.IndexFunc(t.Configs, func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == g.Name })
		if i >= 0 {
			t.Configs[i].Value = g.Value
		}
	}
}

// createTopics creates topics and reloads the image, so that the next request to this broker sees
// them. The outcome of topic i is at index i. If the whole failed, it is the same error for all.
func (s *Server) createTopics(ctx context.Context, topics []metadata.NewTopic,
	validateOnly bool) []metadata.CreatedTopic {
	if len(topics) == 0 {
		return nil
	}

	outcomes, err := s.store.CreateTopics(ctx, topics, validateOnly)
	if err != nil {
		return slices.Repeat([]metadata.CreatedTopic{{Err: err}}, len(topics))
	}
	if !validateOnly {
		s.refresh(ctx)
	}
	return outcomes
}

// madeTopics returns those of topics that were created.
func madeTopics(topics []metadata.NewTopic, outcomes []metadata.CreatedTopic) []newPartitions {
	var made []newPartitions
	for i, o := range outcomes {
		if o.Err == nil {
			made = append(made, newPartitions{topic: topics[i].Name})
		}
	}
	return made
}
