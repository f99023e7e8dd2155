package commitlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
)

// producerExpiryInterval is how often producers that fell silent are looked for
// (producer.id.expiration.check.interval.ms).
const producerExpiryInterval = 10 * time.Minute

// Appended tells where a batch went.
type Appended struct {
	BaseOffset, LastOffset int64
	LogAppendTime          int64 // ms, -1 unless LogAppendTime; the original's timestamp for a duplicate
	Duplicate              bool  // an idempotent producer sent it before: nothing was written
}

// Duplicate returns where b went, if its idempotent producer has sent it before.
func (l *Log) Duplicate(b record.Batch) (done Appended, ok bool) {
	m, ok := l.producers.duplicate(b)
	return Appended{m.lastOffset - int64(m.offsetDelta), m.lastOffset, m.timestamp, ok}, ok
}

// Append (W) appends one batch that ingest has validated: checks the producer's sequence, stamps
// base offset and leader epoch into the batch in place (outside its CRC), writes, indexes, may
// roll. Not durable yet: see Dir's syncer. b is not retained.
//
// Errors: OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE,
// TRANSACTION_COORDINATOR_FENCED (markers), KAFKA_STORAGE_ERROR, FENCED_LEADER_EPOCH (see
// BecomeLeader). After any of them the log is as it was.
func (l *Log) Append(b record.Batch, leaderEpoch int32, now time.Time) (Appended, error) {
	return l.AppendScanned(b, -1, leaderEpoch, now)
}

// AppendScanned (W) is Append for a caller that has read all records of b, and has set the header's
// max timestamp by them. minTimestamp is their lowest one in ms, negative if it is not known. With a
// wrong one, searches by time miss records: see Sealed.TimestampSkew.
func (l *Log) AppendScanned(b record.Batch, minTimestamp int64, leaderEpoch int32, now time.Time) (Appended, error) {
	if err := l.writable(); err != nil {
		return Appended{}, err
	}
	if err := l.checkEpoch(leaderEpoch); err != nil {
		return Appended{}, err
	}
	l.expireProducers(now)

	// A producer that got no answer sends its batch again, and is told what came of the first one.
	if done, ok := l.Duplicate(b); ok {
		return done, nil
	}
	if err := l.producers.check(b); err != nil {
		return Appended{}, err
	}

	// The leader gives the batch its offsets and its epoch. The CRC covers neither, so the CRC
	// that the producer computed stays right.
	base := l.End()
	b.SetBaseOffset(base)
	b.SetLeaderEpoch(leaderEpoch)
	active := l.view.Load().active()
	if _, err := active.writerIndex(); err != nil {
		return Appended{}, err
	}
	if l.rollDue(active, active.bytes(), active.w.firstTimestamp, b, now) {
		if err := l.roll(base, now); err != nil {
			return Appended{}, err
		}
	}

	// Readers compare the epoch of a batch with the history of epochs. So the history knows the
	// epoch before anybody can read the batch.
	l.epochs.assign(leaderEpoch, base)
	if err := l.write(b, now); err != nil {
		return Appended{}, err
	}
	l.view.Load().active().w.skew.note(b, minTimestamp)

	done := Appended{BaseOffset: base, LastOffset: b.LastOffset(), LogAppendTime: -1}
	if b.LogAppendTime() {
		done.LogAppendTime = b.MaxTimestamp()
	}
	return done, nil
}

// AppendReplicated (W) appends batches as the leader of leaderEpoch stamped them (follower,
// restore). The first must not lie below the log end; gaps are what compaction left. Errors, after
// which nothing of the refused batch and what follows is appended: CORRUPT_MESSAGE,
// KAFKA_STORAGE_ERROR, and for epochs that cannot follow what the log has FENCED_LEADER_EPOCH,
// UNKNOWN_LEADER_EPOCH.
func (l *Log) AppendReplicated(batches []byte, leaderEpoch int32) error {
	if err := l.writable(); err != nil {
		return err
	}
	now := time.Now()
	l.expireProducers(now)
	for len(batches) > 0 {
		run, rest, err := l.replicatedRun(batches, leaderEpoch, now)
		if err != nil {
			return err
		}
		if len(run) == 0 { // the first batch has to go into the next segment
			if err := l.roll(record.Batch(batches).BaseOffset(), now); err != nil {
				return err
			}
			continue
		}

		if err := l.write(run, now); err != nil {
			// If its later epochs stayed, the log would refuse the first batches of the run when
			// they come again. An epoch that begins at the log end stays: it may be older than the
			// run.
			l.epochs.truncateFromEnd(l.End() + 1)
			return err
		}
		batches = rest
	}
	return nil
}

