package replay

import (
	"context"
	"slices"
	"sync"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// Streams end at different moments, so one partition may have the marker of a transaction and another
// only its records. The new segment states the outcome if it is known, as an upload does. Restores and
// leaders decide the others by the producer's row (docs/internals/design/0011-deleted-topics.md).

// openTxns are the open transactions of a log, by producer id.
type openTxns map[int64]openTxn

type openTxn struct {
	first int64
	epoch int16
}

func openIn(snapshot []byte) (openTxns, error) {
	producers, err := commitlog.ReadSnapshot(snapshot)
	open := openTxns{}
	for _, p := range producers {
		if p.TxnStartOffset >= 0 {
			open[p.ProducerID] = openTxn{p.TxnStartOffset, p.Epoch}
		}
	}
	return open, err
}

// follow returns a function that takes the next batch of the log. That calls committed for each commit
// that the log proves, by the rule of commitlog.Log.HasCommit.
func (open openTxns) follow(committed func(metadata.Producer)) func(record.Batch) error {
	return func(b record.Batch) error {
		id := b.ProducerID()
		txn, isOpen := open[id]
		switch {
		case !b.Transactional():
		case b.Control():
			delete(open, id)
			marker, isMarker, _ := record.ParseMarker(b) // a broken one proves nothing
			if isOpen && isMarker && marker.Commit && b.ProducerEpoch() == txn.epoch+1 {
				committed(metadata.Producer{ID: id, Epoch: txn.epoch})
			}
		case !isOpen:
			open[id] = openTxn{b.BaseOffset(), b.ProducerEpoch()}
		}
		return nil
	}
}

// scan returns the transactions that are open behind the extents of p.
func (p *partition) scan(scratch *spool, committed func(metadata.Producer)) (openTxns, error) {
	if len(p.extents) == 0 {
		return nil, nil
	}
	open, err := openIn(p.before().Producers)
	if err != nil || !p.transactional {
		return open, err
	}
	return open, segment.ReadBatches(scratch.join(p.extents), "the scratch file", open.follow(committed))
}

// A commitSearch looks for the commits of transactions that are open at the end of some tail.
type commitSearch struct {
	wanted map[metadata.Producer]bool
	oldest map[int64]int16 // the lowest wanted epoch of each producer

	mu          sync.Mutex
	found       map[metadata.Producer]bool
	bumpsEpochs map[int64]bool // the producer has an epoch for each transaction (KIP-890)
}

func (c *commitSearch) want(p metadata.Producer) {
	c.wanted[p] = true
	if epoch, ok := c.oldest[p.ID]; !ok || p.Epoch < epoch {
		c.oldest[p.ID] = p.Epoch
	}
}

func (c *commitSearch) note(p metadata.Producer) {
	if _, ok := c.oldest[p.ID]; !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bumpsEpochs[p.ID] = true; c.wanted[p] {
		c.found[p] = true
	}
}

// isPast reports whether a producer snapshot may lie behind a wanted marker.
func (c *commitSearch) isPast(snapshot []byte) bool {
	producers, _ := commitlog.ReadSnapshot(snapshot) // a broken one names none
	return slices.ContainsFunc(producers, func(p commitlog.ProducerInfo) bool {
		epoch, ok := c.oldest[p.ProducerID]
		return ok && p.Epoch > epoch
	})
}

// decideTransactions fills in the ends of all partitions.
func (x *Index) decideTransactions(ctx context.Context, all []*partition, scratch *spool, producersGoOn bool) error {
	search := &commitSearch{wanted: map[metadata.Producer]bool{}, oldest: map[int64]int16{},
		found: map[metadata.Producer]bool{}, bumpsEpochs: map[int64]bool{}}
	undecided := map[*partition]openTxns{}
	err := each(ctx, x.cfg, "looking for open transactions", 1, all, func(_ context.Context, p *partition) error {
		p.ends = slices.Clone(p.before().TxnEnds)
		if p.FinalOffset != nil && p.End >= *p.FinalOffset {
			return nil
		} else if t := x.topics[p.TopicID]; t != nil && mirrorstate.State(t.Configs[config.MirrorState]).IsReadOnly() {
			return nil // its source has the markers
		}
		open, err := p.scan(scratch, func(metadata.Producer) {})
		for id, txn := range open {
			if p.outcome == nil {
				break
			} else if commit, known := p.outcome(id, txn.first); known {
				p.ends = append(slices.DeleteFunc(p.ends, func(e commitlog.TxnEnd) bool { return e.ProducerID == id }),
					commitlog.TxnEnd{ProducerID: id, FirstOffset: txn.first, Commit: commit, MarkerTime: -1})
			}
		}
		for _, end := range p.ends {
			if open[end.ProducerID].first == end.FirstOffset {
				delete(open, end.ProducerID)
			}
		}
		for id, txn := range open {
			search.want(metadata.Producer{ID: id, Epoch: txn.epoch})
		}
		undecided[p] = open
		return err
	})
	if err != nil || len(search.wanted) == 0 {
		return err
	}

	err = each(ctx, x.cfg, "looking for commits", maxRequests, all, func(ctx context.Context, p *partition) error {
		if err := retry(ctx, func() error { return x.searchSegments(ctx, p, search) }); err != nil && !isLost(err) {
			return err
		}
		_, err := p.scan(scratch, search.note)
		return err
	})
	for p, open := range undecided {
		for id, txn := range open {
			// The row of a producer with one epoch does not tell its transactions apart. If it goes on, its
			// next commit would also commit these records, which may have been aborted. Brokers never let it go on.
			commit := search.found[metadata.Producer{ID: id, Epoch: txn.epoch}]
			if commit || producersGoOn && !search.bumpsEpochs[id] {
				p.ends = append(p.ends, commitlog.TxnEnd{ProducerID: id, FirstOffset: txn.first, Commit: commit,
					MarkerTime: -1})
			}
		}
	}
	return err
}

// searchSegments reads the last segments of p if they may have a wanted marker: it was uploaded at the
// last moment, or an interrupted replay has published it.
func (x *Index) searchSegments(ctx context.Context, p *partition, search *commitSearch) (err error) {
	snapshot, live := p.base.Producers, p.Live
	if p.LoadLive != nil && search.isPast(snapshot) {
		live, err = p.LoadLive(ctx)
		if err != nil {
			return err
		}
	}

	for i := len(live) - 1; i >= 0 && search.isPast(snapshot); i-- {
		snapshot = nil
		if i > 0 && live[i-1].EndOffset == live[i].BaseOffset {
			before, err := x.ends().Read(ctx, live[:i])
			if err != nil {
				return err
			}
			snapshot = before.Producers
		}
		open, _ := openIn(snapshot) // a broken one names none
		if err := segment.EachBatch(ctx, x.segments, &live[i], open.follow(search.note)); err != nil {
			return err
		}
	}
	return nil
}
