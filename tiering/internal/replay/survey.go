package replay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

// lookBack is how many directories of a stream are read in each step, from its end, until one has a summary. A stream
// that was stopped has one at once, and any other within 32 objects.
var lookBack = [...]int{1, 7, 24, 32}

// A Survey is one listing of the tail objects, and what their summaries say. It tells which objects a takeover needs
// for a partition. For the same segments, these give the same log as all objects do. It is safe for concurrent use.
type Survey struct {
	cfg     Config
	listed  []tail.Info // by stream and sequence
	streams []*surveyedStream
}

// A span is Survey.listed[from:to].
type span struct{ from, to int }

// A surveyedStream is the objects of a stream, in three consecutive parts.
type surveyedStream struct {
	unknown   span // may have any partition
	described span // by locations
	read      span // their directories are in recent

	locations map[metadata.TopicPartition]tail.Location
	recent    map[int]*tail.Object              // by place in Survey.listed; only the wanted slices
	places    map[metadata.TopicPartition][]int // of those of recent that have the partition
	unread    []int                             // the places in read that recent lacks
}

// NewSurvey lists the tail objects, and reads the last directories of each stream. cfg must have Wanted, and no
// Recovery: a restore needs all objects.
func NewSurvey(ctx context.Context, cfg Config) (*Survey, error) {
	listed, err := listCurrent(ctx, cfg)
	if err != nil {
		return nil, err
	}

	s := &Survey{cfg: cfg, listed: listed}
	for i, at := range listed {
		if i == 0 || listed[i-1].Stream != at.Stream {
			s.streams = append(s.streams, &surveyedStream{unknown: span{i, i}, recent: map[int]*tail.Object{},
				places: map[metadata.TopicPartition][]int{}, locations: map[metadata.TopicPartition]tail.Location{}})
		}
		stream := s.streams[len(s.streams)-1]
		stream.unknown.to, stream.read = i+1, span{i + 1, i + 1}
	}
	return s, each(ctx, cfg, "reading the summaries of tail objects", maxRequests/4, s.streams, s.readEnd)
}

// readEnd reads the directories of a stream back to a summary. It gives up soon: older releases write none.
func (s *Survey) readEnd(ctx context.Context, stream *surveyedStream) error {
	for _, step := range lookBack {
		first := max(stream.unknown.to-step, stream.unknown.from)
		objects, err := s.readDirectories(ctx, span{first, stream.unknown.to})
		if err != nil {
			return err
		}

		for i, o := range slices.Backward(objects) {
			stream.unknown.to, stream.read.from = first+i, first+i
			if o == nil {
				stream.unread = append(stream.unread, first+i)
				continue
			}
			s.keep(stream, first+i, o)
			if o.Summary != nil {
				s.describe(stream, o.Summary)
				return nil
			}
		}
	}
	return nil
}

// readDirectories returns nil for an object that is gone, damaged, or of another cluster.
func (s *Survey) readDirectories(ctx context.Context, some span) ([]*tail.Object, error) {
	objects := make([]*tail.Object, some.to-some.from)
	numbers := make([]int, len(objects))
	for i := range numbers {
		numbers[i] = i
	}

	return objects, each(ctx, Config{}, "", maxRequests, numbers, func(ctx context.Context, i int) error {
		o, err := readDirectory(ctx, s.cfg.Bucket, s.listed[some.from+i])
		if err == nil && o.Cluster == s.cfg.Cluster {
			objects[i] = o
		}
		if errors.Is(err, objstore.ErrNotFound) || isDamage(err) {
			return nil
		}
		return err
	})
}

// keep remembers what the wanted partitions need of a directory.
func (s *Survey) keep(stream *surveyedStream, place int, o *tail.Object) {
	kept := &tail.Object{MetadataVersion: o.MetadataVersion, Topics: o.Topics}
	for _, slice := range o.Slices {
		if s.cfg.Wanted(slice.Key()) {
			kept.Slices = append(kept.Slices, slice)
			stream.places[slice.Key()] = append(stream.places[slice.Key()], place)
		}
	}
	if len(kept.Slices) > 0 {
		stream.recent[place] = kept
	}
}