// replicatedRun splits off the valid batches that fit into the active segment: one write for all of
// them. It records their epochs.
func (l *Log) replicatedRun(batches []byte, leaderEpoch int32, now time.Time) (run, rest []byte, err error) {
	active := l.view.Load().active()
	x, err := active.writerIndex()
	if err != nil {
		return nil, nil, err
	}
	offsets, times := x.entries()
	cfg := l.cfg.Load()
	room := min(cfg.maxOffsetEntries()-offsets, cfg.maxTimeEntries()-times) // for batches: each may make an entry

	end := active.end()
	size := 0
	first := active.w.firstTimestamp
	for rest = batches; len(rest) > 0; {
		b, next, err := record.Split(rest)
		if err == nil {
			err = l.checkReplicated(b, end, leaderEpoch)
		}
		if err != nil {
			if size > 0 {
				break // what came before it is good: the next run reports the damage
			}
			return nil, nil, err
		}

		if size > 0 && (room <= 0 || b.Control()) || l.rollDue(active, active.bytes()+int64(size), first, b, now) {
			break
		}
		if active.size() == 0 && size == 0 {
			first = b.MaxTimestamp()
		}

		// The leader's log was compacted here, and may lack tombstones.
		if lacksRecords(b, end) {
			l.thin(b.LastOffset() + 1)
		}

		// The next batch of the run is checked against this epoch before anything is written.
		l.epochs.assign(b.LeaderEpoch(), b.BaseOffset())
		end = b.LastOffset() + 1
		size += len(b)
		rest = next
		if room--; b.Control() {
			break // a marker is written alone: see write
		}
	}
	return batches[:size:size], rest, nil
}

// lacksRecords reports whether compaction has removed records between offset from and the end of b.
func lacksRecords(b record.Batch, from int64) bool {
	return b.BaseOffset() > from || b.Compacted()
}

// checkReplicated checks the next batch of a leader. One of a later epoch than the leader's was
// read when it led no more: what the leader had cut off before it took that batch from its
// successor may still be here, and the batch would hide it.
func (l *Log) checkReplicated(b record.Batch, end int64, leaderEpoch int32) error {
	switch {
	case b.Magic() != record.Magic2 || !b.CheckCRC() || b.LastOffsetDelta() < 0:
		return kafkaerr.New(kerr.CorruptMessage, "%s: batch at offset %d", l.name, b.BaseOffset())
	case b.BaseOffset() < end:
		return kafkaerr.New(kerr.UnknownServerError, "%s: batch at offset %d, the log ends at %d", l.name,
			b.BaseOffset(), end)
	case b.LeaderEpoch() > leaderEpoch:
		return kafkaerr.New(kerr.UnknownLeaderEpoch,
			"%s: batch of leader epoch %d at offset %d from the leader of epoch %d", l.name, b.LeaderEpoch(),
			b.BaseOffset(), leaderEpoch)
	case b.LeaderEpoch() >= 0: // else it is from before there were any
		return l.checkEpoch(b.LeaderEpoch())
	}
	return nil
}

// checkEpoch refuses a leader epoch that is over: followers find out by epochs where their
// histories part.
func (l *Log) checkEpoch(epoch int32) error {
	if latest := l.LastEpoch(); epoch < latest {
		return kafkaerr.New(kerr.FencedLeaderEpoch, "%s is in leader epoch %d already, not %d", l.name, latest, epoch)
	}
	return nil
}

