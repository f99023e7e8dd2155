package txn

import (
	"encoding/json"
	"time"

	"varve/metadata"
)

// Rows are writes of transactional ids as columns.
type Rows struct {
	shardSet []int32

	ids                     [][]byte
	shards, fences          []int32 // of each row, with the epoch of the shard's owner
	versions                []int64
	producers, previous     []int64
	epochs, previousEpochs  []int16
	timeouts                []time.Duration
	outcomes                []int16
	participants, decisions []string
	starts                  []*time.Time // nil: none is recorded

	settled settledRows
	deleted struct {
		ids            [][]byte
		shards, fences []int32
	}
}

// settledRows are the producers whose offsets are decided, and the versions of their transactional
// ids that say so.
type settledRows struct {
	ids            []int64
	epochs         []int16
	commits        []bool
	shards, fences []int32
	transactions   [][]byte
	versions       []int64
}

func (r *settledRows) any() bool { return len(r.ids) > 0 }

func (r *settledRows) columns() []any {
	return []any{r.ids, r.epochs, r.commits, r.shards, r.fences, r.transactions, r.versions}
}

// Columns returns the arguments of the statements that write the rows.
func (r *Rows) Columns() []any {
	return []any{r.ids, r.shards, r.fences, r.versions, r.producers, r.epochs, r.previous, r.previousEpochs, r.timeouts,
		r.outcomes, r.participants, r.decisions, r.starts}
}

func newRows(shards []metadata.ShardTransactions) (*Rows, error) {
	r := &Rows{}
	for _, s := range shards {
		r.shardSet = append(r.shardSet, s.Shard)
		for _, w := range s.Writes {
			if err := r.Add(s, w); err != nil {
				return nil, err
			}
		}
	}
	return r, nil
}

// Add appends a write of shard s.
func (r *Rows) Add(s metadata.ShardTransactions, w metadata.TransactionWrite) error {
	if w.Offsets != nil {
		r.settled.ids = append(r.settled.ids, w.Offsets.Producer.ID)
		r.settled.epochs = append(r.settled.epochs, w.Offsets.Producer.Epoch)
		r.settled.commits = append(r.settled.commits, w.Offsets.Commit)
		r.settled.shards = append(r.settled.shards, s.Shard)
		r.settled.fences = append(r.settled.fences, s.Epoch)
		r.settled.transactions = append(r.settled.transactions, []byte(w.ID))
		r.settled.versions = append(r.settled.versions, w.Version)
	}
	if w.Delete {
		r.deleted.ids = append(r.deleted.ids, []byte(w.ID))
		r.deleted.shards = append(r.deleted.shards, s.Shard)
		r.deleted.fences = append(r.deleted.fences, s.Epoch)
		return nil
	}

	participants, err := json.Marshal(w.Participants)
	if err != nil {
		return err
	}
	decisions, err := json.Marshal(w.Decisions)
	if err != nil {
		return err
	}

	r.ids = append(r.ids, []byte(w.ID))
	r.shards = append(r.shards, s.Shard)
	r.fences = append(r.fences, s.Epoch)
	r.versions = append(r.versions, w.Version)
	r.producers = append(r.producers, w.Producer.ID)
	r.epochs = append(r.epochs, w.Producer.Epoch)
	r.previous = append(r.previous, w.Previous.ID)
	r.previousEpochs = append(r.previousEpochs, w.Previous.Epoch)
	r.timeouts = append(r.timeouts, w.Timeout)
	r.outcomes = append(r.outcomes, int16(w.Outcome))
	r.participants = append(r.participants, string(participants))
	r.decisions = append(r.decisions, string(decisions))

	var start *time.Time
	if !w.StartedAt.IsZero() {
		start = &w.StartedAt
	}
	r.starts = append(r.starts, start)
	return nil
}
