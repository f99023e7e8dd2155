package kafkaops

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestACommandWaitsForANewLeader: a leader that does not know its log's end yet is asked again, but
// not for ever. Other errors come back at once.
func TestACommandWaitsForANewLeader(t *testing.T) {
	for name, c := range map[string]struct {
		refusal      *kerr.Error
		want         error
		lasts, takes time.Duration
	}{
		"followers fetch": {kerr.OffsetNotAvailable, nil, time.Second, time.Second},
		"they never do":   {kerr.OffsetNotAvailable, kerr.OffsetNotAvailable, time.Hour, newLeaderTimeout},
		"no right":        {kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed, time.Second, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			leader := RequestFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
				if time.Since(began) < c.lasts {
					return listResponse(0, c.refusal.Code), nil
				}
				return listResponse(0, 0), nil
			})
			p := PartitionInfo{PartitionName: PartitionName{Topic: "orders"}}
			err := ListOffsets(t.Context(), Retrying(leader), []PartitionInfo{p}, Latest, false)[p.PartitionName].Err

			took := time.Since(began)
			if !errors.Is(err, c.want) || took < c.takes || took > c.takes+newLeaderPause {
				t.Errorf("%s: %v after %s", name, err, took)
			}
		})
	}
}

// listResponse is about partition 0 of the topic orders.
func listResponse(offset int64, code int16) kmsg.Response {
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "orders",
		Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset, ErrorCode: code}}}}}
}

// TestOfflinePartitions: a partition without a leader is missing only to those who want it, and its
// lag is not known.
func TestOfflinePartitions(t *testing.T) {
	topics := kadm.TopicDetails{"orders": {Topic: "orders",
		Partitions: kadm.PartitionDetails{0: {}, 1: {Partition: 1, Leader: -1}}}}
	leaders := Retrying(RequestFunc(func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		asked := req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp
		return listResponse(map[int64]int64{Earliest: 3, Latest: 8}[asked], 0), nil
	}))
	all := OffsetRange{To: Bound{Anchor: AtEnd}}

	parts, err := PartitionRanges(t.Context(), leaders, all, false, []int32{0}, topics)
	if err != nil || !slices.Equal(parts, []PartitionRange{{Topic: "orders", Start: 3, End: 8, From: 3, To: 8}}) {
		t.Errorf("%v, %v", parts, err)
	}
	for _, wanted := range [][]int32{nil, {1}, {0, 1}} {
		if parts, err := PartitionRanges(t.Context(), leaders, all, false, wanted, topics); err == nil {
			t.Errorf("partitions %v: %v", wanted, parts)
		}
	}

	g := Group{Committed: Offsets{{"orders", 0}: 1, {"orders", 1}: 1}}
	progress := g.Progress(Partitions(topics), LogRanges(t.Context(), leaders, Partitions(topics), false))
	if lag, expired := TotalLag(progress); lag != Unknown || expired != Unknown {
		t.Errorf("the lag is %d, of which %d have expired", lag, expired)
	}
	seeks, err := PlanSeeks(t.Context(), leaders, progress, SeekTarget{})
	if err == nil || seeks[0].To != 3 || seeks[1].To != Unknown {
		t.Errorf("%v, %v", seeks, err)
	}
}
