package memstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kbin"

	"varve/internal/base/spill"
	"varve/internal/store/manifest"
	"varve/metadata"
)

const (
	segmentTable   = "remote_segment"
	segmentColumns = "topic_id partition segment_id shares base_offset end_offset leader_epoch state max_timestamp " +
		"log_bytes idx_bytes log_crc32c has_txn_index reason stored_bytes storage_class compacted_to key_filter " +
		"min_timestamp"
	// rowBytes is the length of an encoded row.
	rowBytes = 2*16 + 8*8 + 4*4 + 4
	// cacheRows is how many rows stay in memory, at about 300 bytes each. So do those of one larger partition.
	cacheRows = 100_000
)

// A row is a segment. Its Shares is set when it is read from the scratch file.
type row struct {
	manifest.IndexedSegment
	shares    uuid.UUID
	isMissing bool // doomed by Forget, until KeepMissing
}

// A log has the segments of a partition.
type log struct {
	partition metadata.TopicPartition
	key       uuid.UUID         // of its rows in Store.stored
	changed   map[uuid.UUID]row // since the backup
	version   int               // grows with each change
	sources   map[*log]bool     // whose objects it shares
	isSource  bool
}

type cacheKey struct {
	log     *log
	version int
}

// rows are those of a log, by offset. They never change.
type rows struct{ live, others []row }

func (r *rows) all(yield func(*row) bool) {
	for _, some := range [][]row{r.live, r.others} {
		for i := range some {
			if !yield(&some[i]) {
				return
			}
		}
	}
}

// from returns the live rows that end behind offset.
func (r *rows) from(offset int64) []row {
	return r.live[sort.Search(len(r.live), func(i int) bool { return r.live[i].EndOffset > offset }):]
}

// overlapping returns the live rows that have offsets of s.
func (r *rows) overlapping(s *metadata.RemoteSegment) []row {
	later := r.from(s.BaseOffset)
	return later[:sort.Search(len(later), func(i int) bool { return later[i].BaseOffset >= s.EndOffset })]
}

func segmentsOf(some []row) (segments []metadata.RemoteSegment) {
	for i := range some {
		segments = append(segments, some[i].RemoteSegment)
	}
	return segments
}

// StoredSegments returns about how many rows of segments the backup has.
func (s *Store) StoredSegments() (n int64) {
	for _, t := range s.checkpoint.Tables {
		if t.Name == segmentTable {
			for _, p := range t.Parts {
				n += p.Rows
			}
		}
	}
	return n
}

// LoadSegments reads the rows of some partitions, and of those whose objects they share. It returns all these
// partitions. It may be called once, before any segment is adopted.
func (s *Store) LoadSegments(ctx context.Context,
	wanted []metadata.TopicPartition) ([]metadata.TopicPartition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		sharers, err := s.storeRows(ctx, wanted)
		if err == nil && len(sharers) > 0 {
			wanted, err = s.findSources(ctx, sharers)
		}
		if err != nil || len(sharers) == 0 || len(wanted) == 0 {
			return slices.Collect(maps.Keys(s.logs)), err
		}
	}
}

// storeRows adds the rows of some partitions to the scratch file. It returns who shares which segments.
func (s *Store) storeRows(ctx context.Context, wanted []metadata.TopicPartition) (map[uuid.UUID][]*log, error) {
	logs := map[metadata.TopicPartition]*log{}
	for _, tp := range wanted {
		logs[tp] = s.logOf(tp)
	}

	sharers := map[uuid.UUID][]*log{}
	var encoded []byte
	return sharers, s.eachRow(ctx, segmentTable, segmentColumns, func(f *fields) {
		tp := f.partition()
		if s.topics[tp.TopicID] == nil {
			s.known[tp.TopicID] = true
		}
		l := logs[tp]
		if l == nil {
			return
		}

		r := parseRow(f)
		if r.shares != uuid.Nil {
			if r.State != metadata.SegmentLive && !manifest.IsGivenUp(&r.RemoteSegment) {
				return // it has no objects, and needs none
			}
			sharers[r.shares] = append(sharers[r.shares], l)
		}
		encoded = s.encode(encoded[:0], &r)
		s.stored.Add(l.key, encoded)
	})
}

// findSources notes which partitions have the shared segments, and returns those whose rows are not stored yet.
func (s *Store) findSources(ctx context.Context,
	sharers map[uuid.UUID][]*log) (unread []metadata.TopicPartition, _ error) {
	err := s.eachRow(ctx, segmentTable, "segment_id topic_id partition", func(f *fields) {
		for _, fork := range sharers[f.id()] {
			tp := (&fields{left: f.left}).partition()
			if s.logs[tp] == nil {
				unread = append(unread, tp)
			}
			source := s.logOf(tp)
			source.isSource = true
			fork.sources[source] = true
		}
	})
	return unread, err
}

// logOf makes the log if there is none. REQUIRES: mu.
func (s *Store) logOf(tp metadata.TopicPartition) *log {
	if s.logs[tp] == nil {
		l := &log{partition: tp, changed: map[uuid.UUID]row{}, sources: map[*log]bool{}}
		binary.BigEndian.PutUint64(l.key[:], uint64(len(s.logs)))
		s.logs[tp] = l
	}
	return s.logs[tp]
}

