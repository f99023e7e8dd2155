package admin

import (
	"context"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/backup"
	"varve/internal/bucket/buckets"
	"varve/metadata"
)

// An OffsetsRequest names a group and a moment.
type OffsetsRequest struct {
	Group string    `json:"group"`
	At    time.Time `json:"at"`
}

// GroupOffsetsAt is what JSON says of a group in a backup.
type GroupOffsetsAt struct {
	Cluster string          `json:"cluster_id,omitempty"` // as clients see it; only a broker says it
	TakenAt time.Time       `json:"taken_at"`
	Offsets []groupOffsetAt `json:"offsets"`
}

type groupOffsetAt struct {
	Topic     string           `json:"topic"` // its name then
	TopicID   metadata.TopicID `json:"topic_id"`
	Partition int32            `json:"partition"`
	Offset    int64            `json:"offset"`
}

// GroupOffsets reads from a backup the offsets that a group had at a moment. It leaves out the topics
// that the caller may not describe, as OffsetFetch does.
func (s *Service) GroupOffsets(ctx context.Context, who Caller, req OffsetsRequest,
	_ Progress) (*GroupOffsetsAt, error) {
	if err := who.Require(kmsg.ACLOperationDescribe, GroupResource(req.Group)); err != nil {
		return nil, err
	}
	bucket, err := s.openBucket(ctx)
	if err != nil {
		return nil, err
	}
	all, takenAt, err := backup.OffsetsOf(ctx, bucket, req.Group, req.At, s.Log)
	if err != nil {
		return nil, buckets.Explain(err)
	}

	then := &GroupOffsetsAt{TakenAt: takenAt.UTC(), Offsets: []groupOffsetAt{}}
	for _, o := range all {
		if maySee(who, o.Topic) {
			then.Offsets = append(then.Offsets, groupOffsetAt{o.Topic, o.TopicID, o.Partition, o.Offset})
		}
	}
	if s.Store == nil {
		return then, nil
	}
	owner, err := buckets.OwnerOf(ctx, s.Store)
	then.Cluster = base64.RawURLEncoding.EncodeToString(owner.Cluster[:])
	return then, err
}

// GroupOffsets returns the offsets as a backup has them.
func (o *GroupOffsetsAt) GroupOffsets() (all []backup.GroupOffset) {
	for _, one := range o.Offsets {
		all = append(all, backup.GroupOffset{Topic: one.Topic, Offset: one.Offset,
			TopicPartition: metadata.TopicPartition{TopicID: one.TopicID, Partition: one.Partition}})
	}
	return all
}

// CheckCluster returns an error if a broker of another cluster than admin's has told the offsets.
func (o *GroupOffsetsAt) CheckCluster(ctx context.Context, admin *kadm.Client) error {
	if o.Cluster == "" {
		return nil
	}
	told, err := admin.BrokerMetadata(ctx)
	if err == nil && told.Cluster != o.Cluster {
		return fmt.Errorf("they are cluster %s, and the admin URL leads to cluster %s: name the same one with both",
			told.Cluster, o.Cluster)
	}
	return err
}
