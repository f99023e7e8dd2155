package topiccopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
)

const (
	// MaxPartitions bounds the partitions of a file, so that a wrong number creates no huge topic.
	MaxPartitions = 100_000

	chunkBytes   = 512 << 10 // of records, before compression
	pendingBytes = 32 << 20  // of all partitions
	lineBytes    = 8
	// usualBatchBytes is the default of max.message.bytes.
	usualBatchBytes = 1_048_588
)

// Scratch is an empty temporary file.
type Scratch interface {
	io.WriterAt
	io.ReaderAt
}

// A Spool sorts the records of a file into partitions on disk. So the whole file is checked before a record is written,
// and may be a pipe.
type Spool struct {
	Layout Layout // zero: the file does not say

	scratch    Scratch
	size       int64 // of scratch
	partitions []*spooled
	pending    int       // bytes that are not in scratch yet
	content    hash.Hash // identifies the file in checkpoints

	oldest     int64 // timestamp
	largest    int   // batch of one record
	hasKeyless bool
}

// A spooled is a partition of a Spool. Its offsets count its records.
type spooled struct {
	scratch Scratch
	chunks  []chunk
	end     int64

	batch   *record.Builder // of the next chunk; nil: it has no record yet
	lines   []byte          // of those records
	pending int
	newest  int64
}

// A chunk is a batch in the scratch file, followed by the line number of each record.
type chunk struct {
	first    int64
	position int64
	size     int   // of the batch
	newest   int64 // timestamp, also of all chunks before
}

// NewSpool returns an empty Spool.
func NewSpool(scratch Scratch) *Spool {
	return &Spool{scratch: scratch, content: sha256.New(), oldest: math.MaxInt64}
}

// Add appends the record of a line to its partition, which is below MaxPartitions.
func (s *Spool) Add(r *kgo.Record, line int) error {
	s.grow(int(r.Partition) + 1)
	p, size, millis := s.partitions[r.Partition], BatchBytes(r), r.Timestamp.UnixMilli()

	if p.batch == nil {
		p.batch = record.NewBuilder()
		p.batch.Codec, p.batch.BaseOffset = record.Zstd, p.end
	}
	kafkaops.AddCopy(p.batch, r, r.Timestamp)
	p.lines = binary.BigEndian.AppendUint64(p.lines, uint64(line))
	p.end++
	p.pending += size
	p.newest = max(p.newest, millis)

	id := digestOf(r)
	s.content.Write(binary.BigEndian.AppendUint32(id[:], uint32(r.Partition)))
	s.pending += size
	s.largest = max(s.largest, size)
	s.hasKeyless = s.hasKeyless || r.Key == nil
	if millis >= 0 { // -1 is none
		s.oldest = min(s.oldest, millis)
	}

	switch {
	case s.pending >= pendingBytes:
		return s.flush(s.partitions...)
	case p.pending >= chunkBytes:
		return s.flush(p)
	}
	return nil
}

func (s *Spool) grow(partitions int) {
	for len(s.partitions) < partitions {
		s.partitions = append(s.partitions, &spooled{scratch: s.scratch})
	}
}

func (s *Spool) flush(partitions ...*spooled) error {
	for _, p := range partitions {
		if p.batch == nil {
			continue
		}
		batch := p.batch.Build()
		written, err := s.scratch.WriteAt(slices.Concat(batch, p.lines), s.size)
		if err != nil {
			return fmt.Errorf("the temporary copy of the file: %w: set TMPDIR to a directory with more room", err)
		}

		p.chunks = append(p.chunks, chunk{first: p.batch.BaseOffset, position: s.size, size: len(batch),
			newest: p.newest})
		s.size += int64(written)
		s.pending -= p.pending
		p.batch, p.lines, p.pending = nil, nil, 0
	}
	return nil
}

func (s *Spool) open() (source, error) {
	s.grow(int(s.Layout.Partitions))
	if len(s.partitions) == 0 {
		return source{}, errors.New("the file has no records: check what has written it")
	}
	if err := s.flush(s.partitions...); err != nil {
		return source{}, err
	}

	from := source{origin: Origin{TopicID: [16]byte(s.content.Sum(nil))}}
	for _, p := range s.partitions {
		from.partitions = append(from.partitions, p)
	}
	return from, nil
}

