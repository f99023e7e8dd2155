package commitlog

import (
	"iter"
)

// A partial log takes records while its first ones are still on their way from the bucket. It must not outlive its
// process: the next one would take the gap before it for lost records.

// partialMark is the offset in the name of a partial log's mark, which is that of an interrupted Prepend. It is above
// all segments, so a start removes them all. Earlier releases do that, too.
const partialMark = 1 << 62

func (l *Log) partialPath() string { return segmentPath(l.path, partialMark, prependingSuffix) }

// IsPartial reports whether the log was begun by ResetPartial, and still lacks its first records.
func (l *Log) IsPartial() bool { return l.partial.Load() }

// ResetPartial (W) is Reset for a log that gets the records before offset later. Until Complete or Reset, the log is
// empty whenever it is opened again. So its records must count only when they are stored elsewhere.
func (l *Log) ResetPartial(offset int64, epochs []EpochEntry, producerSnapshot []byte) error {
	l.partial.Store(true)
	mark, err := l.dir.fs.Create(l.partialPath())
	if err == nil {
		err = mark.Close()
	}
	if err != nil {
		return storageError("beginning a log anew", err)
	}

	return l.reset(offset, epochs, producerSnapshot) // which makes the mark durable before the first segment
}

// PrependFirst is Prepend for the records that a partial log lacks, which compaction has not touched.
func (l *Log) PrependFirst(newestFirst iter.Seq2[Earlier, error]) error {
	return l.prepend(newestFirst, false)
}

// Complete makes a partial log one like any other. That is durable on return.
func (l *Log) Complete() error {
	if !l.IsPartial() {
		return nil
	}

	err := l.dir.fs.Remove(l.partialPath())
	if err != nil {
		return storageError("completing a log", err)
	}
	err = l.syncDir()
	if err != nil {
		return err
	}
	l.partial.Store(false)
	return nil
}

// ProducerSnapshot (W) returns the state of the producers at the log's end, or nil if there are more than maxProducers.
func (l *Log) ProducerSnapshot(maxProducers int) []byte {
	if l.producers.count() > maxProducers {
		return nil
	}
	return l.producers.encode()
}

func (s *producers) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.byID)
}
