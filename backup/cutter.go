package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"

	"github.com/google/uuid"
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
}

// Write takes whole rows, as Postgres sends them.
func (c *cutter) Write(rows []byte) (int, error) {
	c.rows = append(c.rows, rows...)
	if len(c.rows) < partBytes && !c.isBoundary(rows) {
		return len(rows), nil
	}
	return len(rows), c.cut()
}

// isBoundary reports whether a part ends early, after row. Every commit to an Iceberg table adds and deletes a few of
// many rows, which would shift all later parts. So these are cut by content, about every partBytes/2.
func (c *cutter) isBoundary(row []byte) bool {
	return c.table.Name == "iceberg_object" && len(c.rows) > inlineBytes &&
		int(crc32.ChecksumIEEE(row)%(partBytes/2)) < len(row)
}

// end takes what is left of the rows into the index, or into a last part.
func (c *cutter) end() error {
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
