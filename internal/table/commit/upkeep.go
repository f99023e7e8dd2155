package commit

import (
	"maps"
	"strconv"
	"time"

	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// The properties that tell an engine's user how complete a table was at its last commit.
const (
	propertyPercent = "varve.complete.percent" // of the topic's offsets, rounded down; or "unknown"
	propertyLag     = "varve.lag.offsets"      // absent if unknown
	propertyCause   = "varve.lag.cause"        // absent if the table is complete
)

// propertyGC tells other catalogs whether they may delete a table's data files, in a purge or in maintenance.
const propertyGC = "gc.enabled"

// withoutGC returns properties that forbid that.
func withoutGC(properties map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, properties)
	all[propertyGC] = "false"
	return all
}

// progress returns the properties of a table once the staged files are published.
func progress(s *table.Status, staged []table.File) map[string]string {
	if !s.Known {
		return map[string]string{propertyPercent: "unknown", propertyCause: string(s.Cause)}
	}
	published := map[int32]int64{}
	for _, f := range staged {
		for _, r := range f.Ranges {
			published[r.Partition] += r.End - r.Start
		}
	}
	properties := map[string]string{propertyPercent: "100"}
	var lag, most int64
	for _, p := range s.Partitions {
		n := max(0, p.Lag-published[p.Partition])
		if lag += n; n > most {
			most, properties[propertyCause] = n, string(p.Cause)
		}
	}
	properties[propertyLag] = strconv.FormatInt(lag, 10)
	if lag > 0 {
		properties[propertyPercent] = strconv.FormatInt(100*(s.Offsets-lag)/s.Offsets, 10)
	}
	return properties
}

// quietPeriod is how long upkeep waits for a commit of files, which does it for free.
func quietPeriod(s config.Table) time.Duration { return min(2*s.CommitInterval, 10*time.Minute) }

// upkeepAt returns when m is worth a commit without files, to expire snapshots or to get other properties.
func upkeepAt(m *iceberg.Metadata, properties map[string]string, s config.Table) (at time.Time, ever bool) {
	ms := m.LastUpdatedMs + quietPeriod(s).Milliseconds()
	if !maps.Equal(m.Properties, properties) {
		return time.UnixMilli(ms), true
	}
	if len(m.Snapshots) < 2 {
		return at, false
	}
	// A table that falls idle loses its snapshots in four commits, and not one by one.
	retention := s.SnapshotRetention.Milliseconds()
	replaced := min(m.Snapshots[1].TimestampMs+retention/4, m.Current().TimestampMs)
	return time.UnixMilli(max(ms, replaced+retention)), true
}

func needsUpkeep(d draft, s config.Table) bool {
	at, ever := upkeepAt(d.Base, d.Properties, s)
	return ever && !d.Now.Before(at)
}

// nextVisit returns when to look at a table with the metadata m again, if its row does not change.
func nextVisit(m *iceberg.Metadata, d draft, s config.Table) time.Time {
	next := d.Now.Add(24 * time.Hour)
	if m.Properties[propertyCause] != "" && !d.Table.Deleted { // the leaders' reports are not in that row
		next = d.Now.Add(quietPeriod(s))
	}
	if at, ever := upkeepAt(m, d.Properties, s); ever && at.Before(next) {
		return at
	}
	return next
}
