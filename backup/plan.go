package backup

import (
	"maps"
	"slices"
	"time"
)

const (
	// segmentTable is read incrementally: it may have millions of rows.
	segmentTable = "remote_segment"
	// objectTable is read incrementally if the Source can: it may have gigabytes.
	objectTable = "iceberg_object"
	// overlap is for how long a row may be written before others see it: longer than any
	// transaction of a broker.
	overlap = time.Minute
	// renewEvery is how often a checkpoint stores all rows again. It is less than the time between
	// two daily checkpoints, so one lost part spoils only one of those.
	renewEvery = 23 * time.Hour
	// mostChanges is how many small parts with changes there are before fewer take their place.
	mostChanges = 60
	// smallPart is the size in bytes below which a part counts for mostChanges. Full parts would not become fewer,
	// and be read again for each checkpoint.
	smallPart = 128 << 10
)

var incrementalTables = []string{segmentTable, objectTable}

// A reading says what to read of an incremental table: the rows that changed since Postgres's clock
// showed that. They are added to the first keep parts of the last checkpoint. The zero value is the
// whole table.
type reading struct {
	since time.Time
	keep  int
}

// readings has the tables of which only changes are read.
type readings map[string]reading

// planTables returns what to read for the checkpoint after last, which may be nil.
func planTables(last *Checkpoint, plan func(*Table) reading) readings {
	all := readings{}
	for _, name := range incrementalTables {
		// Changes need parts to which they are added.
		if t := last.table(name); t != nil && t.Since != nil && len(t.Parts) > 0 {
			if r := plan(t); !r.since.IsZero() {
				all[name] = r
			}
		}
	}
	return all
}

// isSound reports whether next, for which r was added to base, has the state of the database.
func (r readings) isSound(base, next *Checkpoint) bool { return len(r) == 0 || next.follows(base) }

// planChanges reads as little as possible.
func planChanges(t *Table) reading {
	return reading{since: t.Since.Stored.Add(-overlap), keep: len(t.Parts)}
}

// planReading reads more than planChanges where that keeps a restore quick.
func planReading(t *Table) reading {
	small := 0
	for _, p := range t.Parts[t.Since.Changes:] {
		if p.Bytes < smallPart {
			small++
		}
	}

	whole := countRows(t.Parts[:t.Since.Changes])
	changed := countRows(t.Parts[t.Since.Changes:])
	switch {
	case changed > whole/4: // a restore would read too much that does not count any more
		return reading{}
	// One part with all changes since Whole takes the place of many small ones.
	case small >= mostChanges:
		return reading{since: t.Since.Whole.Add(-overlap), keep: t.Since.Changes}
	}
	return planChanges(t)
}

func countRows(parts []Part) (n int64) {
	for _, p := range parts {
		n += p.Rows
	}
	return n
}

// follows returns true if next, of which a table was read incrementally, goes on from
// last. It does not if the database was put back to an earlier state, or its clock was.
func (c *Checkpoint) follows(last *Checkpoint) bool {
	return c.ClusterID == last.ClusterID && c.History == last.History && c.Schema == last.Schema &&
		!c.TakenAt.Before(last.TakenAt)
}

// isDueForRenewal returns true if the checkpoint after c has to store all rows again. A clock that
// is not sure might have that happen at every checkpoint, so c's own time counts then.
func (c *Checkpoint) isDueForRenewal(now time.Time, sure bool) bool {
	if !sure {
		now = c.TakenAt
	}
	return now.Sub(c.Renewed).Abs() >= renewEvery
}

// restless are tables that change all the time, and of which an hour-old state is as good. Leases
// have ended when a database is restored, and any generation of a log directory is believed then.
var restless = []string{"broker_lease", "controller_lease", "log_dir"}

// sameAs returns true if c has nothing to tell that last does not.
func (c *Checkpoint) sameAs(last *Checkpoint) bool {
	if !c.follows(last) || !maps.Equal(c.Defaults, last.Defaults) {
		return false
	}
	return slices.EqualFunc(c.Tables, last.Tables, func(a, b Table) bool {
		// An older broker has left no Since, without which the table would be read as a whole each time.
		return a.Name == b.Name && (a.Since == nil) == (b.Since == nil) &&
			(slices.Contains(restless, a.Name) || a.hasRowsOf(&b))
	})
}

// hasRowsOf returns true if both tables exist, and have the same rows in the same objects.
func (t *Table) hasRowsOf(other *Table) bool {
	return t != nil && other != nil && slices.Equal(t.Columns, other.Columns) && t.Rows == other.Rows &&
		slices.Equal(t.Parts, other.Parts)
}

// lastWeek is for how long one checkpoint an hour stays, and the offsets of the others. The first
// moments of the week need the hour before them.
const lastWeek = 7*24*time.Hour + time.Hour

// superfluous returns which checkpoints may go: none of the last hour, all but one an hour of the
// last week, all but one a day of the last month, and all that are older. The newest one always
// stays. taken is when they were taken, the newest first.
func superfluous(taken []time.Time) (indexes []int) {
	const day = 24 * time.Hour
	const month = 30 * day
	if len(taken) == 0 {
		return nil
	}

	kept := taken[0]
	for i, at := range taken[1:] {
		var every time.Duration
		switch age := taken[0].Sub(at); {
		case age <= time.Hour:
			kept = at
			continue
		case age <= lastWeek:
			every = time.Hour
		case age <= month:
			every = day
		default:
			indexes = append(indexes, i+1)
			continue
		}

		// The newest one of an hour or a day stays: taken has it first.
		if at.Truncate(every).Equal(kept.Truncate(every)) {
			indexes = append(indexes, i+1)
			continue
		}
		kept = at
	}
	return indexes
}
