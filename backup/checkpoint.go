package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/klauspost/compress/zstd"

	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering"
)

// Where checkpoints are in the bucket. The parts of a checkpoint have keys that nothing else uses,
// and later checkpoints may refer to them.
const (
	indexPrefix = "backup/"       // {time}-{uuid}.json.zst, in the order in which they were taken
	partsPrefix = "backup-parts/" // {uuid}/{table}-{number}.zst
	timeInKey   = "20060102T150405.000Z"
)

// formatVersion is that of docs/internals/format/checkpoint.md.
const formatVersion = 1

const (
	// maxIndex bounds a checkpoint's index, in bytes: a thousand parts and all small tables have
	// less.
	maxIndex = 64 << 20
	// maxRows bounds the rows of a part, in bytes: Postgres sends a row of up to a gigabyte, and
	// others may come before it.
	maxRows = 1<<30 + partBytes
)

// A Checkpoint is the index of one copy of the database.
type Checkpoint struct {
	Format int
	metadata.Moment
	// Renewed is when the last checkpoint was taken that shared no part with an earlier one. It is
	// zero in the checkpoints of 86d9cafb.
	Renewed time.Time `json:",omitzero"`
	Tables  []Table   // those that others refer to come first
	// Defaults is Config.Defaults of the broker that has written it. Releases up to 0.5.0 neither write nor read it.
	Defaults map[string]string `json:",omitempty"`

	// checked is the cursor of the self-check: the key up to which parts were read. Empty: none is under way.
	checked string
}

// storedCheckpoint is the JSON of an index.
type storedCheckpoint struct {
	*Checkpoint
	Checked string `json:",omitempty"`
}

// A Table has the rows of one table, in the text format of Postgres's COPY: a line a row. Parts
// have them, and Rows the few that are not worth an object.
type Table struct {
	Name    string
	Columns []string
	Rows    string       `json:",omitempty"`
	Parts   []Part       `json:",omitempty"`
	Since   *Incremental `json:",omitempty"` // nil: the table is read as a whole each time
}

// Incremental is about a table of which a checkpoint reads only what has changed. There a row in a
// later part takes the place of the row with the same first column in an earlier one, and a row in
// Rows that of one in any part. A line with only the first column deletes the row.
type Incremental struct {
	Whole   time.Time // when the table was last read as a whole
	Changes int       // the parts from this one on are what has changed since Whole
	Stored  time.Time // what has changed since then is not in Parts, but in Rows
}

// A Part is an object with some rows, compressed by zstd.
type Part struct {
	Key   string
	Bytes int64  // of the object
	Rows  int64  // lines
	Sum   string // SHA-256 of the rows, hexadecimal
}

// indexKey is where c's index is.
func (c *Checkpoint) indexKey(id uuid.UUID) string {
	return fmt.Sprintf("%s%s-%s.json.zst", indexPrefix, c.TakenAt.UTC().Format(timeInKey), id)
}

// takenAt returns when the checkpoint at key was taken.
func takenAt(key string) (time.Time, error) {
	name, isIndex := strings.CutPrefix(key, indexPrefix)
	stamp, _, found := strings.Cut(name, "-")
	if !isIndex || !found {
		return time.Time{}, fmt.Errorf("%s is not the key of a checkpoint", key)
	}
	return time.Parse(timeInKey, stamp)
}

// IsKey returns true if key is that of a checkpoint, of a part of one, of a journal of offsets, of
// the last drill, or of the record of a restore.
func IsKey(key string) bool {
	kind := inventory.OfKey(key)
	return kind == inventory.Backups || kind == inventory.Restores
}

// table returns the table of that name, nil if there is none or c is nil.
func (c *Checkpoint) table(name string) *Table {
	if c == nil {
		return nil
	}
	i := slices.IndexFunc(c.Tables, func(t Table) bool { return t.Name == name })
	if i < 0 {
		return nil
	}
	return &c.Tables[i]
}

