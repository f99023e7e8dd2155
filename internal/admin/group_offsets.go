package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/backup"
	"varve/internal/buckets"
	"varve/metadata"
)

// An OffsetsTask reads the offsets that a group had at a moment, from a backup.
type OffsetsTask struct {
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

func (*OffsetsTask) Path() string { return "groups/offsets-at" }

func (t *OffsetsTask) Do(ctx context.Context, at Environment) (any, error) {
	then, err := t.Read(ctx, at)
	if err != nil {
		return nil, err
	}
	cluster, err := at.Store.ClusterID(ctx)
	then.Cluster = base64.RawURLEncoding.EncodeToString(cluster[:])
	return then, err
}

// Read returns the offsets in those topics that the caller may describe, as OffsetFetch does. It
// needs no store.
func (t *OffsetsTask) Read(ctx context.Context, at Environment) (*GroupOffsetsAt, error) {
	if err := at.Caller.Require(kmsg.ACLOperationDescribe, GroupResource(t.Group)); err != nil {
		return nil, err
	}
	if at.Cfg.BucketURL == "" {
		return nil, errors.New("varve.bucket.url is not set: give --config FILE, or VARVE_BUCKET_URL")
	}
	bucket, err := buckets.Open(ctx, at.Cfg.BucketURL)
	if err != nil {
		return nil, buckets.Explain(err)
	}
	all, takenAt, err := backup.OffsetsOf(ctx, bucket, t.Group, t.At, at.Log)
	if err != nil {
		return nil, buckets.Explain(err)
	}

	then := &GroupOffsetsAt{TakenAt: takenAt.UTC(), Offsets: []groupOffsetAt{}}
	for _, o := range all {
		if maySee(at.Caller, o.Topic) {
			then.Offsets = append(then.Offsets, groupOffsetAt{o.Topic, o.TopicID, o.Partition, o.Offset})
		}
	}
	return then, nil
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
		return fmt.Errorf("they are cluster %s, and --admin-url leads to cluster %s: name the same one with both",
			told.Cluster, o.Cluster)
	}
	return err
}
