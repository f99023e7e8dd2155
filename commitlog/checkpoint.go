package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// The offset checkpoints of a Dir: version 0, count, one "topic partition offset" per line.
const (
	recoveryPointName = "recovery-point-offset-checkpoint" // below it nothing has to be recovered
	logStartName      = "log-start-offset-checkpoint"
	compactedName     = "cleaner-offset-checkpoint" // compaction has looked at all keys below it
	thinnedName       = "varve-thinned-checkpoint"  // Log.Thinned
	highWatermarkName = "replication-offset-checkpoint"
)

// splitName splits "topic-0" into topic and partition.
func splitName(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return "", 0, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[i+1:] {
		return "", 0, false
	}
	return name[:i], int32(n), true
}

// encodeOffsets writes an offset checkpoint of offsets by partition directory.
func encodeOffsets(offsets map[string]int64) []byte {
	// The lines are sorted, so that the same offsets make the same bytes. Then no file is written
	// again.
	names := make([]string, 0, len(offsets))
	for name := range offsets {
		names = append(names, name)
	}
	slices.Sort(names)
	var b bytes.Buffer
	fmt.Fprintf(&b, "0\n%d\n", len(names))
	for _, name := range names {
		if topic, partition, ok := splitName(name); ok {
			fmt.Fprintf(&b, "%s %d %d\n", topic, partition, offsets[name])
		}
	}
	return b.Bytes()
}

// decodeOffsets reads an offset checkpoint. The keys of the result are the names of partition
// directories, such as "topic-0".
func decodeOffsets(b []byte) (map[string]int64, error) {
	lines, err := checkpointLines(b)
	if err != nil {
		return nil, err
	}
	offsets := map[string]int64{}
	for _, line := range lines {
		var topic string
		var partition int32
		var offset int64
		n, err := fmt.Sscanf(line, "%s %d %d", &topic, &partition, &offset)
		if n != 3 || err != nil || partition < 0 || offset < 0 {
			return nil, fmt.Errorf("malformed line %q", line)
		}
		offsets[fmt.Sprintf("%s-%d", topic, partition)] = offset
	}
	return offsets, nil
}

// readOffsets reads an offset checkpoint. Without the file, or with a damaged one, there are no
// offsets: everything is recovered then.
func (d *Dir) readOffsets(name string) (map[string]int64, error) {
	path := filepath.Join(d.path, name)
	b, err := d.fs.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return map[string]int64{}, nil
	}
	if err != nil {
		return nil, storageError("reading a checkpoint", err)
	}
	offsets, err := decodeOffsets(b)
	if err != nil {
		d.logger.Warn("checkpoint ignored", "path", path, "error", err,
			"hint", "nothing to do: recovery reads more of the logs instead")
		return map[string]int64{}, nil
	}
	return offsets, nil
}

// writeCheckpoints writes the checkpoints. Logs that were never opened keep what the old files say.
func (d *Dir) writeCheckpoints() error {
	if err := d.Failure(); err != nil {
		return err
	}
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()

	// A log that nobody has opened yet keeps the offsets of the old files. Without them the next
	// start would not know its log start, and after a crash would read all of it.
	d.mu.Lock()
	logs := make([]*Log, 0, len(d.mu.logs))
	for _, l := range d.mu.logs {
		logs = append(logs, l)
	}
	recovery := d.unopenedLocked(d.recoveryPoints)
	start := d.unopenedLocked(d.logStarts)
	compacted := d.unopenedLocked(d.compacted)
	thinned := d.unopenedLocked(d.thinned)
	d.mu.Unlock()

	// A partition without a line has offset 0, so a log start of 0 needs none.
	for _, l := range logs {
		recovery[l.name] = l.recoveryPoint()
		if l.LogStart() > 0 {
			start[l.name] = l.LogStart()
		}
		if offset := l.compacted.Load(); offset > 0 {
			compacted[l.name] = offset
		}
		if offset := l.Thinned(); offset > 0 {
			thinned[l.name] = offset
		}
	}

	// A start after a crash finds what was thinned above the recovery point, so that comes later.
	for _, c := range []struct {
		name    string
		offsets map[string]int64
		last    *[]byte
		listed  *map[string]int64
	}{{thinnedName, thinned, &d.written.thinned, &d.listed.thinned},
		{recoveryPointName, recovery, &d.written.recovery, &d.listed.recovery},
		{logStartName, start, &d.written.start, &d.listed.start},
		{compactedName, compacted, &d.written.compacted, &d.listed.compacted}} {
		// A directory in which nothing was ever compacted needs no file that says so.
		b := encodeOffsets(c.offsets)
		nothing := len(c.offsets)+len(*c.listed) == 0 && (c.name == compactedName || c.name == thinnedName)
		if bytes.Equal(b, *c.last) || *c.last == nil && nothing {
			continue
		}
		if err := d.fs.WriteFile(filepath.Join(d.path, c.name), b, true); err != nil {
			return storageError("writing a checkpoint", err)
		}
		*c.last = b
		*c.listed = c.offsets
	}
	return nil
}

