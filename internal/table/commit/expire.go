package commit

import (
	"slices"
	"time"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// These bound a metadata file, which every commit writes and every query reads.
const (
	maxSnapshots    = 500     // about 400 kB
	recentSnapshots = 250     // are thinned out only for their schemas: incremental readers need each of them
	maxSchemaBytes  = 2 << 20 // of all schemas; each has less than half
)

// expire drops the snapshots beyond the retention, and thins out those between the oldest and the current one to meet
// the bounds. It drops the schemas that only they used.
func (p *planner) expire() {
	m := p.next.Metadata
	for len(m.Snapshots) > 1 && m.LastUpdatedMs-m.Snapshots[1].TimestampMs >= p.Retention.Milliseconds() {
		m.Snapshots = m.Snapshots[1:]
	}
	for len(m.Snapshots) > maxSnapshots {
		p.thin(len(m.Snapshots)-recentSnapshots, func(s iceberg.Snapshot) int64 { return s.SequenceNumber })
	}
	for {
		used, size := map[int]bool{m.CurrentSchemaID: true}, 0
		for _, s := range m.Snapshots {
			used[s.SchemaID] = true
		}
		m.Schemas = slices.DeleteFunc(slices.Clone(m.Schemas),
			func(s iceberg.EncodedSchema) bool { return !used[s.ID] })
		for _, s := range m.Schemas {
			size += len(s.Fields)
		}
		if size <= maxSchemaBytes ||
			!p.thin(len(m.Snapshots)-1, func(s iceberg.Snapshot) int64 { return int64(s.SchemaID) }) {
			return
		}
	}
}

// thin drops one run of snapshots with equal keys that lies between the oldest and index end: that which leaves the
// shortest gap. It returns false if there is none.
func (p *planner) thin(end int, key func(iceberg.Snapshot) int64) bool {
	all := p.next.Metadata.Snapshots
	gap := func(from, to int) int64 { return all[to].TimestampMs - all[from-1].TimestampMs }
	var from, to int
	for start, i := 0, 1; i <= end; i++ {
		if key(all[i]) != key(all[start]) {
			if start > 0 && (from == 0 || gap(start, i) < gap(from, to)) {
				from, to = start, i
			}
			start = i
		}
	}
	p.next.Metadata.Snapshots, p.next.Early = slices.Concat(all[:from], all[to:]), true
	return from > 0
}

func describeSnapshots(all []iceberg.Snapshot) (sequences []int64, summary table.Snapshots) {
	for i, s := range all {
		if sequences = append(sequences, s.SequenceNumber); i == 0 {
			summary.Oldest = time.UnixMilli(s.TimestampMs)
		} else if s.ParentID != all[i-1].ID {
			summary.MaxGap = max(summary.MaxGap, time.Duration(s.TimestampMs-all[i-1].TimestampMs)*time.Millisecond)
		}
	}
	return sequences, summary
}
