package tail

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/internal/replication/commits"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

const (
	magic         = "VART"
	formatVersion = 1
	headerBytes   = 16
	// maxDirectoryBytes bounds a directory, compressed or not.
	maxDirectoryBytes = 32 << 20
)

var (
	// ErrDamaged says that bytes are no sound tail object.
	ErrDamaged = errors.New("the tail object is damaged")
	// ErrNewerFormat says that a later version of Varve has written the object.
	ErrNewerFormat = errors.New("the tail object has a newer format: upgrade this program")
)

// An Object is a tail object, or only its directory. It needs no other object to be understood.
type Object struct {
	Cluster uuid.UUID `json:"cluster"`
	// MetadataVersion is the Version of the metadata.Image that Topics are from.
	MetadataVersion int64 `json:"metadata_version"`
	// Written is when the records were read from the logs, by Postgres's clock as the broker knew it.
	Written time.Time `json:"written"`
	// Topics has the topic of every slice, and topics that are new or have changed.
	Topics []Topic `json:"topics"`
	Slices []Slice `json:"slices"` // at most one for a partition
	// Gone has the topics that have left the metadata: they were archived, or deleted for good.
	Gone []metadata.TopicID `json:"gone,omitempty"`
	// Commits describes the transactions whose markers the writer has got since its last object.
	Commits []commits.Record `json:"commits,omitempty"`
	// Summary describes earlier objects of the stream. Most objects have none.
	Summary *Summary `json:"summary,omitempty"`
}

// A Topic is what it takes to create a topic again.
type Topic struct {
	ID                metadata.TopicID  `json:"id"`
	Name              string            `json:"name"`
	Partitions        int32             `json:"partitions"`
	ReplicationFactor int16             `json:"replication_factor"`
	Configs           map[string]string `json:"configs,omitempty"`      // only overrides
	FirstEpochs       []int32           `json:"first_epochs,omitempty"` // as in metadata.Topic
	FormerName        string            `json:"former_name,omitempty"`  // if Name is hidden
}

// A Slice is all batches of the offsets [BaseOffset, EndOffset) of a partition. Compaction had not touched
// them. A later leader may cut off those that were not committed. It may be empty.
type Slice struct {
	TopicID     metadata.TopicID `json:"topic"`
	Partition   int32            `json:"partition"`
	LeaderEpoch int32            `json:"leader_epoch"`      // of the writer; batches may have earlier ones
	Opening     bool             `json:"opening,omitempty"` // the writer's first slice in this epoch
	BaseOffset  int64            `json:"base_offset"`
	EndOffset   int64            `json:"end_offset"`
	LogStart    int64            `json:"log_start"`
	Committed   int64            `json:"committed,omitempty"` // the writer's high watermark; 0 up to release 0.4.0
	// InSync says that the bucket was in the ISR at the object's MetadataVersion. It is false up to release 0.5.0.
	InSync bool `json:"in_sync,omitempty"`
	// Epochs is the writer's history up to LeaderEpoch, which may begin above EndOffset. It goes back
	// at least to the last record that segments had, if the log knew that one.
	Epochs []commitlog.EpochEntry `json:"epochs"`

	// Body fills in these three.
	Bytes    int64  `json:"bytes"`
	CRC32C   uint32 `json:"crc32c"`
	Position int64  `json:"-"` // of the batches in the object

	Batches []byte `json:"-"` // nil if only the directory was read
}

// Key returns the slice's partition.
func (s *Slice) Key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: s.TopicID, Partition: s.Partition}
}

// LastEpoch returns the leader epoch of the record before EndOffset, or -1.
func (s *Slice) LastEpoch() int32 { return segment.EpochAt(s.Epochs, s.EndOffset-1) }

// Check returns an error that wraps ErrDamaged unless batches are those of the slice.
func (s *Slice) Check(batches []byte) error {
	if int64(len(batches)) != s.Bytes || crc32.Checksum(batches, objstore.Castagnoli) != s.CRC32C {
		return damaged("the slice of %s fails its checksum", s.Key())
	}
	next := s.BaseOffset
	for len(batches) > 0 {
		b, rest, err := record.Split(batches)
		if err != nil || !b.CheckCRC() || b.BaseOffset() < next || b.LastOffset() < b.BaseOffset() ||
			b.LastOffset() >= s.EndOffset {
			return damaged("the slice of %s has no sound batch at offset %d", s.Key(), next)
		}
		next, batches = b.LastOffset()+1, rest
	}
	if next != s.EndOffset {
		return damaged("the slice of %s ends at offset %d instead of %d", s.Key(), next, s.EndOffset)
	}
	return nil
}

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

