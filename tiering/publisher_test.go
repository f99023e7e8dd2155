package tiering_test

import (
	"errors"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering"
)

// publisherOf returns the Publisher of a command, for a bucket that names no owner.
func publisherOf(b tiering.Bucket) *tiering.Publisher {
	return tiering.NewPublisher(b, tiering.Owner{Cluster: uuid.New()})
}

// TestAPublisherStatesItsIncarnation: a copy says who has made it, and not who made its original.
// None counts that is made after a restore has taken the bucket.
func TestAPublisherStatesItsIncarnation(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 1<<20)
	r.append(t, 10, 1000, 100)
	r.seal(t)
	r.upload(t)

	from := r.rows.all()[0]
	next := func() metadata.SegmentCopy {
		to := from
		to.ID = uuid.New()
		return metadata.SegmentCopy{From: from, To: to}
	}
	lineageOf := func(row metadata.RemoteSegment, err error) *tiering.Lineage {
		t.Helper()
		must(t, err)
		b, err := tiering.Describe(t.Context(), r.bucket, row)
		must(t, err)
		from = row
		return b.Lineage
	}

	owner := tiering.Owner{Cluster: uuid.New(), Restore: uuid.New()}
	must(t, tiering.TakeOver(t.Context(), r.bucket, owner))
	p := tiering.NewPublisher(r.bucket, owner)
	first := lineageOf(p.CopySegment(t.Context(), next(), "copy"))
	second := lineageOf(p.CopySegment(t.Context(), next(), "copy"))
	if first.Incarnation != owner.Restore || first.Cause != metadata.CauseClone || second.Sequence <= first.Sequence {
		t.Errorf("%+v, then %+v", first, second)
	}
	if l := lineageOf(tiering.CopySegment(t.Context(), r.bucket, next(), "copy")); l != nil {
		t.Errorf("the function of the release states %+v", l)
	}

	must(t, tiering.TakeOver(t.Context(), r.bucket, tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()}))
	if _, err := p.CopySegment(t.Context(), next(), "copy"); !errors.As(err, new(*tiering.OwnerError)) {
		t.Errorf("after a restore: %v", err)
	}
}

// TestDescribeReadsALongLineage: it reaches beyond what the first request brings.
func TestDescribeReadsALongLineage(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 1<<20)
	want := tiering.Bundle{Segment: metadata.RemoteSegment{ID: uuid.New()},
		LeaderEpochs: []commitlog.EpochEntry{{Epoch: 3}},
		Lineage:      &tiering.Lineage{Cause: metadata.CauseMerge, Replaces: make([]uuid.UUID, 5000)}}
	idx := string(want.Encode())
	sum := crc32.Checksum([]byte(idx), crc32.MakeTable(crc32.Castagnoli))
	want.Segment.IdxBytes = int64(len(idx))
	must(t, r.bucket.Put(t.Context(), tiering.IdxKey(&want.Segment), strings.NewReader(idx),
		tiering.PutOptions{Size: want.Segment.IdxBytes, CRC32C: sum}))

	if got, err := tiering.Describe(t.Context(), r.bucket, want.Segment); err != nil || !reflect.DeepEqual(*got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
