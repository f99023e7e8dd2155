package convert

import (
	"fmt"

	"varve/internal/table/iceberg"
)

// logWidening names each field whose type an evolution has changed, and the record that has caused it. Fields keep
// their places in an evolution.
func (c *Converter) logWidening(parent string, before, after []iceberg.Field) {
	for i := range min(len(before), len(after)) {
		old, path := &before[i], parent+after[i].Name
		from, to := typeName(old), typeName(&after[i])
		if from == to {
			c.logWidening(path+".", old.Fields, after[i].Fields)
			continue
		}
		cause, inferred := c.causes[old.ID]
		if !inferred {
			cause = c.current
		}
		log := c.cfg.Logger.With("column", path, "old_type", from, "new_type", to,
			"partition", cause.Partition, "offset", cause.Offset)
		if after[i].Kind == iceberg.String {
			log.Warn("a column of a table becomes text",
				"hint", "earlier numbers and times are printed anew; a rebuild takes their text from the records")
		} else {
			log.Info("a column of a table is widened")
		}
	}
}

func typeName(f *iceberg.Field) string {
	if f.Kind == iceberg.Decimal {
		return fmt.Sprintf("decimal(%d,%d)", f.Precision, f.Scale)
	}
	return string(f.Kind)
}