// Body returns the bytes of the object without a copy of the slices' Batches, which must not change while it is read.
func (o *Object) Body() (*Body, error) {
	for i := range o.Slices {
		s := &o.Slices[i]
		s.Bytes, s.CRC32C = int64(len(s.Batches)), crc32.Checksum(s.Batches, objstore.Castagnoli)
	}
	directory, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	if len(directory) > maxDirectoryBytes {
		return nil, fmt.Errorf("a directory of %d bytes is too large for a tail object", len(directory))
	}

	body := newBody(frame(directory))
	for i := range o.Slices {
		s := &o.Slices[i]
		s.Position = body.Size()
		body.add(s.Batches, s.CRC32C)
	}
	return body, nil
}

// Encode returns a copy of the object's Body. The slices' Batches point into it afterwards.
func (o *Object) Encode() ([]byte, error) {
	body, err := o.Body()
	if err != nil {
		return nil, err
	}
	out := make([]byte, body.Size())
	if _, err := body.ReadAt(out, 0); err != nil {
		return nil, err
	}

	for i := range o.Slices {
		s := &o.Slices[i]
		s.Batches = slices.Clip(out[s.Position:][:s.Bytes])
	}
	return out, nil
}

// frame returns the header and the compressed directory.
func frame(directory []byte) []byte {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed) // the level is valid, and a Buffer takes all
	_, _ = w.Write(directory)
	_ = w.Close()

	out := append(make([]byte, 0, headerBytes+packed.Len()), magic...)
	out = binary.BigEndian.AppendUint32(out, formatVersion)
	out = binary.BigEndian.AppendUint32(out, uint32(packed.Len()))
	out = binary.BigEndian.AppendUint32(out, headSum(out, packed.Bytes()))
	return append(out, packed.Bytes()...)
}

func headSum(header, packed []byte) uint32 {
	return crc32.Update(crc32.Checksum(header[:12], objstore.Castagnoli), objstore.Castagnoli, packed)
}

// headSize returns the size of header and directory of the object that begins with data.
func headSize(data []byte) (int64, error) {
	if len(data) < headerBytes || string(data[:4]) != magic || binary.BigEndian.Uint32(data[8:]) > maxDirectoryBytes {
		return 0, damaged("it has no header")
	}
	return headerBytes + int64(binary.BigEndian.Uint32(data[8:])), nil
}

// DecodeDirectory returns the object that begins with data, without its batches. Errors wrap
// ErrDamaged or ErrNewerFormat.
func DecodeDirectory(data []byte) (*Object, error) {
	size, err := headSize(data)
	switch {
	case err != nil:
		return nil, err
	case int64(len(data)) < size || headSum(data, data[headerBytes:size]) != binary.BigEndian.Uint32(data[12:]):
		return nil, damaged("its directory fails its checksum")
	case binary.BigEndian.Uint32(data[4:]) != formatVersion:
		return nil, ErrNewerFormat
	}

	o := &Object{}
	directory := io.LimitReader(flate.NewReader(bytes.NewReader(data[headerBytes:size])), maxDirectoryBytes)
	if err := json.NewDecoder(directory).Decode(o); err != nil {
		return nil, damaged("its directory: %v", err)
	}
	partitions := map[metadata.TopicID]int32{}
	for _, t := range o.Topics {
		if t.Name == "" || t.Partitions < 1 || t.ReplicationFactor < 1 {
			return nil, damaged("topic %s is invalid", t.ID)
		}
		partitions[t.ID] = t.Partitions
	}
	for i := range o.Slices {
		s := &o.Slices[i]
		if !s.isValid() || s.Partition >= partitions[s.TopicID] {
			return nil, damaged("the slice of %s is invalid", s.Key())
		}
		s.Position = size
		size += s.Bytes
	}
	return o, nil
}

func (s *Slice) isValid() bool {
	for i := 1; i < len(s.Epochs); i++ {
		if s.Epochs[i].Epoch <= s.Epochs[i-1].Epoch || s.Epochs[i].StartOffset < s.Epochs[i-1].StartOffset {
			return false
		}
	}
	return s.Partition >= 0 && s.BaseOffset >= 0 && s.EndOffset >= s.BaseOffset && s.Bytes >= 0 &&
		s.Bytes <= math.MaxInt32 && (s.Bytes == 0) == (s.BaseOffset == s.EndOffset)
}

// Decode returns a whole object, whose Batches point into data. If only slices are damaged, it
// returns the object beside the error, and these have no Batches.
func Decode(data []byte) (*Object, error) {
	o, err := DecodeDirectory(data)
	if err != nil {
		return nil, err
	}
	for i := range o.Slices {
		s := &o.Slices[i]
		end := min(s.Position+s.Bytes, int64(len(data)))
		batches := data[min(s.Position, end):end:end]
		if damage := s.Check(batches); damage != nil {
			err = damage
		} else {
			s.Batches = batches
		}
	}
	return o, err
}