// outlives reports whether a topic with these settings may remove a record of the file at once.
func (s *Spool) outlives(settings map[string]string) bool {
	retention, err := strconv.ParseInt(settings[retentionMs], 10, 64)
	deletes := strings.Contains(cmp.Or(settings[cleanupPolicy], "delete"), "delete")
	return err == nil && retention >= 0 && deletes && s.oldest < time.Now().UnixMilli()-retention
}

// fittingSettings returns the file's settings, changed so that a new topic takes and keeps all records.
func (s *Spool) fittingSettings(note func(string)) map[string]string {
	settings := map[string]string{}
	for _, name := range inherited {
		if value, ok := s.Layout.Settings[name]; ok {
			settings[name] = value
		}
	}

	if s.Layout.Partitions == 0 {
		note(fmt.Sprintf("the file does not describe its topic, so the new one gets the partitions up to %d, and "+
			"keeps its records for ever", len(s.partitions)-1))
		settings[cleanupPolicy], settings[retentionMs] = "delete", "-1"
	}
	if s.hasKeyless && strings.Contains(settings[cleanupPolicy], "compact") {
		note("the file has records without a key, so the new topic is not compacted")
		settings[cleanupPolicy], settings[retentionMs] = "delete", "-1"
	}
	if s.outlives(settings) {
		note(fmt.Sprintf("the file has records that are older than %s=%s, so the new topic keeps its records for ever",
			retentionMs, settings[retentionMs]))
		settings[retentionMs] = "-1"
	}

	limit, err := strconv.Atoi(settings[maxMessageBytes])
	if err != nil {
		limit = usualBatchBytes
	}
	if s.largest > limit {
		settings[maxMessageBytes] = strconv.Itoa(s.largest)
	}
	return settings
}

// LogRange implements reader.
func (p *spooled) LogRange(context.Context, bool) (kafkaops.LogRange, error) {
	return kafkaops.LogRange{End: p.end}, nil
}

// Fetch implements reader.
func (p *spooled) Fetch(ctx context.Context, offset int64, _ bool) (kafkaops.Fetched, error) {
	if err := ctx.Err(); err != nil {
		return kafkaops.Fetched{}, err
	}
	c := p.chunkOf(offset)
	batch := make([]byte, c.size)
	if _, err := p.scratch.ReadAt(batch, c.position); err != nil {
		return kafkaops.Fetched{}, fmt.Errorf("the temporary copy of the file: %w", err)
	}

	found, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset},
		&kmsg.FetchResponseTopicPartition{RecordBatches: batch}, kgo.DefaultDecompressor(), nil)
	if found.Err != nil || next <= offset {
		return kafkaops.Fetched{}, fmt.Errorf("the temporary copy of the file: %w", cmp.Or(found.Err, io.EOF))
	}
	return kafkaops.Fetched{Records: found.Records, Next: next, Bytes: int64(c.size)}, nil
}

func (p *spooled) chunkOf(offset int64) chunk {
	return p.chunks[sort.Search(len(p.chunks), func(i int) bool { return p.chunks[i].first > offset })-1]
}

func (p *spooled) firstSince(_ context.Context, millis int64) (int64, error) {
	i := sort.Search(len(p.chunks), func(i int) bool { return p.chunks[i].newest >= millis })
	if i == len(p.chunks) {
		return p.end, nil
	}
	return p.chunks[i].first, nil
}

func (p *spooled) label(offset int64) string {
	c := p.chunkOf(offset)
	var line [lineBytes]byte
	if _, err := p.scratch.ReadAt(line[:], c.position+int64(c.size)+(offset-c.first)*lineBytes); err != nil {
		return fmt.Sprintf("record %d of this partition", offset+1)
	}
	return fmt.Sprintf("line %d", binary.BigEndian.Uint64(line[:]))
}
