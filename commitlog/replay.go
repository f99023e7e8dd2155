package commitlog

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
	"time"

	"varve/commitlog/record"
	"varve/internal/base/vfs"
)

// recover scans a segment and makes its indexes, epochs and producer state anew. state is that at
// the segment's base, and after it that at its end. next is the base of the segment that follows,
// -1 without one.
//
// What is wrong with its bytes is one of two (batchScan.pass decides): a torn write, where the log
// ends: the segment is cut there, and cut says that nothing counts that follows it. Or damage: the
// segment keeps all of its bytes and its sound batches, counts as damaged, and is sealed: nothing
// is written behind damage.
//
// changed is true if the .log or .txnindex is not as it was.
func (l *Log) recover(s *segment, state *producers, next int64) (cut, changed bool, err error) {
	s.forgetCached()
	file, err := s.acquire()
	if err != nil {
		return false, false, err
	}
	defer s.release()
	size, err := sizeOfFile(file)
	if err != nil {
		return false, false, storageError("recovering", err)
	}

	x := &index{}
	s.mem.Store(x)
	s.modified.Store(time.Now().UnixMilli())
	if info, err := l.dir.fs.Stat(s.path(logSuffix)); err == nil {
		s.modified.Store(info.ModTime().UnixMilli())
	}

	scan := l.scanOf(s, file, size, next)
	end, pos, txns, err := l.replay(s, x, state, scan)
	if err != nil {
		return false, false, err
	}
	l.dir.metrics.recoveredBytes.Add(float64(pos))

	if pos < size {
		if err := l.cutTorn(s, file, pos, size, end, scan.bad); err != nil {
			return false, false, err
		}
	}
	trailing := end == next // all is there, and behind it what was written ahead
	cut = pos < size && !trailing
	if !cut && l.missesRecords(end, next) {
		cut = l.judgeGap(s, scan, pos, end, next)
	}
	if !cut && end < next && scan.damage == nil { // compaction has left this gap
		l.thin(next)
	}

	// A segment that was complete still ends where it did, even if its last batch is damaged.
	if scan.damage != nil {
		if !cut && scan.complete {
			end = scan.upTo
		}
		l.keepDamage(s, scan, end)
	}

	if changed, err = l.recoverTxnIndex(s, txns, scan.damage != nil); err != nil {
		return false, false, err
	}
	s.publish(end, pos)

	// The last segment is written to again, and so it is not sealed, unless there is damage in it.
	if cut || next < 0 {
		next = end
		if scan.damage == nil {
			return cut, changed || pos < size, nil
		}
	}

	// A crash must not leave the new .index beside the old .txnindex: no start would scan s again.
	if changed {
		if err := l.dir.fs.SyncDir(l.path); err != nil {
			return false, false, storageError("syncing a directory", err)
		}
	}
	if err := l.unindexIfMisled(s, state, next); err != nil {
		return false, false, err
	}
	return cut, changed || pos < size, l.sealRecovered(s, x, state, next)
}

// scanOf returns a scan of a segment's file that knows what of it was durable once.
func (l *Log) scanOf(s *segment, file *vfs.File, size Position, next int64) *batchScan {
	scan := &batchScan{file: file, end: size, epoch: -1, upTo: s.base + math.MaxInt32 + 1}
	if to := l.completeTo(s, next); to > 0 {
		scan.upTo = to
		scan.durable = to
		scan.complete = true
		return scan
	}

	// Of other segments, only what lies below the saved high watermark was surely durable.
	scan.durable = l.acknowledged()
	scan.followed = func() bool { return next >= 0 && l.beginsSoundly(next) }
	return scan
}

