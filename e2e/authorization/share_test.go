//go:build e2e

package authorization

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareQuestions are about a user's share groups, in order.
var shareQuestions = []question{
	ask("", func(s *session, r *kmsg.ShareGroupDescribeRequest) {
		r.GroupIDs = append(r.GroupIDs, s.user.own(idleQueue), s.user.own(busyQueue))
	}),
	ask("", func(s *session, r *kmsg.ShareGroupHeartbeatRequest) {
		r.GroupID = s.user.own(busyQueue)
		r.MemberID = "AAAAAAAAAAAAAAAAAAAAAA"
	}),
	ask("", func(s *session, r *kmsg.DescribeShareGroupOffsetsRequest) {
		r.Groups[0].GroupID = s.user.own(idleQueue)
	}),
	ask("all", func(s *session, r *kmsg.DescribeShareGroupOffsetsRequest) {
		r.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: s.user.own(idleQueue)}}
	}),
	ask("", func(s *session, r *kmsg.ShareFetchRequest) {
		r.GroupID, r.MemberID = new(s.user.own(busyQueue)), new("BBBBBBBBBBBBBBBBBBBBBB")
		r.MaxRecords, r.BatchSize = 1, 1
		r.ForgottenTopicsData = nil
		r.Topics = slices.Delete(r.Topics, 1, 2) // with an authorizer, Kafka fails on an unknown topic id
		for i := range r.Topics {
			r.Topics[i].Partitions[0].AcknowledgementBatches = nil
		}
	}),
	ask("", func(s *session, r *kmsg.ShareAcknowledgeRequest) {
		r.GroupID, r.MemberID = new(s.user.own(busyQueue)), new("BBBBBBBBBBBBBBBBBBBBBB")
		r.ShareSessionEpoch = -1
		r.Topics = slices.Delete(r.Topics, 1, 2)
		for i := range r.Topics {
			r.Topics[i].Partitions[0].AcknowledgementBatches[0].AcknowledgeTypes = []int8{1}
		}
	}),
	ask("", func(s *session, r *kmsg.AlterShareGroupOffsetsRequest) { r.GroupID = s.user.own(idleQueue) }),
	ask("", func(s *session, r *kmsg.DeleteShareGroupOffsetsRequest) { r.GroupID = s.user.own(idleQueue) }),
}

// shareSetup returns the requests that create the user's share groups. With the offsets set first,
// Kafka too assigns partitions in its first response.
func (s *session) shareSetup() (all []kmsg.Request) {
	for _, group := range []string{idleQueue, busyQueue} {
		alter := kmsg.NewPtrAlterShareGroupOffsetsRequest()
		s.fill(reflect.ValueOf(alter).Elem(), group)
		all = append(all, alter)
	}
	return append(all, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: s.user.own(busyQueue),
		MemberID: "BBBBBBBBBBBBBBBBBBBBBB", SubscribedTopicNames: []string{s.user.own(used), s.user.own(forbidden)}})
}
