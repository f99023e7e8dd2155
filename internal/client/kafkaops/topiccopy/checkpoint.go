package topiccopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	groupPrefix = "varve-copy-"
	// rangeFormat is the metadata in a CheckpointGroup.
	rangeFormat = "first=%d next=%d shared=%d"
	// compactedSeparator comes between the metadata of either group and the resumption of a compacted source.
	compactedSeparator = " compacted "

	coordinatorTimeout = 30 * time.Second
	coordinatorPause   = 100 * time.Millisecond
)

// An Origin identifies the source of a copy.
type Origin struct {
	Cluster string // its id
	Topic   string
	TopicID metadata.TopicID // zero before Kafka 2.8
}

// A Range is the part of a source's partition that was copied: from First to below Next.
type Range struct{ First, Next int64 }

// Advance returns the first offset from offset on that the range does not cover.
func (r Range) Advance(offset int64) int64 {
	if offset < r.First {
		return offset
	}
	return max(offset, r.Next)
}

// CheckpointGroup names the group in the target's cluster that has the checkpoints of copies with start offsets. Each
// source has its own. The group's offsets are those of the target, and ParseCheckpoint reads their metadata.
func CheckpointGroup(from Origin, target string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%s", from.Cluster, from.Topic, from.TopicID))
	return fmt.Sprintf("%s%s-from-%x", groupPrefix, target, sum[:6])
}

// ParseCheckpoint reads the metadata of an offset of a CheckpointGroup.
func ParseCheckpoint(text string) (copied Range, ok bool) {
	c, ok := parseRange(text)
	return c.Range, ok
}

// Progress returns what copies with start offsets have taken from each partition of a source. client is one of the
// target's cluster. Checkpoints expire as the offsets of other groups do.
func Progress(ctx context.Context, client *kgo.Client, from Origin, target string) (map[int32]Range, error) {
	saved := &checkpoints{target: Topic{client, target}, origin: from, hasRanges: true}
	if err := saved.load(ctx); err != nil {
		return nil, err
	}

	copied := map[int32]Range{}
	for partition, c := range saved.last {
		copied[partition] = c.Range
	}
	return copied, nil
}

// A checkpoint says how far a partition was copied.
type checkpoint struct {
	Range
	at     int64 // in the target: copies of later records lie here or beyond
	shared int64 // below it, the target may have the source's records from before the copy

	// These are stored only if the source is compacted.
	isCompacted bool
	resumption  kafkaops.Resumption
}

func parseRange(text string) (c checkpoint, ok bool) {
	_, err := fmt.Sscanf(text, rangeFormat, &c.First, &c.Next, &c.shared)
	return c, err == nil
}

// checkpoints are those of one source in one target.
type checkpoints struct {
	target Topic
	origin Origin
	// hasRanges chooses the CheckpointGroup. The other group is the target's own, and serves copies from the start.
	hasRanges bool
	last      map[int32]checkpoint // before this run
}

func (o Options) loadCheckpoints(ctx context.Context, from Origin) (*checkpoints, error) {
	ranges := &checkpoints{target: o.Target, origin: from, hasRanges: true}
	if len(o.StartOffsets) > 0 || o.Append && o.File != nil {
		return ranges, ranges.load(ctx)
	}

	// An earlier run may have had start offsets, unless the user may not read their group.
	if o.Append {
		err := ranges.load(ctx)
		if len(ranges.last) > 0 || err != nil && !errors.Is(err, kerr.GroupAuthorizationFailed) {
			return ranges, err
		}
	}

	plain := &checkpoints{target: o.Target, origin: from}
	return plain, plain.load(ctx)
}

func (s *checkpoints) group() string {
	if s.hasRanges {
		return CheckpointGroup(s.origin, s.target.Name)
	}
	return groupPrefix + s.target.Name
}

func (s *checkpoints) load(ctx context.Context) error {
	offsets, err := s.fetch(ctx)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return kafkaops.WithMessage(err,
			fmt.Sprintf("group %s, which has the checkpoints: %s", s.group(), kafkaops.Reason(err)))
	}

	s.last = map[int32]checkpoint{}
	for partition, offset := range offsets[s.target.Name] {
		text, resumption, _ := strings.Cut(offset.Metadata, compactedSeparator)
		if c, ok := s.parse(text); ok {
			c.at, c.resumption = offset.At, kafkaops.ParseResumption(resumption)
			s.last[partition] = c
		}
	}
	return nil
}

// fetch waits for the group's coordinator, which a new cluster may not have yet.
func (s *checkpoints) fetch(ctx context.Context) (kadm.OffsetResponses, error) {
	for began := time.Now(); ; {
		offsets, err := kadm.NewClient(s.target.Client).FetchOffsets(ctx, s.group())
		err = cmp.Or(err, offsets.Error())
		if !kerr.IsRetriable(err) || time.Since(began) > coordinatorTimeout || !wait.Sleep(ctx, coordinatorPause) {
			return offsets, err
		}
	}
}

func (s *checkpoints) parse(text string) (c checkpoint, ok bool) {
	if s.hasRanges {
		return parseRange(text)
	}
	id, number, _ := strings.Cut(text, ":")
	next, err := strconv.ParseInt(number, 10, 64)
	return checkpoint{Range: Range{Next: next}}, err == nil && id == s.origin.TopicID.String()
}

func (s *checkpoints) save(ctx context.Context, partition int32, c checkpoint) error {
	text := fmt.Sprintf("%s:%d", s.origin.TopicID, c.Next)
	if s.hasRanges {
		text = fmt.Sprintf(rangeFormat, c.First, c.Next, c.shared)
	}
	if c.isCompacted {
		text += compactedSeparator + c.resumption.String()
	}

	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: s.target.Name, Partition: partition, At: c.at, LeaderEpoch: -1, Metadata: text})
	return kadm.NewClient(s.target.Client).CommitAllOffsets(ctx, s.group(), offsets)
}
