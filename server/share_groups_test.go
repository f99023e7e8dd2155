package server

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/metadata"
)

// TestShareGroupsWaitForTheUpgrade: below their feature level, clients and tools hear the remedy.
func TestShareGroupsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	im := imageOf()
	im.Brokers = nil
	im.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: "2"}}
	s, _ := startServer(t, Config{Image: func() *metadata.Image { return im }})
	finalized := func() bool {
		return slices.ContainsFunc(inner[*kmsg.ApiVersionsResponse](t, s, named(), 4).FinalizedFeatures,
			func(f kmsg.ApiVersionsResponseFinalizedFeature) bool { return f.Name == shareFeature })
	}

	resp := inner[*kmsg.ShareGroupHeartbeatResponse](t, s, kmsg.NewPtrShareGroupHeartbeatRequest(), 1)
	checkCode(t, "a heartbeat", resp.ErrorCode, kerr.UnsupportedVersion, resp.ErrorMessage)
	for _, message := range []string{*resp.ErrorMessage, s.refuseFeature(shareFeature, 1, upgradeOnly)} {
		if !strings.Contains(message, "varve cluster upgrade") || finalized() {
			t.Errorf("at level 2: %q, finalized: %v", message, finalized())
		}
	}
	im.BrokerConfigs[-2][feature.Name] = "3"
	if !finalized() || s.refuseFeature(shareFeature, 1, upgradeOnly) != "" ||
		s.refuseFeature(shareFeature, 0, safeDowngrade) == "" {
		t.Error("at level 3 share.version is not fixed at 1")
	}
}

// noTopics allows everything except topics.
type noTopics struct{ onlyWire }

func (noTopics) Allows(_ Principal, _ string, _ kmsg.ACLOperation, on Resource) bool {
	return on.Type != onTopic
}

// TestShareGroupsNeedTopicPermissions: permissions on a group neither show nor change its topics.
func TestShareGroupsNeedTopicPermissions(t *testing.T) {
	t.Parallel()
	s, _ := groupServer(t, func(c *Config) { c.Authorizer = noTopics{} })
	p := dial(t, serve(t, s))
	filled := func(key kmsg.Key) kmsg.Request {
		req := key.Request()
		fillWithNames(reflect.ValueOf(req).Elem(), metadata.TopicID{})
		return req
	}
	refused := func(keys ...kmsg.Key) {
		t.Helper()
		for _, key := range keys {
			resp := p.exchange(filled(key), registry[int16(key)].max)
			if !hasCode(reflect.ValueOf(resp), kerr.TopicAuthorizationFailed.Code) {
				t.Errorf("%s: %+v", key.Name(), resp)
			}
		}
	}

	beat := filled(kmsg.ShareGroupHeartbeat).(*kmsg.ShareGroupHeartbeatRequest)
	inner[*kmsg.ShareGroupHeartbeatResponse](t, s, beat, 1)
	refused(kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets)
	beat.MemberEpoch = -1
	inner[*kmsg.ShareGroupHeartbeatResponse](t, s, beat, 1)
	refused(kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets)

	all := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	all.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "wire"}}
	if seen := ask[*kmsg.DescribeShareGroupOffsetsResponse](p, all, 1).Groups[0].Topics; len(seen) > 0 {
		t.Errorf("the client sees %+v", seen)
	}
	stored := inner[*kmsg.DescribeShareGroupOffsetsResponse](t, s, all, 1).Groups[0].Topics
	if len(stored) != 1 || stored[0].Partitions[0].StartOffset != -1 {
		t.Errorf("the offsets have changed: %+v", stored)
	}
}

// TestShareGroupRefusesTransactions: the error is not ILLEGAL_GENERATION, as for a missing group.
func TestShareGroupRefusesTransactions(t *testing.T) {
	t.Parallel()
	s, _ := transactionServerWith(t, func(*Config) {})
	inner[*kmsg.AlterShareGroupOffsetsResponse](t, s, &kmsg.AlterShareGroupOffsetsRequest{GroupID: "wire"}, 0)
	producer := initTransactional(t, s, "wire", 60_000, 5)
	req := &kmsg.TxnOffsetCommitRequest{ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch}
	fillWithNames(reflect.ValueOf(req).Elem(), metadata.TopicID{})
	code := inner[*kmsg.TxnOffsetCommitResponse](t, s, req, 5).Topics[0].Partitions[0].ErrorCode
	checkCode(t, "TxnOffsetCommit", code, kerr.GroupIDNotFound, nil)
}
