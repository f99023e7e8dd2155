package spill

import (
	"errors"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"varve/internal/base/vfs"
)

const (
	// Shards is the number of shards of a Table. An id is in the same shard of every Table, so tables can be joined
	// one shard at a time.
	Shards     = 256
	blockBytes = 16 << 10
	idBytes    = len(uuid.Nil)
)

// A Space is where tables put the rows that exceed their share of memory. The tables of a nil Space keep all in
// memory. It is safe for concurrent use.
type Space struct {
	disk     Disk
	required bool         // without the disk, fail rather than use memory
	log      *slog.Logger // may be nil
}

// OnDisk returns a Space whose tables fail if disk is full. It suits a process with a memory budget.
func OnDisk(disk Disk) *Space { return &Space{disk: disk, required: true} }

// InDir returns a Space in dir. If that is full or read-only, tables use memory, and warn in log unless it is nil.
func InDir(dir string, log *slog.Logger) *Space {
	return &Space{log: log, disk: func() (*vfs.File, int64, error) {
		fs, path := vfs.OS(), filepath.Join(dir, uuid.NewString()+".tmp")
		file, err := fs.Create(path)
		if err != nil {
			return nil, 0, err
		}
		if err := fs.Remove(path); err != nil {
			return nil, 0, errors.Join(err, file.Close())
		}
		_, usable := vfs.Space(dir)
		return file, usable / 2, nil
	}}
}

// A Table has rows of an id and a value, sharded by the hash of the id. Ids may repeat. It is not safe for concurrent
// use, and must be closed.
type Table struct {
	space    Space
	buffer   Buffer
	rowBytes int
	blocks   [Shards][]Block
	pending  [Shards][]byte // rows that are in no block yet
	err      error
}

// NewTable returns a Table for values of valueBytes each.
func (s *Space) NewTable(valueBytes int) *Table {
	if s == nil {
		s = &Space{}
	}
	return &Table{space: *s, buffer: Buffer{Disk: s.disk}, rowBytes: idBytes + valueBytes}
}

// ShardOf returns the shard that has the rows of id.
func ShardOf(id uuid.UUID) int { return int(crc32.ChecksumIEEE(id[:]) % Shards) }

// Add copies a row into t. If that fails, so does Each.
func (t *Table) Add(id uuid.UUID, value []byte) {
	shard := ShardOf(id)
	if full := t.pending[shard]; len(full)+t.rowBytes > blockBytes {
		block, err := t.buffer.Add(full)
		if err != nil && t.space.required {
			t.err = err
			return
		}
		if err != nil {
			block = Block{data: full}
			t.warnOnce(err)
		}
		t.blocks[shard], t.pending[shard] = append(t.blocks[shard], block), make([]byte, 0, blockBytes)
	}
	t.pending[shard] = append(append(t.pending[shard], id[:]...), value...)
}

func (t *Table) warnOnce(err error) {
	if t.space.log != nil {
		t.space.log.Warn("scratch data stays in memory", "error", err,
			"hint", "if memory runs out, give a scratch directory with more space")
		t.space.log = nil
	}
}

// Each calls f for the rows of a shard, in the order in which they were added. f must not change value.
func (t *Table) Each(shard int, f func(id uuid.UUID, value []byte)) error {
	if t.err != nil {
		return t.err
	}
	each := func(rows []byte) {
		for row := range slices.Chunk(rows, t.rowBytes) {
			f(uuid.UUID(row), row[idBytes:])
		}
	}
	for _, block := range t.blocks[shard] {
		rows, err := t.buffer.Read(block)
		if err != nil {
			return err
		}
		each(rows)
	}
	each(t.pending[shard])
	return nil
}

// Close frees the memory and the disk space. It may be called again.
func (t *Table) Close() {
	t.buffer.Close()
	*t = Table{err: errors.New("the scratch table is closed")}
}
