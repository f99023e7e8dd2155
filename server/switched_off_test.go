package server

import (
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"varve/metadata"
)

// TestVersionGuess: consoles and clients take the list of APIs for the version of the broker, and
// offer or refuse features by it.
func TestVersionGuess(t *testing.T) {
	_, addr := startServer(t, Config{})
	resp := ask[*kmsg.ApiVersionsResponse](dial(t, addr), named(), 4)
	if guess := kversion.FromApiVersionsResponse(resp).VersionGuess(); guess != "v4.3" {
		t.Errorf("franz-go takes the broker for %s, want v4.3", guess)
	}
}

// TestSwitchedOffFeatures: whoever asks for a feature that Varve does not have hears what a Kafka
// says that has it switched off, in every version.
func TestSwitchedOffFeatures(t *testing.T) {
	_, addr := startServer(t, Config{})
	p := dial(t, addr)
	for key, want := range map[kmsg.Key]*kerr.Error{
		kmsg.CreateDelegationToken:      kerr.DelegationTokenRequestNotAllowed,
		kmsg.RenewDelegationToken:       kerr.DelegationTokenRequestNotAllowed,
		kmsg.ExpireDelegationToken:      kerr.DelegationTokenRequestNotAllowed,
		kmsg.DescribeDelegationToken:    kerr.DelegationTokenRequestNotAllowed,
		kmsg.ShareGroupHeartbeat:        kerr.UnsupportedVersion,
		kmsg.ShareGroupDescribe:         kerr.UnsupportedVersion,
		kmsg.DescribeShareGroupOffsets:  kerr.UnsupportedVersion,
		kmsg.AlterShareGroupOffsets:     kerr.UnsupportedVersion,
		kmsg.DeleteShareGroupOffsets:    kerr.UnsupportedVersion,
		kmsg.InitializeShareGroupState:  kerr.NotCoordinator,
		kmsg.ReadShareGroupState:        kerr.NotCoordinator,
		kmsg.WriteShareGroupState:       kerr.NotCoordinator,
		kmsg.DeleteShareGroupState:      kerr.NotCoordinator,
		kmsg.ReadShareGroupStateSummary: kerr.NotCoordinator,
		kmsg.StreamsGroupHeartbeat:      kerr.UnsupportedVersion,
		kmsg.StreamsGroupDescribe:       kerr.UnsupportedVersion,
	} {
		a := registry[int16(key)]
		for version := a.min; version <= a.max; version++ {
			resp := p.exchange(requestWithItems(kmsg.RequestForKey(int16(key))), version)
			if !hasCode(reflect.ValueOf(resp), want.Code) {
				t.Errorf("%s v%d answers %+v, want %s", key.Name(), version, resp, want.Message)
			}
		}
	}
}

// TestStateOfShareGroups: the answer names the partitions that were asked for, each with the error.
func TestStateOfShareGroups(t *testing.T) {
	_, addr := startServer(t, Config{})
	id := uuid.New()
	req := kmsg.NewPtrReadShareGroupStateRequest()
	req.Topics = []kmsg.ReadShareGroupStateRequestTopic{{TopicID: id,
		Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: 3}, {Partition: 5}}}}
	topics := ask[*kmsg.ReadShareGroupStateResponse](dial(t, addr), req, 0).Topics
	if len(topics) != 1 || topics[0].TopicID != id || len(topics[0].Partitions) != 2 {
		t.Fatalf("topics: %+v", topics)
	}
	last := topics[0].Partitions[1]
	if last.Partition != 5 {
		t.Errorf("partition %d, want 5", last.Partition)
	}
	checkCode(t, "the last partition", last.ErrorCode, kerr.NotCoordinator, last.ErrorMessage)
}

// TestRaftVoters: operators who are used to KRaft are told what to do instead.
func TestRaftVoters(t *testing.T) {
	_, addr := startServer(t, Config{Image: func() *metadata.Image { return imageOf() }})
	p := dial(t, addr)
	add := kmsg.NewPtrAddRaftVoterRequest()
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	add.VoterID = 2
	remove.VoterID = 2
	resp := ask[*kmsg.AddRaftVoterResponse](p, add, 1)
	checkCode(t, "a voter without a directory", resp.ErrorCode, kerr.InvalidRequest, resp.ErrorMessage)

	add.VoterDirectoryID = uuid.New()
	remove.VoterDirectoryID = uuid.New()
	resp = ask[*kmsg.AddRaftVoterResponse](p, add, 1)
	checkCode(t, "a voter", resp.ErrorCode, kerr.UnsupportedVersion, resp.ErrorMessage)
	removed := ask[*kmsg.RemoveRaftVoterResponse](p, remove, 0)
	checkCode(t, "a voter that goes", removed.ErrorCode, kerr.UnsupportedVersion, removed.ErrorMessage)

	add.ClusterID = new("another")
	resp = ask[*kmsg.AddRaftVoterResponse](p, add, 1)
	checkCode(t, "a voter of another cluster", resp.ErrorCode, kerr.InconsistentClusterID, resp.ErrorMessage)
}

// TestDescribeQuorum: kafka-metadata-quorum shows the controller as the leader, and all brokers as
// voters, with how far they follow the metadata.
func TestDescribeQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil, 2, 3)
	p := dial(t, c.addr)
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: metadataTopic,
		Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: 0}}}}
	resp := ask[*kmsg.DescribeQuorumResponse](p, req, 2)
	checkCode(t, "without a controller", resp.ErrorCode, kerr.NotLeaderForPartition, resp.ErrorMessage)

	epoch, ok, err := c.store.AcquireController(t.Context(), 2, time.Minute)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	c.stop(t, 3) // which is no candidate any more
	resp = ask[*kmsg.DescribeQuorumResponse](p, req, 2)
	checkCode(t, "with a controller", resp.ErrorCode, nil, resp.ErrorMessage)
	log := resp.Topics[0].Partitions[0]
	if log.LeaderID != 2 || int64(log.LeaderEpoch) != epoch || log.HighWatermark != c.image.Load().Version {
		t.Errorf("leader %d in epoch %d at %d, want 2 in %d at %d", log.LeaderID, log.LeaderEpoch, log.HighWatermark,
			epoch, c.image.Load().Version)
	}
	if len(log.CurrentVoters) != 2 || len(resp.Nodes) != 2 {
		t.Fatalf("voters %+v, nodes %+v, want brokers 1 and 2", log.CurrentVoters, resp.Nodes)
	}
	for _, v := range log.CurrentVoters {
		if v.LogEndOffset != log.HighWatermark || time.Since(time.UnixMilli(v.LastFetchTimestamp)).Abs() > time.Minute {
			t.Errorf("voter %+v, want it at %d, heard of just now", v, log.HighWatermark)
		}
	}

	req.Topics[0].Topic = "wire"
	resp = ask[*kmsg.DescribeQuorumResponse](p, req, 2)
	other := resp.Topics[0].Partitions[0]
	checkCode(t, "another topic", other.ErrorCode, kerr.UnknownTopicOrPartition, other.ErrorMessage)
}
