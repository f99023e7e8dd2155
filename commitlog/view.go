package commitlog

import (
	"errors"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// view is the immutable list of a log's segments by base offset; the last one is active. The writer
// replaces it, readers load it.
type view struct {
	segments []*segment
	purges   int // see Purge
}

func (v *view) active() *segment { return v.segments[len(v.segments)-1] }
func (v *view) base() int64      { return v.segments[0].base }
func (v *view) end() int64       { return v.active().end() }

// endOf returns the end offset of segment i.
func (v *view) endOf(i int) int64 {
	if i+1 < len(v.segments) {
		return v.segments[i+1].base
	}
	return v.segments[i].end()
}

// find returns the index of the segment that holds offset, 0 for offsets below the first.
func (v *view) find(offset int64) int {
	i := sort.Search(len(v.segments), func(i int) bool { return v.segments[i].base > offset })
	return max(i-1, 0)
}

// with returns a view of these segments.
func (v *view) with(segments ...*segment) *view { return &view{segments: segments, purges: v.purges} }

// purgedTo returns a view of these segments, which may lack tombstones or markers that v has.
func (v *view) purgedTo(segments ...*segment) *view {
	return &view{segments: segments, purges: v.purges + 1}
}

// damaged returns the index of the segment of which err says that it is damaged, and what is wrong
// with it; -1 if that is none of v.
func (v *view) damaged(err error) (int, *CorruptionError) {
	if err == nil {
		return -1, nil
	}
	var damage *CorruptionError // here, as it is allocated
	if !errors.As(err, &damage) {
		return -1, nil
	}
	return slices.IndexFunc(v.segments, func(s *segment) bool { return s.path(logSuffix) == damage.Path }), damage
}

// change replaces the view by f of it. The writer appends and replaces the last segment while
// compaction replaces others.
func (l *Log) change(f func(v *view) *view) {
	for v := l.view.Load(); !l.view.CompareAndSwap(v, f(v)); {
		v = l.view.Load()
	}
}

// retry reports whether a reader that met a dropped segment in v should look again: there is a
// newer view. Else *err says why not. A segment that was cut under the reader looks damaged, as its
// file ends early.
func (l *Log) retry(v *view, err *error) bool {
	if i, _ := v.damaged(*err); i >= 0 && l.truncated(v.segments[i]) {
		return true
	}
	if !errors.Is(*err, errDropped) {
		return false
	}
	if l.view.Load() != v {
		return true
	}

	// There is no newer view to read from: the log is closed, or it is being cut right now.
	*err = errClosed
	if !l.closed.Load() {
		*err = kafkaerr.New(kerr.KafkaStorageError, "%s is being truncated: %w", l.name, errDropped)
	}
	return false
}
