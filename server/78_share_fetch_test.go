package server

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/share"
	"varve/internal/share/delivery"
	"varve/internal/share/persister"
	"varve/internal/share/sharestate"
	"varve/metadata"
	"varve/quota"
)

// newShareRows is a store in which every share partition begins at offset 0.
type newShareRows struct{ share.Store }

func (newShareRows) Claim(context.Context, sharestate.Key, int32, persister.Log) (s sharestate.State, _ error) {
	return s, nil
}
func (newShareRows) Write(_ sharestate.State, done func(error)) { go done(nil) }
func (newShareRows) Release(sharestate.State)                   {}
func (newShareRows) Reachable() bool                            { return true }

// serveShares appends a record of 50 kB to each topic, and serves broker 1 with a fixed image.
func serveShares(t *testing.T, m *miniature, im metadata.Image, a Authorizer, topics ...metadata.TopicID) string {
	t.Helper()
	for _, topic := range topics {
		b := record.NewBuilder().Add(time.Now().UnixMilli(), nil, make([]byte, 50_000)).Build()
		if _, err := m.leader(topic, 0).Append(b, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	im.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: fmt.Sprint(int(feature.ShareGroups))}}
	cfg := m.nodes[1].server.cfg
	cfg.Registerer, cfg.Authorizer, cfg.Image = nil, a, func() *metadata.Image { return &im }
	cfg.Shares = share.NewManager(share.Config{Image: cfg.Image, Partitions: cfg.Partitions, Fetcher: cfg.Fetcher,
		Settings: func(string) config.ShareGroup { return cfg.Broker().ShareGroup(nil) }, Store: newShareRows{},
		MaxSessions: func() int { return 2 }, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(cfg.Shares.Close)
	_, addr := startServer(t, cfg)
	return addr
}

// shareFetchOf asks for a record of partition 0. With types, it acknowledges offset 0.
func shareFetchOf(member string, epoch int32, topic metadata.TopicID, types ...int8) *kmsg.ShareFetchRequest {
	var p kmsg.ShareFetchRequestTopicPartition
	if len(types) > 0 {
		p.AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: types}}
	}
	return &kmsg.ShareFetchRequest{GroupID: new("wire"), MemberID: &member, ShareSessionEpoch: epoch, MinBytes: 1,
		MaxBytes: 1 << 20, MaxRecords: 1, MaxWaitMillis: 60_000,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}}
}

func TestShareFetchReleases(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	addr := serveShares(t, m, *m.image(), nil, topic)
	delivered := func(p *peer, req kmsg.Request, count int16) {
		t.Helper()
		got := ask[*kmsg.ShareFetchResponse](p, req, 1+count%2).Topics[0].Partitions[0]
		if len(got.AcquiredRecords) != 1 || got.AcquiredRecords[0].DeliveryCount != count ||
			!record.Batch(got.Records).CheckCRC() {
			t.Fatalf("delivery %d: got %v, error %d", count, got.AcquiredRecords, got.ErrorCode)
		}
	}
	a, b := dial(t, addr), dial(t, addr)
	delivered(a, shareFetchOf("a", 0, topic), 1)
	delivered(a, shareFetchOf("a", 1, topic, delivery.Release), 2)
	a.exchange(shareFetchOf("a", -1, topic), 2)
	delivered(b, shareFetchOf("b", 0, topic), 3)
	b.exchange(&kmsg.ShareAcknowledgeRequest{GroupID: new("wire"), MemberID: new("b"), ShareSessionEpoch: -1}, 2)
	delivered(a, shareFetchOf("a", 0, topic), 4)
	a.write(make([]byte, 32)) // the broker closes the connection
	delivered(b, shareFetchOf("b", 0, topic), 5)
}

func TestShareFetchErrors(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	elsewhere, secret := m.create("wire", 1, nil, 2), m.create("secret", 1, nil, 1)
	p := dial(t, serveShares(t, m, *m.image(), onlyWire{}, secret))

	renew := shareFetchOf("a", 1, secret)
	renew.IsRenewAck = true
	for _, req := range []kmsg.Request{renew, shareFetchOf("", 0, secret), shareFetchOf("a", 0, secret, 1),
		&kmsg.ShareFetchRequest{}} {
		resp := ask[*kmsg.ShareFetchResponse](p, req, 2)
		checkCode(t, "request", resp.ErrorCode, kerr.InvalidRequest, resp.ErrorMessage)
	}

	for topic, want := range map[metadata.TopicID]*kerr.Error{elsewhere: kerr.NotLeaderForPartition,
		secret: kerr.TopicAuthorizationFailed, {9}: kerr.UnknownTopicID} {
		p.exchange(shareFetchOf("a", 0, topic), 2)
		resp := ask[*kmsg.ShareFetchResponse](p, shareFetchOf("a", 1, topic, delivery.Accept), 2)
		got := resp.Topics[0].Partitions[0]
		hinted := got.CurrentLeader.LeaderID == 2 && len(resp.NodeEndpoints) == 1 &&
			resp.NodeEndpoints[0].Port == m.image().Brokers[2].Port
		if got.ErrorCode != want.Code || got.AcknowledgeErrorCode != want.Code || hinted != (topic == elsewhere) {
			t.Errorf("got %+v, want %v", resp, want)
		}
	}
}

func TestThrottledShareFetchAcquiresNothing(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	im := withQuota(m.image(), metadata.QuotaEntity{User: metadata.QuotaPart{Default: true}}, quota.ConsumerBytes, 100)
	addr := serveShares(t, m, *im, nil, topic, topic)
	if ask[*kmsg.ShareFetchResponse](dial(t, addr), shareFetchOf("a", 0, topic), 2).ThrottleMillis == 0 {
		t.Error("the records were not charged")
	}
	resp := ask[*kmsg.ShareFetchResponse](dial(t, addr), shareFetchOf("a", 1, topic, delivery.Accept), 2)
	if got := resp.Topics[0].Partitions[0]; got.AcknowledgeErrorCode != 0 || len(got.AcquiredRecords) > 0 {
		t.Errorf("acquired %v; error %d of the acknowledgement", got.AcquiredRecords, got.AcknowledgeErrorCode)
	}
}

// franz-go before 1.21.5 spun over a partition that had entered its session only by an acknowledgement.
func TestAcknowledgedPartitionJoinsTheSessionQuietly(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	m.leader(topic, 0)
	p := dial(t, serveShares(t, m, *m.image(), nil))
	for epoch := range int32(3) {
		req := shareFetchOf("a", epoch, topic, delivery.Accept)
		if req.MaxWaitMillis = 0; epoch != 1 {
			req.Topics = nil
		}
		resp := ask[*kmsg.ShareFetchResponse](p, req, 2)
		if resp.ErrorCode != 0 || len(resp.Topics) != len(req.Topics) {
			t.Errorf("epoch %d: %+v", epoch, resp)
		}
	}
}
