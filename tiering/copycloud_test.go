package tiering

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
	"varve/tiering/internal/tier"
)

// A cloud is a bucket and the manifest of one partition, in memory.
type cloud struct {
	Bucket // what is not needed panics
	Manifest
	tier.Store

	left     int // requests that are answered from now on
	objects  map[string][]byte
	rows     map[uuid.UUID]metadata.RemoteSegment
	saved    map[uuid.UUID]metadata.RemoteSegment // by the last checkpoint
	uploaded []metadata.RemoteSegment             // all intents, in their order
	logStart int64
	digests  map[uuid.UUID][]byte

	compactions
}

var _ tier.Store = (*cloud)(nil)

const unlimited = 1 << 30

var errAway = errors.New("no answer")

func newCloud() *cloud {
	return &cloud{left: unlimited, objects: map[string][]byte{}, rows: map[uuid.UUID]metadata.RemoteSegment{},
		digests: map[uuid.UUID][]byte{}}
}

func (c *cloud) ask() error {
	if c.left--; c.left < 0 {
		return errAway
	}
	return nil
}

func (c *cloud) checkpoint() { c.saved = maps.Clone(c.rows) }

// sweep deletes the objects of segments in a state.
func (c *cloud) sweep(state metadata.SegmentState) {
	for _, row := range c.rows {
		if row.State == state {
			delete(c.objects, LogKey(&row))
			delete(c.objects, IdxKey(&row))
		}
	}
}

func (c *cloud) setState(state metadata.SegmentState, ids ...uuid.UUID) {
	for _, id := range ids {
		row := c.rows[id]
		row.State = state
		row.ChangedAt = c.tick()
		c.rows[id] = row
	}
}

func liveOf(rows map[uuid.UUID]metadata.RemoteSegment) (live []metadata.RemoteSegment) {
	for _, row := range rows {
		if row.State == metadata.SegmentLive {
			live = append(live, row)
		}
	}
	slices.SortFunc(live, func(a, b metadata.RemoteSegment) int { return int(a.BaseOffset - b.BaseOffset) })
	return live
}

func (c *cloud) live() []metadata.RemoteSegment { return liveOf(c.rows) }

func (c *cloud) describe() (s string) {
	for _, row := range c.live() {
		s += fmt.Sprintf("[%d,%d) ", row.BaseOffset, row.EndOffset)
	}
	return s
}

func (c *cloud) Put(_ context.Context, key string, body io.ReaderAt, o PutOptions) (err error) {
	if err = c.ask(); err == nil {
		c.objects[key], err = io.ReadAll(io.NewSectionReader(body, 0, o.Size))
	}
	return err
}

func (c *cloud) Get(_ context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	data, ok := c.objects[key]
	if !ok {
		return nil, &ObjectError{Op: "get", Key: key, Err: ErrNotFound}
	}
	if length < 0 {
		length = int64(len(data)) - offset
	}
	return io.NopCloser(bytes.NewReader(data[offset : offset+length])), c.ask()
}

func (c *cloud) Stat(_ context.Context, key string) (ObjectInfo, error) {
	return ObjectInfo{Key: key, Size: int64(len(c.objects[key]))}, nil
}

// Delete is only asked after a request has failed.
func (c *cloud) Delete(context.Context, []string) error { return errAway }

func (c *cloud) LiveSegments(_ context.Context, _ metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	live := slices.DeleteFunc(c.live(), func(r metadata.RemoteSegment) bool { return r.EndOffset <= from })
	return live[:min(limit, len(live))], nil
}

func (c *cloud) AddIntent(_ context.Context, row metadata.RemoteSegment) error {
	row.State = metadata.SegmentIntent
	row.ChangedAt = c.tick()
	c.rows[row.ID] = row
	c.uploaded = append(c.uploaded, row)
	return nil
}

func (c *cloud) CommitSegment(ctx context.Context, row metadata.RemoteSegment, _ int64) error {
	return c.ReplaceSegments(ctx, row.TopicPartition, 0, 0, nil, []metadata.RemoteSegment{row}, "")
}

func (c *cloud) ReplaceSegments(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID, _ int32,
	old []uuid.UUID, by []metadata.RemoteSegment, reason string) error {
	if err := c.ask(); err != nil {
		return err
	}
	c.setState(metadata.SegmentDoomed, old...)
	for _, row := range by {
		row.ChangedAt = c.tick()
		c.rows[row.ID] = row
	}
	c.noteEdit(by, reason)

	live := c.live()
	for i := 1; i < len(live); i++ {
		if live[i].BaseOffset < live[i-1].EndOffset {
			return errors.New("live segments overlap")
		}
	}
	return nil
}

func (c *cloud) SetDigest(_ context.Context, id uuid.UUID, digest []byte) error {
	c.digests[id] = digest
	return nil
}

func (c *cloud) DigestOf(_ context.Context, id uuid.UUID) ([]byte, error) { return c.digests[id], nil }

func (c *cloud) SetIndexed(context.Context, uuid.UUID, int64, bool) error {
	return nil
}

func (c *cloud) IsMissingSinceRestore(context.Context, uuid.UUID) (bool, error) {
	return false, nil
}

func (c *cloud) RecordGap(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64, int64) error {
	return nil
}

func (c *cloud) SegmentPages(context.Context, metadata.TopicPartition) ([]segmentpage.Page, error) {
	return nil, nil // a cloud has too few segments
}
