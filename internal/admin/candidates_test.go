package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/internal/store/manifest"
	"varve/metadata"
	"varve/security"
	"varve/tiering"
)

// A searchedPartition has segments of two records. Each has its offset as key and timestamp.
type searchedPartition struct {
	objstore.Bucket
	metadata.Partition
	rows       []manifest.IndexedSegment
	objects    map[string][]byte
	localStart int64
	req        CandidatesRequest
}

func newSearchedPartition(segments int64) *searchedPartition {
	p := &searchedPartition{objects: map[string][]byte{}}
	for i := range segments {
		row := metadata.RemoteSegment{BaseOffset: 2 * i, EndOffset: 2*i + 2, MaxTimestamp: 2*i + 1}
		batch := record.NewBuilder()
		batch.BaseOffset = row.BaseOffset
		for offset := row.BaseOffset; offset < row.EndOffset; offset++ {
			key := fmt.Append(nil, offset)
			if offset == 7 {
				key = make([]byte, 6) // has a schema id
			}
			batch.Add(offset, key, nil)
		}
		b := skipindex.NewBuilder(&row, 2, skipindex.FilterMemory(2))
		b.Add(batch.Build())
		index, oldest := b.Finish()
		row.IdxBytes, p.objects[tiering.IdxKey(&row)] = int64(len(index)), slices.Clone(index)
		p.rows = append(p.rows, manifest.IndexedSegment{RemoteSegment: row, MinTimestamp: &oldest, KeyFilter: true})
	}
	p.req.Partitions = []PartitionRange{{End: 2 * segments}}
	return p
}

func (p *searchedPartition) Get(_ context.Context, key string, _, _ int64) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(p.objects[key])), nil
}

// search returns the ranges of all pages. A question mark stands for Unknown.
func (p *searchedPartition) search(ctx context.Context) (ranges []string, _ error) {
	for req := p.req; len(req.Partitions) > 0; {
		c, err := newCandidateSearch(req, &metadata.Topic{Partitions: []*metadata.Partition{&p.Partition}})
		if err != nil {
			return nil, err
		}
		c.bucket, c.localStart = p, func(*metadata.Partition) int64 { return p.localStart }
		c.list = func(_ context.Context, _ metadata.TopicPartition, from int64,
			limit int) ([]manifest.IndexedSegment, error) {
			rows := slices.Clone(p.rows)
			rows = slices.DeleteFunc(rows, func(s manifest.IndexedSegment) bool { return s.EndOffset <= from })
			return rows[:min(limit, len(rows))], nil
		}
		page, err := c.run(ctx)
		if err != nil {
			return nil, err
		}
		for _, r := range page.Ranges {
			ranges = append(ranges, fmt.Sprint(r.First, "-", r.End, map[bool]string{true: "?"}[r.Unknown]))
		}
		req.Partitions = page.Remaining
	}
	return ranges, nil
}

func TestCandidates(t *testing.T) {
	t.Parallel()
	type partition = searchedPartition
	byTime := func(p *partition) { p.req.Keys, p.req.Since, p.req.Until = nil, new(int64(3)), new(int64(6)) }
	for name, c := range map[string]struct {
		change func(*partition)
		want   string
	}{
		"a key":           {func(*partition) {}, "2-4"},
		"key and time":    {func(p *partition) { p.req.Since = new(int64(4)) }, ""},
		"schema keys":     {func(p *partition) { p.req.SchemaKeys = true }, "2-4 6-8?"},
		"not uploaded":    {func(p *partition) { p.req.Partitions[0] = PartitionRange{0, 3, 20} }, "3-4 8-20?"},
		"a gap":           {func(p *partition) { p.rows = slices.Delete(p.rows, 2, 3) }, "2-4 4-6?"},
		"no filter":       {func(p *partition) { p.rows[3].KeyFilter = false }, "2-4 6-8?"},
		"no objects":      {func(p *partition) { clear(p.objects) }, "0-8?"},
		"damage":          {func(p *partition) { p.objects[tiering.IdxKey(&p.rows[1].RemoteSegment)][0]++ }, "2-4?"},
		"a new leader":    {func(p *partition) { p.LeaderEpoch, p.localStart = 1, 7 }, "2-4 6-8?"},
		"removed records": {func(p *partition) { p.LogStartOffset = 1 }, "0-2? 2-4"},
		"a fork's part": {func(p *partition) {
			p.rows[3].Shares = new(p.rows[3].RemoteSegment)
			p.rows[3].EndOffset--
		}, "2-4 6-8?"},
		"time from rows":      {func(p *partition) { byTime(p); clear(p.objects) }, "2-6"},
		"time from the index": {func(p *partition) { byTime(p); p.rows[3].MinTimestamp = nil }, "2-6"},
		"an older segment": {func(p *partition) { byTime(p); p.rows[3].MinTimestamp = nil; clear(p.objects) },
			"2-6 6-8?"},
		"no such partition": {func(p *partition) { p.req.Partitions[0].Partition = 1 }, "topic t has no partition 1"},
	} {
		p := newSearchedPartition(4)
		p.req.Topic, p.req.Keys = "t", [][]byte{[]byte("3")}
		c.change(p)
		got, err := p.search(t.Context())
		if err != nil {
			got = []string{err.Error()}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestCandidatesComeInPages(t *testing.T) {
	t.Parallel()
	p := newSearchedPartition(2*maxCandidates + searchedSegments)
	var want []string
	for i := 0; i < len(p.rows); i += 2 {
		p.rows[i].MinTimestamp = new(int64(0))
		want = append(want, fmt.Sprint(2*i, "-", 2*i+2))
	}
	p.req.Until = new(int64(1))
	if got, err := p.search(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("%d ranges, want %d: %v", len(got), len(want), err)
	}
}

// A nonReader has every permission but READ.
type nonReader struct{ Superuser }

func (nonReader) Require(operation kmsg.ACLOperation, _ security.Resource) error {
	if operation == kmsg.ACLOperationRead {
		return &PermissionError{}
	}
	return nil
}

func TestCandidatesNeedRead(t *testing.T) {
	t.Parallel()
	_, err := new(Service).Candidates(t.Context(), nonReader{}, CandidatesRequest{Topic: "t"}, nil)
	if _, refused := errors.AsType[*PermissionError](err); !refused {
		t.Error(err)
	}
}