// completeTo returns where a segment ended that was all durable once, 0 if it may not have been.
// The saved high watermark says so, or a clean stop, or the recovery point. The latter two count
// only with the producer snapshot at the segment's end: a truncation removes it, and leaves the
// checkpoint as it is. next is the base of the segment that follows, -1 without one.
func (l *Log) completeTo(s *segment, next int64) int64 {
	// A clean stop leaves a snapshot at the log end, which tells where the last segment ended.
	if at := l.snapshots(); next < 0 && l.complete() && len(at) > 0 {
		next = at[len(at)-1]
	}
	switch {
	case next <= s.base:
		return 0
	case next <= l.acknowledged():
		return next
	case !l.complete() && next > l.checkpointed() || !l.hasSnapshot(next):
		return 0
	}
	return next
}

func (l *Log) hasSnapshot(at int64) bool {
	return l.dir.fs.Exists(segmentPath(l.path, at, snapshotSuffix))
}

// beginsSoundly reports whether the segment at base begins with a sound batch.
func (l *Log) beginsSoundly(base int64) bool {
	file, err := l.dir.fs.Open(segmentPath(l.path, base, logSuffix))
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // read only
	size, err := sizeOfFile(file)
	scan := batchScan{file: file, end: size}
	return err == nil && scan.next() && scan.batch.BaseOffset() >= base
}

// cutTorn cuts a segment where a write was torn, at pos.
func (l *Log) cutTorn(s *segment, file *vfs.File, pos, size Position, end int64, why string) error {
	if !onlyZeros(file, pos, size) {
		l.dir.logger.Warn("torn end of a log cut off", "path", s.path(logSuffix), "position", int64(pos),
			"bytes", size.Sub(pos), "offset", end, "reason", why)
		l.dir.metrics.cutBytes.Add(float64(size.Sub(pos)))
	}
	if err := file.Truncate(int64(pos)); err != nil {
		return storageError("recovering", err)
	}
	return nil
}

// missesRecords returns true if records are missing between offset end, where the batches of a
// segment end, and the next segment. A gap is no loss if the producer snapshot at next exists: it
// is written when all of the segment is durable, and compaction left the gap.
func (l *Log) missesRecords(end, next int64) bool {
	return next >= 0 && end < next && !l.hasSnapshot(next)
}

// judgeGap decides about the records that are missing between s and the next segment. The batches
// of s end at pos, and at offset end. It returns true if the log ends there.
func (l *Log) judgeGap(s *segment, scan *batchScan, pos Position, end, next int64) (cut bool) {
	// Records that were durable once are lost, but those that follow them are not. That is damage.
	if scan.complete || end < scan.durable {
		scan.bad = "records are missing before the next segment"
		scan.lose(pos, end, true)
		scan.found(next)
		return false
	}

	l.dir.logger.Warn("log cut at a gap before its next segment", "path", s.path(logSuffix), "offset", end,
		"next_offset", next)
	return true
}

// recoverTxnIndex writes .txnindex as the scan found it. If there is damage the file may know more,
// and stays if it can be read.
func (l *Log) recoverTxnIndex(s *segment, txns []byte, damaged bool) (changed bool, err error) {
	old, err := l.dir.fs.ReadFile(s.path(txnSuffix))
	unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if damaged && !unreadable && validTxnIndex(old, s.base) && len(old) > len(txns) {
		txns = old
	}
	s.aborted.Store(int32(len(txns) / txnEntrySize))
	if !unreadable && bytes.Equal(old, txns) {
		return false, nil
	}
	return true, l.dir.withReserve(func() error { return s.replaceTxnIndex(txns) })
}

// sealRecovered seals a segment that ends at next. A producer snapshot that is there already knows
// what damaged batches told.
func (l *Log) sealRecovered(s *segment, x *index, state *producers, next int64) error {
	snapshot := state.encode()
	if s.damage.Load() != nil && l.hasSnapshot(next) {
		snapshot = nil
	}
	s.seal(x, next, snapshot)
	if err := l.finishSeal(s); !noSpace(err) { // without space the keeper does it
		return err
	}
	return nil
}

