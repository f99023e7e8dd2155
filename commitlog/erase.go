package commitlog

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"varve/commitlog/record"
)

// An Erasure says which records are to go for good: those below End whose keys match.
type Erasure struct {
	End int64
	// LeaderEpoch is the last one whose records go. After an unclean election, later ones may begin
	// below End.
	LeaderEpoch int32
	Matches     func(key []byte) bool
	// MatchesRecord takes the place of Matches, unless it is nil. Its error ends the search or the rewrite.
	MatchesRecord func(*record.Record) (bool, error)
}

// Hits are the records that an Erasure takes.
type Hits struct {
	Records                 int64
	FirstOffset, LastOffset int64
}

func (e Erasure) takes(b record.Batch, r *record.Record) (bool, error) {
	switch {
	case r.Offset(b) >= e.End:
		return false, nil
	case e.MatchesRecord != nil:
		return e.MatchesRecord(r)
	}
	return e.Matches(r.Key), nil
}

// Count adds the records of b that e takes to hits. The errors are those of Batch.Walk and MatchesRecord.
func (e Erasure) Count(b record.Batch, hits *Hits) error {
	if b.Control() || b.BaseOffset() >= e.End || b.LeaderEpoch() > e.LeaderEpoch {
		return nil
	}
	return b.Walk(0, func(r *record.Record) error {
		if taken, err := e.takes(b, r); err != nil || !taken {
			return err
		}
		if hits.Records == 0 {
			hits.FirstOffset = r.Offset(b)
		}
		hits.LastOffset = r.Offset(b)
		hits.Records++
		return nil
	})
}

// Apply returns b without the records that e takes. The batch itself always stays, if need be as a
// bare header. So offsets, leader epochs, sequences of producers and transactions are what they
// were. All replicas and the bucket get the same records, but may compress them to other bytes.
func (e Erasure) Apply(b record.Batch) (record.Batch, error) {
	var hits Hits
	if err := e.Count(b, &hits); err != nil || hits.Records == 0 {
		return b, err
	}
	var unmatched error
	out, _, err := record.Filter(b, func(r *record.Record) bool {
		taken, err := e.takes(b, r)
		unmatched = cmp.Or(unmatched, err)
		return !taken
	})
	if err := cmp.Or(err, unmatched); err != nil {
		return nil, err
	}
	if out == nil {
		out = record.Empty(b)
	}

	// A replica that copies the batch must not take its log for a compacted one.
	if !b.Compacted() {
		out.MarkErased()
	}
	return out, nil
}

// A Search finds the segments of one partition's log that have records of an Erasure. It remembers
// those that have none, and reads them only once.
type Search struct {
	Erasure
	clean map[*segment]bool
}

// A Holder is a local segment with records of an Erasure.
type Holder struct {
	SegmentInfo
	Hits
	Path string // of its .log
}

// errBusy says that compaction or a move has the log for now.
var errBusy = errors.New("the log is being compacted, uploaded as a whole, or moved to another directory")

// Find lists the segments of l that have records of the erasure, the oldest first. It fails if
// segments are replaced or dropped under it, and with a CorruptionError at a damaged one.
//
// REQUIRES: the log has reached End. Else the active segment may still get such records.
func (s *Search) Find(ctx context.Context, l *Log) ([]Holder, error) {
	if s.clean == nil {
		s.clean = map[*segment]bool{}
	}

	var holders []Holder
	v := l.view.Load()
	for i, segment := range v.segments {
		if s.clean[segment] || segment.base >= s.End {
			continue
		}
		var hits Hits
		if err := l.eachBatch(ctx, segment, func(b record.Batch) error { return s.Count(b, &hits) }); err != nil {
			return nil, l.noteDamage(v, err)
		}
		s.clean[segment] = hits.Records == 0
		if hits.Records > 0 {
			holders = append(holders, Holder{v.info(i), hits, segment.path(logSuffix)})
		}
	}
	return holders, nil
}

