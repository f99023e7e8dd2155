package server

import (
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DeleteTopics, asks: true, min: 1, max: 6, current: true,
	needs:  rights{{toDelete, onTopic}},
	handle: handleDeleteTopics})

// deleteQuotaVersion is the first version of DeleteTopics whose clients know
// THROTTLING_QUOTA_EXCEEDED (KIP-599).
const deleteQuotaVersion = 5

func handleDeleteTopics(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DeleteTopicsRequest)
	resp := kmsg.NewPtrDeleteTopicsResponse()
	im := s.cfg.Image()
	asked := distinctDeletions(req)
	alsoByName := s.namedTwoWays(r, im, asked)

	// All that can be deleted is deleted in one call. refs[i] is resp.Topics[places[i]].
	var refs []metadata.TopicRef
	var places []int
	for _, t := range asked {
		if t.Topic == nil && t.count == 1 && alsoByName[t.TopicID] {
			continue // its name is answered for both
		}
		rt := kmsg.NewDeleteTopicsResponseTopic()
		rt.Topic = t.Topic
		rt.TopicID = t.TopicID
		ref, err := s.checkDeletion(im, t, req.Version)

		// Without the right the client must not learn from another error whether the topic exists.
		if refusal := s.authorizeDeletion(r, t, ref); refusal != nil {
			err = refusal
		}
		if err == nil && t.Topic != nil && alsoByName[ref.ID] {
			rt.TopicID = ref.ID
			err = kafkaerr.New(kerr.InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
		}
		if err == nil {
			err = r.bill.chargeMutations(len(im.Topics[ref.ID].Partitions), req.Version >= deleteQuotaVersion)
		}

		if err == nil {
			refs = append(refs, ref)
			places = append(places, len(resp.Topics))
			rt.Topic = &ref.Name
			rt.TopicID = ref.ID
		}
		rt.ErrorCode = s.code(err)
		rt.ErrorMessage = explain(err)
		resp.Topics = append(resp.Topics, rt)
	}
	if len(refs) == 0 {
		return answer(resp)
	}

	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()
	errs, err := s.store.DeleteTopics(withCause(ctx, r), refs)

	// The answer has no place for an error of the whole call, so each topic has it.
	for i, place := range places {
		outcome := err
		if err == nil {
			outcome = errs[i]
		}
		resp.Topics[place].ErrorCode = s.code(outcome)
		resp.Topics[place].ErrorMessage = explain(outcome)
	}
	s.refresh(ctx)
	return answer(resp)
}

// authorizeDeletion refuses a client that has no right to delete a topic, or to hear that there is
// none (ControllerApis.deleteTopics). ref is the topic that t names, empty if there is none.
func (s *Server) authorizeDeletion(r *request, t *deletion, ref metadata.TopicRef) error {
	exists := ref.Name != ""
	name := ref.Name
	if !exists && t.Topic != nil {
		name = *t.Topic
	}
	if name == "" || s.allows(r, toDelete, theCluster) { // without a name: an id that nobody has
		return nil
	}
	if s.allows(r, toDescribe, aTopic(name)) && (!exists || s.allows(r, toDelete, aTopic(name))) {
		return nil
	}
	s.auditRefusal(r, toDelete, aTopic(name))

	// The sentence is the same whether the topic exists or not.
	lacking := toDelete
	if s.allows(r, toDelete, aTopic(name)) {
		lacking = toDescribe
	}
	if t.Topic == nil {
		return forbidTopic(r, lacking, "")
	}
	return forbid(r, lacking, aTopic(*t.Topic))
}

// A deletion is one topic of a request, named by name or by id, with how often it is there.
type deletion struct {
	kmsg.DeleteTopicsRequestTopic
	count int
}

// distinctDeletions lists each topic of a request once. Versions up to 5 have a list of names only.
func distinctDeletions(req *kmsg.DeleteTopicsRequest) []*deletion {
	asked := req.Topics
	for _, name := range req.TopicNames {
		t := kmsg.NewDeleteTopicsRequestTopic()
		t.Topic = &name
		asked = append(asked, t)
	}

	type key struct {
		name string
		id   uuid.UUID
	}
	var out []*deletion
	for t, n := range distinct(asked, func(t *kmsg.DeleteTopicsRequestTopic) key {
		if t.Topic == nil {
			return key{id: t.TopicID}
		}
		return key{*t.Topic, t.TopicID}
	}) {
		out = append(out, &deletion{*t, n})
	}
	return out
}

// namedTwoWays returns the topics that a request names by id and by name: Kafka deletes none of
// them. Topics that the client may not see are left out, or it would learn which id a name has.
func (s *Server) namedTwoWays(r *request, im *metadata.Image, asked []*deletion) map[metadata.TopicID]bool {
	byID := map[metadata.TopicID]bool{}
	both := map[metadata.TopicID]bool{}
	for _, t := range asked {
		if t.Topic == nil {
			byID[t.TopicID] = true
		}
	}
	for _, t := range asked {
		if t.Topic != nil && t.TopicID == uuid.Nil && t.count == 1 {
			topic := im.ByName[*t.Topic]
			if topic != nil && byID[topic.ID] && s.allows(r, toDescribe, aTopic(topic.Name)) {
				both[topic.ID] = true
			}
		}
	}
	return both
}

// checkDeletion resolves what is to be deleted to name and id, so that a topic made again meanwhile
// is not the one that goes.
func (s *Server) checkDeletion(im *metadata.Image, t *deletion, version int16) (ref metadata.TopicRef, err error) {
	if !s.cfg.Broker().DeleteTopicEnable {
		code := kerr.TopicDeletionDisabled
		if version < 3 {
			code = kerr.InvalidRequest // those clients do not know the other one
		}
		return ref, kafkaerr.New(code, "Topic deletion is disabled (delete.topic.enable).")
	}

	hasID := t.TopicID != uuid.Nil
	switch {
	case t.Topic != nil && hasID:
		return ref, kafkaerr.New(kerr.InvalidRequest, "You may not specify both topic name and topic id.")
	case t.Topic == nil && !hasID:
		return ref, kafkaerr.New(kerr.InvalidRequest, "Neither topic name nor id were specified.")
	case t.count > 1 && hasID:
		return ref, kafkaerr.New(kerr.InvalidRequest, "Duplicate topic id.")
	case t.count > 1:
		return ref, kafkaerr.New(kerr.InvalidRequest, "Duplicate topic name.")
	}

	var topic *metadata.Topic
	unknown := kerr.UnknownTopicID
	if hasID {
		topic = s.visible.Image(im).Topics[t.TopicID]
	} else {
		topic = im.ByName[*t.Topic]
		unknown = kerr.UnknownTopicOrPartition
	}
	if topic == nil {
		return ref, unknown
	}
	return metadata.TopicRef{Name: topic.Name, ID: topic.ID}, nil
}