// forgetCached has what recovery reads come from the disk. After a write that failed, the page
// cache holds bytes that the disk does not have, and counts them as written: a sync finds nothing
// wrong with them any more, and the next power loss takes them.
func (s *segment) forgetCached() {
	for _, suffix := range []string{logSuffix, txnSuffix} {
		if file, err := s.fs.Open(s.path(suffix)); err == nil { // else recovery's own read reports the error
			file.DropCache()
			_ = file.Close() // read only
		}
	}
}

// replay takes every sound batch of a segment into its index, the epochs and the producer state,
// and returns where the log goes on: behind the last of them, or behind damage that may reach
// further. pos is how much of the file counts.
func (l *Log) replay(s *segment, x *index, state *producers, scan *batchScan) (end int64, pos Position,
	txns []byte, err error) {
	interval := l.cfg.Load().IndexIntervalBytes
	end = s.base
	for {
		for scan.next() {
			b := scan.batch
			scan.bad = scan.misplaced(b, scan.pos, end)
			if scan.bad == "" {
				scan.bad = l.replayBatch(state, b, &txns)
			}
			if scan.bad != "" {
				break
			}

			// Readers go from an index entry to a batch by the lengths of those between. A batch
			// behind damage gets its own entry, because the way to it would lead over damaged
			// bytes.
			if scan.found(b.BaseOffset()) {
				x.add(uint32(b.BaseOffset()-s.base), pos, s.maxTs.Load(), uint32(s.w.maxTsOffset-s.base))
				s.w.sinceIndex = 0
			} else if lacksRecords(b, end) { // the last checkpoint may be from before the batch came
				l.thin(b.LastOffset() + 1)
			}
			s.count(x, b, pos, interval)
			end = b.LastOffset() + 1
			pos = pos.Add(b.Size())
			scan.epoch = max(scan.epoch, b.LeaderEpoch())
		}
		if scan.err != nil {
			return 0, 0, nil, storageError("recovering", scan.err)
		}

		if scan.bad == "" {
			// The damaged bytes may have held any offsets that were durable. New records must not
			// get these again.
			if scan.blind {
				end = max(end, min(scan.durable, scan.upTo))
			}
			scan.found(end)
			return end, pos, txns, nil
		}

		written, damaged := scan.pass(pos, end)
		if scan.err != nil {
			return 0, 0, nil, storageError("recovering", scan.err)
		}
		if !damaged {
			scan.found(end)
			return end, pos, txns, nil
		}

		// A producer whose batch is damaged goes on from it, so the producer state takes it in.
		if written != nil && l.replayBatch(state, written, &txns) == "" {
			end = written.LastOffset() + 1
			scan.epoch = max(scan.epoch, written.LeaderEpoch())
		}
		pos = scan.pos
	}
}

// replayBatch takes a batch into the epochs, the producer state and the transaction index, or says
// what is wrong with it.
func (l *Log) replayBatch(state *producers, b record.Batch, txns *[]byte) (bad string) {
	// This comes before state.update, which forgets where the transaction began.
	if b.Control() && b.ProducerID() >= 0 {
		txn, aborts, err := state.aborts(b)
		if err != nil {
			return err.Error()
		}
		if aborts {
			*txns = txn.append(*txns)
		}
	}
	if err := state.update(b); err != nil {
		return err.Error()
	}
	l.epochs.replayed(b.LeaderEpoch(), b.BaseOffset())
	return ""
}

// replaceTxnIndex writes .txnindex anew, or removes it.
func (s *segment) replaceTxnIndex(txns []byte) error {
	var err error
	if len(txns) > 0 {
		err = s.fs.WriteFile(s.path(txnSuffix), txns, false)
	} else {
		err = s.fs.Remove(s.path(txnSuffix))
	}
	if err != nil {
		return storageError("writing a transaction index", err)
	}
	s.aborted.Store(int32(len(txns) / txnEntrySize))
	return nil
}