// parts returns the parts of all tables, in the order of their keys.
func (c *Checkpoint) parts() (all []Part) {
	for _, t := range c.Tables {
		all = append(all, t.Parts...)
	}
	slices.SortFunc(all, func(a, b Part) int { return strings.Compare(a.Key, b.Key) })
	return all
}

// compressor and decompressor are safe for concurrent use with whole blocks.
var (
	compressor, _   = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxRows))
)

// put stores data at key.
func put(ctx context.Context, bucket tiering.Bucket, key string, data []byte) error {
	sum := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	return bucket.Put(ctx, key, bytes.NewReader(data), tiering.PutOptions{Size: int64(len(data)), CRC32C: sum})
}

// get reads the object at key, of limit bytes at most. The error is a *CheckpointError if the
// object is missing or too large. A store that does not answer is no damage: an earlier checkpoint
// would be taken for nothing.
func get(ctx context.Context, bucket tiering.Bucket, key string, limit int64) ([]byte, error) {
	body, err := bucket.Get(ctx, key, 0, -1)
	if errors.Is(err, tiering.ErrNotFound) {
		return nil, &CheckpointError{key, err}
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()

	// One byte more than limit tells an object that is too large from one that just fits.
	data, err := io.ReadAll(io.LimitReader(body, limit+1))
	if err != nil {
		return nil, &tiering.ObjectError{Op: "get", Key: key, Err: err}
	}
	if int64(len(data)) > limit {
		return nil, &CheckpointError{key, fmt.Errorf("it has more than %d bytes", limit)}
	}
	return data, nil
}

// write stores the index, which makes the checkpoint count, and returns its size.
func (c *Checkpoint) write(ctx context.Context, bucket tiering.Bucket) (size int, err error) {
	text, err := json.Marshal(storedCheckpoint{c, c.checked})
	if err != nil {
		return 0, err
	}
	packed := compressor.EncodeAll(text, nil)
	return len(packed), put(ctx, bucket, c.indexKey(uuid.New()), packed)
}

// A CheckpointError says that a checkpoint, or an object of one, cannot be used.
type CheckpointError struct {
	Key string
	Err error
}

func (e *CheckpointError) Error() string { return fmt.Sprintf("checkpoint %s: %v", e.Key, e.Err) }

// Unwrap returns the cause.
func (e *CheckpointError) Unwrap() error { return e.Err }

// errNewer says that a later version of Varve has written a checkpoint. It is as good as any.
var errNewer = errors.New("a later version of Varve has written it: use that one, or a later one")

// read reads the index at key.
func read(ctx context.Context, bucket tiering.Bucket, key string) (*Checkpoint, error) {
	packed, err := get(ctx, bucket, key, maxIndex)
	if err != nil {
		return nil, err
	}

	text, err := decompressor.DecodeAll(packed, nil) // checks the checksum of the frame
	if err != nil {
		return nil, &CheckpointError{key, err}
	}

	c := &Checkpoint{}
	stored := storedCheckpoint{Checkpoint: c}
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, &CheckpointError{key, err}
	}
	c.checked = stored.Checked

	// Brokers of two versions may write into one bucket during an upgrade.
	if c.Format > formatVersion {
		return nil, &CheckpointError{key, errNewer}
	}
	if c.ClusterID == uuid.Nil || len(c.Tables) == 0 {
		return nil, &CheckpointError{key, errors.New("it says nothing")}
	}
	return c, nil
}

// list returns the keys of all indexes, the newest first.
func list(ctx context.Context, bucket tiering.Bucket) (keys []string, err error) {
	err = bucket.List(ctx, indexPrefix, "", func(o tiering.ObjectInfo) bool {
		if _, err := takenAt(o.Key); err == nil {
			keys = append(keys, o.Key)
		}
		return true
	})

	// Keys begin with the time, and the store lists them in order: the oldest comes first.
	slices.Reverse(keys)
	return keys, err
}
