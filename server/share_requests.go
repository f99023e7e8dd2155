package server

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/share"
	"varve/internal/share/delivery"
	"varve/metadata"
)

// maxShareMemberID is the length of a UUID as text.
const maxShareMemberID = 36

// shareMember checks what ShareFetch and ShareAcknowledge have in common.
func (s *Server) shareMember(r *request, group, id *string) (member share.Member, err error) {
	if group == nil {
		return member, kafkaerr.New(kerr.InvalidRequest, "The group id is missing.")
	}
	if err := s.authorizeShareGroup(r, toRead, *group); err != nil {
		return member, err
	}
	switch {
	case id == nil || *id == "" || utf8.RuneCountInString(*id) > maxShareMemberID:
		return member, kafkaerr.New(kerr.InvalidRequest, "The member id must have 1 to %d characters.",
			maxShareMemberID)
	case s.cfg.Shares == nil:
		return member, kerr.UnsupportedVersion
	}
	return share.Member{Group: *group, ID: *id}, nil
}

// checkSharePartition returns why the client may neither fetch nor acknowledge records of a partition.
func (s *Server) checkSharePartition(r *request, im *metadata.Image, tp metadata.TopicPartition) error {
	switch topic := im.Topics[tp.TopicID]; {
	case topic == nil:
		return kerr.UnknownTopicID
	case !s.enforce(r, toRead, aTopic(topic.Name)):
		return r.repeatRefusal(forbidTopic(r, toRead, ""), 1)
	case im.Partition(tp) == nil:
		return kerr.UnknownTopicOrPartition
	}
	return nil
}

// shareAcks is the partitions that a request names, and their acknowledgements.
type shareAcks struct {
	partitions []metadata.TopicPartition // in order, each once
	all        map[metadata.TopicPartition]shareAck
	present    bool // some partition has acknowledgements
}

type shareAck struct {
	batches []delivery.Ack
	pending *share.PendingAck
	err     error
}

// add joins the batches of a partition that is named twice, since one error code confirms them all.
func (a *shareAcks) add(tp metadata.TopicPartition, batches []delivery.Ack) {
	if a.all == nil {
		a.all = map[metadata.TopicPartition]shareAck{}
	}
	if earlier, named := a.all[tp]; named {
		batches = append(earlier.batches, batches...)
	} else {
		a.partitions = append(a.partitions, tp)
	}
	a.all[tp] = shareAck{batches: batches}
	a.present = a.present || len(batches) > 0
}

// startAcks applies the valid acknowledgements, and leaves in acks.partitions those that the response names.
func (s *Server) startAcks(r *request, member share.Member, acks *shareAcks, mayRenew bool) {
	im := s.clientImage()
	started := false
	for _, tp := range acks.partitions {
		a := acks.all[tp]
		if err := delivery.Validate(a.batches, mayRenew); err != nil && im.Topics[tp.TopicID] != nil {
			a.err = kafkaerr.New(kerr.InvalidRequest, "%w", err)
		} else if a.err = s.checkSharePartition(r, im, tp); a.err == nil && len(a.batches) > 0 {
			a.pending, started = s.cfg.Shares.Acknowledge(member, tp, a.batches), true
		}
		acks.all[tp] = a
	}
	if !started { // as Kafka
		acks.partitions = slices.DeleteFunc(acks.partitions,
			func(tp metadata.TopicPartition) bool { return acks.all[tp].err == nil })
	}
}

// wait returns when each acknowledgement is durable or has an error.
func (a *shareAcks) wait(ctx context.Context) {
	for tp, ack := range a.all {
		if ack.pending != nil {
			a.all[tp] = shareAck{err: ack.pending.Wait(ctx)}
		}
	}
}

// shareHints collects the addresses of the leaders that a response names.
type shareHints struct {
	im        *metadata.Image
	listener  string
	endpoints []kmsg.FetchResponseBroker
}

// leader returns the current leader if err sends the client there, and otherwise zeros, as Kafka does.
func (h *shareHints) leader(tp metadata.TopicPartition, err error) (id, epoch int32) {
	if leadsElsewhere(err) {
		id, epoch = currentLeader(h.im, tp)
		h.endpoints = withEndpoint(h.endpoints, h.im, h.listener, id)
	}
	return id, epoch
}
