package server

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.ElectLeaders, min: 0, max: 2, current: true, needs: rights{{toAlter, onCluster}},
	refuse: refuseElectLeaders, handle: handleElectLeaders})

// ElectionStore elects leaders of the given partitions. Index i of the result belongs to partition
// i.
type ElectionStore interface {
	ElectLeaders(ctx context.Context, kind metadata.ElectionType, tps []metadata.TopicPartition) ([]error, error)
}

// An election is one partition to elect a leader of, and how that went.
type election struct {
	topic     string
	partition int32
	err       error
}

func handleElectLeaders(ctx context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ElectLeadersRequest)
	ctx, cancel := adminContext(ctx, req.TimeoutMillis)
	defer cancel()
	im := s.cfg.Image()
	elections := askedElections(im, req)
	err := s.elect(ctx, im, metadata.ElectionType(req.ElectionType), elections)

	// Version 0 has no place for an error of the whole, so each partition has it.
	if err != nil {
		for i := range elections {
			elections[i].err = err
		}
	}

	// A client that has all leaders elected is not told of those that lead already.
	if req.Topics == nil {
		leads := func(e election) bool { return errors.Is(e.err, kerr.ElectionNotNeeded) }
		elections = slices.DeleteFunc(elections, leads)
	}

	resp := answerElections(elections, s.code)
	resp.ErrorCode = s.code(err)
	return answer(resp)
}

// refuseElectLeaders has the error at each partition, too: version 0 has no other place for it.
func refuseElectLeaders(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	var elections []election
	for _, t := range req.(*kmsg.ElectLeadersRequest).Topics {
		for _, p := range t.Partitions {
			elections = append(elections, election{t.Topic, p, err})
		}
	}
	resp := answerElections(elections, func(error) int16 { return err.Code.Code })
	resp.ErrorCode = err.Code.Code
	return resp
}

// answerElections tells how each election went. Elections of one topic follow each other.
func answerElections(elections []election, codeOf func(error) int16) *kmsg.ElectLeadersResponse {
	resp := kmsg.NewPtrElectLeadersResponse()
	for _, e := range elections {
		n := len(resp.Topics)
		if n == 0 || resp.Topics[n-1].Topic != e.topic {
			rt := kmsg.NewElectLeadersResponseTopic()
			rt.Topic = e.topic
			resp.Topics = append(resp.Topics, rt)
		}
		rt := &resp.Topics[len(resp.Topics)-1]

		rp := kmsg.NewElectLeadersResponseTopicPartition()
		rp.Partition = e.partition
		rp.ErrorCode = codeOf(e.err)
		rp.ErrorMessage = explain(e.err)
		rt.Partitions = append(rt.Partitions, rp)
	}
	return resp
}

// askedElections lists the partitions of a request by topic and number, or all if it names none.
// Those that do not exist have an error.
func askedElections(im *metadata.Image, req *kmsg.ElectLeadersRequest) []election {
	var out []election
	if req.Topics == nil {
		for _, name := range visibleNames(im) {
			for p := range im.ByName[name].Partitions {
				out = append(out, election{topic: name, partition: int32(p)})
			}
		}
		return out
	}

	for _, rt := range req.Topics {
		t := im.ByName[rt.Topic]
		for _, p := range rt.Partitions {
			e := election{topic: rt.Topic, partition: p}
			switch {
			case t == nil:
				e.err = kafkaerr.New(kerr.UnknownTopicOrPartition, "No such topic as %s", rt.Topic)
			case p < 0 || int(p) >= len(t.Partitions):
				e.err = kafkaerr.New(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", rt.Topic, p)
			}
			out = append(out, e)
		}
	}

	// The answer needs the partitions of a topic side by side, and each of them once.
	slices.SortStableFunc(out, func(a, b election) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return slices.CompactFunc(out, func(a, b election) bool { return a.topic == b.topic && a.partition == b.partition })
}

// elect runs the elections of those partitions that exist, and notes the outcome of each.
func (s *Server) elect(ctx context.Context, im *metadata.Image, kind metadata.ElectionType,
	elections []election) error {
	if kind != metadata.ElectPreferred && kind != metadata.ElectUnclean {
		return kafkaerr.New(kerr.InvalidRequest, "Unknown election type %d", kind)
	}

	// tps[i] is elections[places[i]].
	var tps []metadata.TopicPartition
	var places []int
	for i, e := range elections {
		if e.err == nil {
			tps = append(tps, metadata.TopicPartition{TopicID: im.ByName[e.topic].ID, Partition: e.partition})
			places = append(places, i)
		}
	}
	if len(tps) == 0 {
		return nil
	}

	errs, err := s.store.ElectLeaders(ctx, kind, tps)
	if err != nil {
		return err
	}

	for i, err := range errs {
		elections[places[i]].err = err
	}
	s.refresh(ctx)
	return nil
}