// eachBatch calls f with every batch of a segment, until ctx ends.
func (l *Log) eachBatch(ctx context.Context, s *segment, f func(b record.Batch) error) error {
	reading := cleanPass{l: l, o: CleanOptions{Throttle: func(int) error { return ctx.Err() }}}
	return reading.scan(s, s.base, f)
}

// Erase rewrites the sealed segment at base without the records of e. Readers and the writer are
// not disturbed, and a crash leaves the old file or the new one. After an error the caller looks
// again where the records are.
//
// REQUIRES: the segment lies below the high watermark.
func (l *Log) Erase(ctx context.Context, base int64, e Erasure) error {
	release, ok := l.HoldCompaction()
	if !ok {
		return errBusy
	}
	defer release()

	v := l.view.Load()
	i := v.find(base)
	s := v.segments[i]
	if s.base != base || i+1 == len(v.segments) {
		return errChanged
	}

	// The producer snapshot behind the segment is never written once the segment is replaced.
	if err := l.finishSeal(s); err != nil {
		return err
	}
	return l.replace([]*segment{s}, v.endOf(i), func(r *replacement) error {
		if l.leaving.Load() {
			return errBusy
		}

		// All batches stay, and so the transaction index stays as it is.
		aborted, err := s.readAborted()
		if err != nil {
			return err
		}
		r.txns = slices.Clone(aborted)
		r.changed = true
		return l.eachBatch(ctx, s, func(b record.Batch) error {
			out, err := e.Apply(b)
			if err != nil {
				return err
			}
			return r.add(out, l.cfg.Load().IndexIntervalBytes)
		})
	})
}

// Leftovers lists what the directory has of a topic's records outside of the segments of open logs.
// The broker removes the paths in passing by itself. Those in staying are the operator's.
func (d *Dir) Leftovers(topicID uuid.UUID) (passing, staying []string, err error) {
	entries, err := d.fs.ReadDir(d.path)
	if err != nil {
		return nil, nil, storageError("listing a log directory", err)
	}

	for _, entry := range entries {
		path := filepath.Join(d.path, entry.Name())
		d.mu.Lock()
		l := d.mu.logs[entry.Name()]
		d.mu.Unlock()

		switch {
		case l != nil && l.topicID == topicID:
			files, err := l.passingFiles()
			if err != nil {
				return nil, nil, err
			}
			passing = append(passing, files...)
		case l != nil || !entry.IsDir() || !d.isOf(path, topicID):
		case strings.HasSuffix(path, strayDir):
			staying = append(staying, path)
		default: // it is being removed, copied or opened
			passing = append(passing, path)
		}
	}
	return passing, staying, nil
}

// Purge removes deleted logs without their delay, and empties the journal. It reports whether the
// directory then has no records at all. Nobody opens logs meanwhile.
func (d *Dir) Purge() (empty bool, err error) {
	entries, err := d.fs.ReadDir(d.path)
	if err != nil {
		return false, storageError("listing a log directory", err)
	}
	if err := errors.Join(d.sweep(entries, d.path, deletedDir), d.ClearJournal(), d.syncParent()); err != nil {
		return false, err
	}
	for _, e := range entries {
		_, isCopy := copyOf(e.Name())
		if isCopy || isPartition(e) || strings.HasSuffix(e.Name(), strayDir) {
			return false, nil
		}
	}
	return true, nil
}

// isOf reports whether the directory at path says that it is a log of the topic.
func (d *Dir) isOf(path string, topicID uuid.UUID) bool {
	id, ok, err := d.readTopicID(path)
	return err == nil && ok && id == topicID
}

// passingFiles lists the files with batches that were segments of l, or are about to become ones.
func (l *Log) passingFiles() (paths []string, err error) {
	entries, err := l.dir.fs.ReadDir(l.path)
	if err != nil {
		return nil, storageError("listing a log", err)
	}
	for _, entry := range entries {
		if strings.Contains(entry.Name(), logSuffix+".") {
			paths = append(paths, filepath.Join(l.path, entry.Name()))
		}
	}
	return paths, nil
}
