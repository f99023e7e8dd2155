package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/progress"
)

const (
	// inlineBytes is how many bytes of rows a table may have that stays in the index.
	inlineBytes = 16 << 10
	// partBytes is where the rows of a larger table are cut, before they are compressed. As one
	// changed row changes the whole part, parts are small; as each is a request, not too small.
	partBytes = 4 << 20
)

// A cutter takes the rows of one table, and spools those that the last checkpoint does not have.
type cutter struct {
	ctx   context.Context
	spool *spool
	id    uuid.UUID       // of the checkpoint that is being written
	table *Table          // is filled
	known map[string]Part // parts of the last checkpoint, by their sums
	rows  []byte          // that are not in a part yet
	parts int             // how many this cutter has made
	wrote int64           // bytes of new parts
	step  *progress.Step

	before  *Table // of the last checkpoint; may be nil
	planned reading
	read    reading // planned if the Source has called Resume, else the whole table
}

// Resume has c take only the changes since the time that it returns, or all rows if that is zero. A Source that
// knows the changes from oldest on may call it before the first Write.
func (c *cutter) Resume(oldest time.Time) time.Time {
	if c.planned.since.After(oldest) {
		c.read = c.planned
		c.table.Parts = slices.Clone(c.before.Parts[:c.read.keep])
	}
	return c.read.since
}

// Write takes whole rows, as Postgres sends them.
func (c *cutter) Write(rows []byte) (int, error) {
	c.step.Add(1)
	c.rows = append(c.rows, rows...)
	if len(c.rows) < partBytes {
		return len(rows), nil
	}
	return len(rows), c.cut()
}

// end takes what is left of the rows into the index, or into a last part.
func (c *cutter) end() error {
	defer func() { c.rows = nil }()
	if c.parts == 0 && len(c.rows) <= inlineBytes {
		c.table.Rows = string(c.rows)
		return nil
	}

	if len(c.rows) == 0 {
		return nil
	}
	return c.cut()
}

// cut makes a part of the rows. One that the last checkpoint has is not stored again.
func (c *cutter) cut() error {
	digest := sha256.Sum256(c.rows)
	sum := hex.EncodeToString(digest[:])
	part, found := c.known[sum]
	if !found {
		// The key has the id of this checkpoint, so that no later one overwrites the part.
		packed := compressor.EncodeAll(c.rows, nil)
		part = Part{Key: fmt.Sprintf("%s%s/%s-%d.zst", partsPrefix, c.id, c.table.Name, len(c.table.Parts)),
			Bytes: int64(len(packed)), Rows: int64(bytes.Count(c.rows, []byte{'\n'})), Sum: sum}
		if err := c.spool.add(c.ctx, part.Key, packed); err != nil {
			return err
		}
		c.wrote += part.Bytes
	}

	c.table.Parts = append(c.table.Parts, part)
	c.parts++
	c.rows = c.rows[:0]
	return nil
}
