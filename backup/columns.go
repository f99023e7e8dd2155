package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"varve/tiering"
)

// null is NULL in the text format of COPY.
const null = `\N`

// copied turns a value in the text format of COPY into what it stands for.
var copied = strings.NewReplacer(`\\`, `\`, `\b`, "\b", `\f`, "\f", `\n`, "\n", `\r`, "\r", `\t`, "\t", `\v`, "\v")

// EachRow calls use with the values of some columns, for each row of a table. use must not keep the slice. NULL is
// the empty string, and so is a column that the checkpoint's release did not have. A table that it lacks has no rows.
// The error is a *CheckpointError if a part is missing or damaged.
func (c *Checkpoint) EachRow(ctx context.Context, bucket tiering.Bucket, table string, columns []string,
	use func(values []string) error) error {
	t := c.table(table)
	if t == nil {
		return nil
	}
	return t.eachRow(ctx, bucket, columns, use)
}

// eachRow is EachRow for a table and columns that have to exist.
func (c *Checkpoint) eachRow(ctx context.Context, bucket tiering.Bucket, table string, columns []string,
	use func(values []string) error) error {
	t := c.table(table)
	if t == nil {
		return fmt.Errorf("the backup has no table %s", table)
	}

	for _, column := range columns {
		if !slices.Contains(t.Columns, column) {
			return fmt.Errorf("table %s in the backup has no column %s", table, column)
		}
	}
	return t.eachRow(ctx, bucket, columns, use)
}

func (t *Table) eachRow(ctx context.Context, bucket tiering.Bucket, columns []string,
	use func(values []string) error) error {
	// A later version may have put other columns between these.
	places := make([]int, len(columns))
	for i, column := range columns {
		places[i] = slices.Index(t.Columns, column)
	}

	return t.stream(ctx, bucket, func(rows io.Reader) error {
		var fields []string
		values := make([]string, len(columns))
		escaped := make([]string, len(columns)) // as the row before has the values
		for lines := bufio.NewReader(rows); ; {
			line, err := lines.ReadString('\n')
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return err
			}

			// Thinning reads all offsets of all checkpoints, and the replacer is slow.
			fields = slices.AppendSeq(fields[:0], strings.SplitSeq(strings.TrimSuffix(line, "\n"), "\t"))
			if len(fields) != len(t.Columns) {
				return fmt.Errorf("table %s in the backup has a row of %d columns, not %d", t.Name, len(fields),
					len(t.Columns))
			}
			for i, place := range places {
				if place < 0 {
					continue
				}
				switch field := fields[place]; {
				case field == null:
					values[i] = ""
				case !strings.Contains(field, `\`):
					values[i] = field
				case field != escaped[i]:
					values[i] = copied.Replace(field)
				}
				escaped[i] = fields[place]
			}
			if err := use(values); err != nil {
				return err
			}
		}
	})
}