// parseRow takes segmentColumns, from the third on.
func parseRow(f *fields) (r row) {
	r.ID = f.id()
	r.shares = f.id()
	r.BaseOffset = f.int()
	r.EndOffset = f.int()
	r.LeaderEpoch = int32(f.int())
	r.State = metadata.SegmentState(f.int())
	r.MaxTimestamp = f.int()
	r.LogBytes = f.int()
	r.IdxBytes = f.int()
	r.LogCRC32C = uint32(f.int())
	r.HasTxnIndex = f.bool()
	r.Reason = f.text()
	r.StoredBytes = f.int()
	r.StorageClass = f.text()
	r.CompactedTo = f.int()
	r.KeyFilter = f.bool()
	if !f.isNull() {
		r.MinTimestamp = new(f.int())
	}
	return r
}

// texts numbers the few reasons and storage classes that rows have.
type texts struct {
	all     []string
	numbers map[string]uint32
}

func (t *texts) number(text string) uint32 {
	n, ok := t.numbers[text]
	if ok {
		return n
	}
	if t.numbers == nil {
		t.numbers = map[string]uint32{}
	}
	n, text = uint32(len(t.all)), strings.Clone(text)
	t.all = append(t.all, text)
	t.numbers[text] = n
	return n
}

func (s *Store) encode(b []byte, r *row) []byte {
	b = append(b, r.ID[:]...)
	b = append(b, r.shares[:]...)
	for _, n := range [...]int64{r.BaseOffset, r.EndOffset, r.MaxTimestamp, r.LogBytes, r.IdxBytes, r.StoredBytes,
		r.CompactedTo, *cmp.Or(r.MinTimestamp, new(int64))} {
		b = kbin.AppendInt64(b, n)
	}
	for _, n := range [...]uint32{uint32(r.LeaderEpoch), r.LogCRC32C, s.texts.number(r.Reason),
		s.texts.number(r.StorageClass)} {
		b = kbin.AppendUint32(b, n)
	}
	b = append(b, byte(r.State))
	for _, is := range [...]bool{r.HasTxnIndex, r.KeyFilter, r.MinTimestamp != nil} {
		b = kbin.AppendBool(b, is)
	}
	return b
}

func (s *Store) decode(b []byte) (r row) {
	in := kbin.Reader{Src: b}
	r.ID = in.Uuid()
	r.shares = in.Uuid()
	var minTimestamp int64
	for _, n := range [...]*int64{&r.BaseOffset, &r.EndOffset, &r.MaxTimestamp, &r.LogBytes, &r.IdxBytes,
		&r.StoredBytes, &r.CompactedTo, &minTimestamp} {
		*n = in.Int64()
	}
	r.LeaderEpoch = in.Int32()
	r.LogCRC32C = in.Uint32()
	r.Reason = s.texts.all[in.Uint32()]
	r.StorageClass = s.texts.all[in.Uint32()]
	r.State = metadata.SegmentState(in.Int8())
	r.HasTxnIndex = in.Bool()
	r.KeyFilter = in.Bool()
	if in.Bool() {
		r.MinTimestamp = new(minTimestamp)
	}
	return r
}

// rowsOf returns the rows of a partition as they are now. REQUIRES: mu.
func (s *Store) rowsOf(tp metadata.TopicPartition) (*rows, error) {
	l := s.logs[tp]
	if l == nil {
		return &rows{}, nil
	}
	key := cacheKey{l, l.version}
	if r, ok := s.cache.Get(key); ok {
		return r, nil
	}

	all, err := s.read(l)
	if err == nil && len(l.sources) > 0 {
		err = s.resolveShares(l, all)
	}
	if err != nil {
		return nil, err
	}

	r := &rows{}
	slices.SortFunc(all, func(a, b row) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	for i := range all {
		if all[i].State == metadata.SegmentLive {
			r.live = append(r.live, all[i])
		} else {
			r.others = append(r.others, all[i])
		}
	}
	s.cache.Put(key, r, int64(min(len(all)+1, cacheRows/2)))
	return r, nil
}

// read returns the rows of l in any order. REQUIRES: mu.
func (s *Store) read(l *log) ([]row, error) {
	all := slices.Collect(maps.Values(l.changed))
	err := s.stored.Each(spill.ShardOf(l.key), func(key uuid.UUID, value []byte) {
		if key != l.key {
			return
		}
		if _, isChanged := l.changed[uuid.UUID(value)]; !isChanged {
			r := s.decode(value)
			r.TopicPartition = l.partition
			all = append(all, r)
		}
	})
	return all, err
}

// resolveShares tells the rows of a fork whose objects they have. REQUIRES: mu.
func (s *Store) resolveShares(fork *log, all []row) error {
	shared := map[uuid.UUID]*row{}
	for source := range fork.sources {
		some, err := s.read(source)
		if err != nil {
			return err
		}
		for i := range some {
			shared[some[i].ID] = &some[i]
		}
	}

	for i := range all {
		r, id := &all[i], all[i].shares
		for s.instead[id] != uuid.Nil {
			id = s.instead[id]
		}
		objects := shared[id]
		if objects == nil {
			continue
		}
		if id != r.shares {
			r.IdxBytes, r.HasTxnIndex = objects.IdxBytes, objects.HasTxnIndex
		}
		r.Shares = new(objects.RemoteSegment)
		r.MinTimestamp, r.KeyFilter = objects.MinTimestamp, objects.KeyFilter
	}
	return nil
}

// put adds or replaces a row. REQUIRES: mu.
func (s *Store) put(r row) {
	l := s.logOf(r.TopicPartition)
	l.changed[r.ID] = r
	l.version++
}

// each calls f for all rows of all partitions. f may put rows. REQUIRES: mu.
func (s *Store) each(f func(*row)) error {
	for tp := range s.logs {
		r, err := s.rowsOf(tp)
		if err != nil {
			return err
		}
		for one := range r.all {
			f(one)
		}
	}
	return nil
}