// describe applies the summary of the object behind stream.unknown.
func (s *Survey) describe(stream *surveyedStream, summary *tail.Summary) {
	stream.described = span{s.search(stream.unknown, summary.From), stream.unknown.to}
	stream.unknown.to = stream.described.from
	for _, l := range summary.Partitions {
		if s.cfg.Wanted(l.Key()) {
			stream.locations[l.Key()] = l
		}
	}
}

// search returns the first place in part of a stream that has at least this sequence.
func (s *Survey) search(in span, sequence int64) int {
	return in.from + sort.Search(in.to-in.from, func(i int) bool { return s.listed[in.from+i].Sequence >= sequence })
}

// spans returns the objects that tp needs, if it is continued from an offset or later. They may overlap.
func (s *Survey) spans(tp metadata.TopicPartition, from int64) (all []span) {
	for _, stream := range s.streams {
		all = append(all, stream.unknown)
		for _, place := range slices.Concat(stream.places[tp], stream.unread) {
			all = append(all, span{place, place + 1})
		}
		if l, ok := stream.locations[tp]; ok {
			all = append(all, s.located(stream.described, l, from)...)
		}
	}
	return all
}

// located is spans for the objects that a summary describes.
func (s *Survey) located(in span, l tail.Location, from int64) []span {
	last := span{s.search(in, l.Last), s.search(in, l.Last+1)}

	// The segments may end lower than the writer knew them: Postgres has lost rows, or they were given up. And
	// without the latest slice, which a revision may lack, only an earlier one tells what its leader has cut off.
	if from < l.Covered || last.from == last.to || s.listed[last.from].Revision > 0 {
		return []span{{in.from, last.to}}
	}

	all := []span{last}
	for i := 0; i < len(l.Ranges) && from < l.End; i++ {
		all = append(all, span{s.search(in, l.Ranges[i][0]), s.search(in, l.Ranges[i][1]+1)})
	}
	return all
}

// union returns spans that are in order, and do not overlap.
func union(all []span) (joined []span) {
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, next := range all {
		if n := len(joined); n > 0 && next.from <= joined[n-1].to {
			joined[n-1].to = max(joined[n-1].to, next.to)
		} else if next.from < next.to {
			joined = append(joined, next)
		}
	}
	return joined
}

// Count returns how many objects tp needs, if it is continued from an offset. A lower offset needs no fewer.
func (s *Survey) Count(tp metadata.TopicPartition, from int64) (objects int) {
	for _, some := range union(s.spans(tp, from)) {
		objects += some.to - some.from
	}
	return objects
}

// ReadIndex returns the Index of some wanted partitions. starts has the lowest offset from which each may be continued:
// where its segments end. Records from there to the log start are replayed, too, so that they can be restored.
func (s *Survey) ReadIndex(ctx context.Context, starts map[metadata.TopicPartition]int64) (*Index, error) {
	cfg := s.cfg
	cfg.Wanted = func(tp metadata.TopicPartition) bool {
		_, ok := starts[tp]
		return ok
	}
	x := newIndex(cfg)
	x.starts = starts

	var needed []span
	for tp, from := range starts {
		needed = union(append(needed, s.spans(tp, from)...))
	}
	loaded := make([]bool, len(s.listed))
	if err := s.load(ctx, x, needed, loaded); err != nil || !x.missesObject {
		return x, err
	}

	// That may have been a partition's latest slice.
	var described []span
	for _, stream := range s.streams {
		described = append(described, stream.described)
	}
	return x, s.load(ctx, x, described, loaded)
}

// load adds those of some objects to x that are not loaded yet.
func (s *Survey) load(ctx context.Context, x *Index, some []span, loaded []bool) error {
	recent := map[int]*tail.Object{}
	for _, stream := range s.streams {
		for place, o := range stream.recent {
			recent[place] = o
		}
	}

	var unread []tail.Info
	for _, part := range some {
		for place := part.from; place < part.to; place++ {
			switch o := recent[place]; {
			case loaded[place]:
			case o != nil:
				x.add(s.listed[place], o)
			default:
				unread = append(unread, s.listed[place])
			}
			loaded[place] = true
		}
	}
	return x.loadAll(ctx, unread)
}