// write puts whole stamped batches, for which the active segment has room, at its end: one pwrite,
// then indexes and producer state, then the new end becomes visible. A marker comes alone; the
// transaction index has its entry before the log has the marker.
func (l *Log) write(batches []byte, now time.Time) error {
	s := l.view.Load().active()
	x, err := s.writerIndex()
	if err != nil {
		return err
	}

	// The entry in the transaction index is written first. If the disk refuses it, the marker is
	// refused as well, and the log is as it was.
	aborts := false
	if first := record.Batch(batches); first.Control() {
		if aborts, err = l.prepareMarker(s, first); err != nil {
			return err
		}
	}

	size := s.size()
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()
	if _, err := file.WriteAt(batches, int64(size)); err != nil {
		return l.writeFailed(s, size, err)
	}

	// The aborted transaction counts before the last stable offset moves over it: readers of
	// committed records have to skip its data from then on.
	if aborts {
		s.aborted.Add(1)
	}
	s.tail.append(size, batches)
	end := l.takeIn(s, x, batches, size)
	if size == 0 {
		s.w.firstAppend = now
	}
	s.modified.Store(now.UnixMilli())

	// From here on readers see the batches. The indexes and the producer state have them already.
	s.publish(end, size.Add(int64(len(batches))))

	l.writeAhead(s, file)
	l.dir.files.keepOpen(l, s) // it has news that are not durable

	// With durability async nobody waits for the disk: what was appended counts as durable now.
	if l.dir.durability == Async {
		l.sync.mu.Lock()
		generation := l.sync.mu.generation
		l.sync.mu.Unlock()
		l.setDurable(end, generation)
	}

	l.dir.metrics.appended.Add(float64(len(batches)))
	l.dir.syncer.enqueue(l)
	return nil
}

// takeIn takes batches that were written at pos into the indexes of s and the producer state, and
// returns the offset at which they end.
func (l *Log) takeIn(s *segment, x *index, batches []byte, pos Position) (end int64) {
	interval := l.cfg.Load().IndexIntervalBytes
	for rest := batches; len(rest) > 0; {
		b := record.Batch(rest)
		b = b[:b.Size()]
		rest = rest[len(b):]
		s.count(x, b, pos, interval)
		l.update(b)
		pos = pos.Add(b.Size())
		end = b.LastOffset() + 1
	}
	return end
}

// prepareMarker writes the transaction index entry of a marker that is about to be written, if it
// aborts something. It refuses a marker that does not parse.
func (l *Log) prepareMarker(s *segment, b record.Batch) (aborts bool, err error) {
	if b.ProducerID() < 0 {
		return false, nil
	}
	txn, aborts, err := l.producers.aborts(b)
	if err != nil || !aborts {
		return false, err
	}

	// The first entry makes the file, and the syncer has to make its name durable, too.
	if s.aborted.Load() == 0 {
		l.newNames()
	}
	return true, s.writeAborted(txn)
}

// update takes a written batch into the producer state.
func (l *Log) update(b record.Batch) {
	if b.ProducerID() < 0 {
		return
	}
	if err := l.producers.update(b); err != nil {
		panic(fmt.Sprintf("%s: a marker that parsed does not parse: %v", l.name, err))
	}
	if b.Transactional() {
		l.firstUnstable.Store(l.producers.firstOpen())
	}
}

// count takes a batch at pos into the indexes, exactly as Kafka's LogSegment.append does. REQUIRES:
// the writer.
func (s *segment) count(x *index, b record.Batch, pos Position, interval int64) {
	if pos == 0 {
		s.w.firstTimestamp = b.MaxTimestamp()
	}
	if ts := b.MaxTimestamp(); ts > s.maxTs.Load() {
		s.maxTs.Store(ts)
		s.w.maxTsOffset = b.LastOffset()
	}

	// The bytes of this batch count for the next entry only, so a segment's first batch has none.
	if s.w.sinceIndex > interval {
		x.add(uint32(b.LastOffset()-s.base), pos, s.maxTs.Load(), uint32(s.w.maxTsOffset-s.base))
		s.w.sinceIndex = 0
	}
	s.w.sinceIndex += int64(len(b))
}

// writeFailed cuts off what a failed write left. Want of space is no damage: the log goes on when
// there is some.
func (l *Log) writeFailed(s *segment, size Position, err error) error {
	// The write may have left whole batches behind the published size. After a crash, recovery
	// would take them for records that were accepted.
	file, openErr := s.acquire()
	if openErr == nil {
		openErr = file.Truncate(int64(size))
		s.w.ahead.reset(size, l.dir.ahead)
		s.release()
	}

	// After any other failure nobody knows what the disk has. So the directory fails.
	if openErr != nil || !noSpace(err) {
		err = errors.Join(err, openErr)
		l.dir.fail(storageError("writing "+s.path(logSuffix), err))
	}
	l.dir.metrics.failedWrites.Inc()
	return storageError("writing "+s.path(logSuffix), err)
}

func (l *Log) expireProducers(now time.Time) {
	if now.Sub(l.w.lastExpiry) < producerExpiryInterval {
		return
	}
	l.w.lastExpiry = now
	l.producers.expire(now, l.cfg.Load().ProducerIDExpiration)
}