// lowerCompacted has cleaner-offset-checkpoint say that a log is compacted up to end at most. Most
// often it does so already.
func (d *Dir) lowerCompacted(name string, end int64) error {
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()
	if d.listed.compacted[name] <= end {
		return nil
	}

	if err := d.writeOffset(compactedName, &d.written.compacted, &d.listed.compacted, name, end); err != nil {
		return err
	}

	// A log that is being opened is not among the open ones yet, whose offsets are known.
	d.mu.Lock()
	defer d.mu.Unlock()
	d.compacted[name] = end
	return nil
}

// compactedBytes returns how large the file is that lowerCompacted writes.
func (d *Dir) compactedBytes() int {
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()
	return len(encodeOffsets(d.listed.compacted))
}

// keepThinned raises l.Thinned, durably on return. After an error nothing is noted.
func (d *Dir) keepThinned(l *Log, offset int64) error {
	d.checkpoints.Lock()
	defer d.checkpoints.Unlock()
	if d.listed.thinned[l.name] < offset {
		if err := d.writeOffset(thinnedName, &d.written.thinned, &d.listed.thinned, l.name, offset); err != nil {
			return err
		}
	}
	raise(&l.thinned, offset) // not after the lock: writeCheckpoints would write what was before
	return nil
}

// writeOffset writes a checkpoint with another offset for one name. last and listed are what the
// file has. REQUIRES: checkpoints.
func (d *Dir) writeOffset(file string, last *[]byte, listed *map[string]int64, name string, offset int64) error {
	offsets := maps.Clone(*listed)
	offsets[name] = offset
	b := encodeOffsets(offsets)
	if err := d.fs.WriteFile(filepath.Join(d.path, file), b, true); err != nil {
		return storageError("writing a checkpoint", err)
	}
	*last = b
	*listed = offsets
	return nil
}

// forget removes the offsets of a name from the checkpoints, before a new log gets a name that
// another topic had. Otherwise recovery after a crash would take the records of the new log for
// what lies below the start of the old one.
func (d *Dir) forget(name string) error {
	d.mu.Lock()
	for _, offsets := range []map[string]int64{d.recoveryPoints, d.logStarts, d.compacted, d.thinned,
		d.highWatermarks} {
		delete(offsets, name)
	}
	d.mu.Unlock()

	// Most new logs have a name that no file lists. Then no file has to be written.
	d.checkpoints.Lock()
	_, recovery := d.listed.recovery[name]
	_, start := d.listed.start[name]
	_, compacted := d.listed.compacted[name]
	_, thinned := d.listed.thinned[name]
	d.checkpoints.Unlock()
	if recovery || start || compacted || thinned {
		if err := d.writeCheckpoints(); err != nil {
			return err
		}
	}

	// Recovery takes all below a saved high watermark for durable, which the new log's records are
	// not.
	d.saving.Lock()
	defer d.saving.Unlock()
	if _, listed := d.listed.highWatermarks[name]; !listed {
		return nil
	}
	rest := maps.Clone(d.listed.highWatermarks)
	delete(rest, name)
	return d.writeHighWatermarksLocked(rest)
}

// HighWatermark returns the high watermark of a partition ("topic-0") that was saved before the
// directory was opened, 0: none was.
func (d *Dir) HighWatermark(name string) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.highWatermarks[name]
}

// SaveHighWatermarks writes the high watermarks of partitions, by name, as Kafka does; they are
// durable on return. Logs that are not named keep theirs: the owner may have yet to open them, or
// be about to take them in.
func (d *Dir) SaveHighWatermarks(of map[string]int64) error {
	if err := d.Failure(); err != nil {
		return err
	}
	d.saving.Lock()
	defer d.saving.Unlock()

	// The new file leaves out partitions whose directory is gone.
	offsets := map[string]int64{}
	d.mu.Lock()
	for name, offset := range d.listed.highWatermarks {
		if _, present := d.mu.names[name]; present {
			offsets[name] = offset
		}
	}
	d.mu.Unlock()
	maps.Copy(offsets, of)
	return d.writeHighWatermarksLocked(offsets)
}

func (d *Dir) writeHighWatermarksLocked(offsets map[string]int64) error {
	b := encodeOffsets(offsets)
	if bytes.Equal(b, d.written.highWatermarks) {
		return nil
	}
	if err := d.fs.WriteFile(filepath.Join(d.path, highWatermarkName), b, true); err != nil {
		return storageError("writing a checkpoint", err)
	}
	d.written.highWatermarks = b
	d.listed.highWatermarks = offsets
	return nil
}

// unopenedLocked returns the checkpointed offsets of directories that nobody has opened yet.
func (d *Dir) unopenedLocked(offsets map[string]int64) map[string]int64 {
	out := map[string]int64{}
	for name, offset := range offsets {
		if _, present := d.mu.names[name]; present && d.mu.logs[name] == nil {
			out[name] = offset
		}
	}
	return out
}

// recoveryPoint returns the offset below which all files of the log are complete and durable:
// recovery begins there.
func (l *Log) recoveryPoint() int64 {
	if l.clean.Load() {
		return l.End()
	}
	v := l.view.Load()
	durable := l.Durable()

	// The syncer makes a .log durable before the keeper has written its index files. Until they
	// are there, a start after a crash has to scan the segment.
	for i, s := range v.segments {
		if i+1 == len(v.segments) || v.segments[i+1].base > durable || !s.sealedOnDisk() {
			return s.base
		}
	}
	return v.active().base
}
