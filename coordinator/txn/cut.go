package txn

import (
	"fmt"
	"slices"
	"time"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// strayTimeout is the Timeout of an id that a restore makes up. No client uses that id.
const strayTimeout = time.Minute

// EndCut decides transactions whose markers were lost with all disks. rows are those that Postgres
// has of their producers. It returns the rows to write, whose coordinators will send the markers,
// and for each of cuts whether it is committed.
//
// A transaction is committed only if its row proves that. Any other one is aborted: consumers must
// not get records that may have been aborted. A second call with the result decides the same.
func EndCut(rows []metadata.Transaction, cuts []metadata.CutTransaction) (changed []metadata.Transaction,
	committed []bool) {
	byProducer := map[int64]*metadata.Transaction{}
	for _, row := range rows {
		byProducer[row.Producer.ID] = &row
	}

	var producers []int64
	for _, cut := range cuts {
		id := cut.Producer.ID
		if byProducer[id] == nil {
			byProducer[id] = strayRow(cut.Producer)
		}
		producers = append(producers, id)
		committed = append(committed, txnrow.ProvesCommit(byProducer[id], cut.Producer))
	}

	// This comes second, because it may replace what a row says of an earlier transaction.
	for i, cut := range cuts {
		endCut(byProducer[cut.Producer.ID], cut, committed[i])
	}

	slices.Sort(producers)
	for _, id := range slices.Compact(producers) {
		row := *byProducer[id]
		row.Version++
		changed = append(changed, row)
	}
	return changed, committed
}

// strayRow makes up a transactional id for a producer that came after the backup. Only the
// coordinator of an id sends markers.
func strayRow(p metadata.Producer) *metadata.Transaction {
	id := fmt.Sprintf("varve-restore-%d", p.ID)
	return &metadata.Transaction{ID: id, Shard: coordinator.ShardOf(id), Producer: p, Previous: noProducer,
		Timeout: strayTimeout}
}

// endCut adds the decision about cut to row.
func endCut(row *metadata.Transaction, cut metadata.CutTransaction, commit bool) {
	marker := txnrow.FencingMarker(cut.Producer)

	// The partition gets this marker before any other one, which would decide the transaction, too.
	next := slices.IndexFunc(row.Decisions, func(d metadata.Decision) bool {
		return slices.Contains(d.Left, cut.TopicPartition)
	})
	if next < 0 || !txnrow.IsAbout(row.Decisions[next], cut.Producer) {
		first := metadata.Decision{Producer: marker, Fences: true, Commit: commit,
			Left: []metadata.TopicPartition{cut.TopicPartition}}
		row.Decisions = append([]metadata.Decision{first}, row.Decisions...)
	}

	// The log refuses earlier epochs behind the marker. So the producer's epoch ends as it does in
	// a time-out.
	if row.Producer.Epoch < marker.Epoch {
		row.Previous = noProducer
		if marker.Epoch <= lastEpoch {
			row.Previous = row.Producer
		}
		row.Producer = marker
		row.Outcome = metadata.Aborted
		row.StartedAt = time.Time{}
	}
}
