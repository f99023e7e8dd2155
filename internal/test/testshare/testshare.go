// Package testshare is a minimal share consumer for tests and benchmarks. Unlike a client library,
// it neither fetches ahead nor retries, so its caller knows when each request was sent.
package testshare

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Earliest is the setting of a group that begins at the log start.
const Earliest = "share.auto.offset.reset=earliest"

// Configure changes a group's settings, each given as name=value.
func Configure(ctx context.Context, client kmsg.Requestor, group string, settings ...string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return errorOf(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

func errorOf(code int16, message *string) error {
	if code == 0 || message == nil {
		return kerr.ErrorForCode(code)
	}
	return fmt.Errorf("%w (%s)", kerr.ErrorForCode(code), *message)
}

// A Member belongs to a share group that reads one topic.
type Member struct {
	group, id string
	topic     [16]byte
}

// Join returns once a new member has an assignment. The member sends heartbeats until ctx ends, and
// then vanishes without leaving.
func Join(ctx context.Context, client *kgo.Client, group, topic string) (Member, error) {
	m := Member{group: group, id: base64.RawURLEncoding.EncodeToString([]byte(rand.Text()[:16]))}
	var epoch int32
	heartbeat := func(after time.Duration) (*kmsg.ShareGroupHeartbeatResponseAssignment, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(after):
		}
		// For this request, client would keep using a coordinator that has died.
		coordinator := kadm.NewClient(client).FindGroupCoordinators(ctx, group)[group]
		if coordinator.Err != nil {
			return nil, coordinator.Err
		}
		req := kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: m.id, MemberEpoch: epoch,
			SubscribedTopicNames: []string{topic}}
		resp, err := req.RequestWith(ctx, client.Broker(int(coordinator.NodeID)))
		if err != nil {
			return nil, err
		}
		epoch = resp.MemberEpoch // 0 after an error, which joins again
		return resp.Assignment, errorOf(resp.ErrorCode, resp.ErrorMessage)
	}
	for m.topic == [16]byte{} {
		assigned, err := heartbeat(30 * time.Millisecond)
		if err != nil && !kerr.IsRetriable(err) {
			return m, err
		}
		if assigned != nil && len(assigned.TopicPartitions) > 0 {
			m.topic = assigned.TopicPartitions[0].TopicID
		}
	}
	go func() {
		for ctx.Err() == nil {
			_, _ = heartbeat(5 * time.Second) // the next one is the retry
		}
	}()
	return m, nil
}

// Leave leaves the group. End the context of Join first.
func (m Member) Leave(ctx context.Context, client *kgo.Client) error {
	req := kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: -1}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return errorOf(resp.ErrorCode, resp.ErrorMessage)
}

// A Session reads one partition at its leader, whatever the member's assignment. It is not safe for
// concurrent use.
type Session struct {
	Member
	Leader               kmsg.Requestor
	Partition            int32
	MaxRecords, MaxBytes int32
	RecordLimit          bool // MaxRecords is not rounded up to batches

	epoch int32
}

// An Ack acknowledges a range of offsets.
type Ack = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

// Accept returns the acknowledgements of all that was acquired, and the number of records.
func Accept(fetched kmsg.ShareFetchResponseTopicPartition) (acks []Ack, records int) {
	for _, r := range fetched.AcquiredRecords {
		acks = append(acks, Ack{FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{1}})
		records += int(r.LastOffset - r.FirstOffset + 1)
	}
	return acks, records
}

// Fetch sends acks and acquires more records. Without an error, acks are confirmed. After one, the
// next call opens a new session, and must have no acks.
func (s *Session) Fetch(ctx context.Context, acks []Ack) (p kmsg.ShareFetchResponseTopicPartition, err error) {
	req := kmsg.ShareFetchRequest{Version: 2, GroupID: &s.group, MemberID: &s.id, ShareSessionEpoch: s.epoch,
		MaxWaitMillis: 100, MinBytes: 1, MaxBytes: s.MaxBytes, MaxRecords: s.MaxRecords, BatchSize: s.MaxRecords,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{
			{Partition: s.Partition, AcknowledgementBatches: acks}}}}}
	if s.RecordLimit {
		req.ShareAcquireMode = 1
	}
	s.epoch = 0
	resp, err := req.RequestWith(ctx, s.Leader)
	if err != nil {
		return p, err
	}
	if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 {
		p = resp.Topics[0].Partitions[0]
	} else if len(acks) > 0 {
		err = fmt.Errorf("the response omits the acknowledged partition %d", s.Partition)
	}
	err = cmp.Or(errorOf(resp.ErrorCode, resp.ErrorMessage), errorOf(p.ErrorCode, p.ErrorMessage),
		errorOf(p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage), err)
	if err == nil {
		s.epoch = req.ShareSessionEpoch + 1
	}
	return p, err
}
