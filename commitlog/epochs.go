package commitlog

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"sort"
	"sync"
)

// EpochEntry says that leader epoch Epoch began at StartOffset.
type EpochEntry struct {
	Epoch       int32
	StartOffset int64
}

const epochCheckpointName = "leader-epoch-checkpoint"

// epochCache is Kafka's LeaderEpochFileCache: which leader epoch began where. Epochs and offsets
// ascend. It is written to leader-epoch-checkpoint before the indexes of a sealed segment are: the
// batches of the others are read after a crash, and tell their epochs. So an election, which is one
// of all partitions that a broker led, waits for no file.
type epochCache struct {
	mu struct {
		sync.Mutex
		entries []EpochEntry
		dirty   bool // entries differ from the file
	}
}

// assign records that epoch begins at offset, and forgets what contradicts it. Epochs below 0 are
// ignored, and one that goes on.
func (c *epochCache) assign(epoch int32, offset int64) (changed bool) {
	if epoch < 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	if n := len(e); n > 0 && e[n-1].Epoch == epoch && offset >= e[n-1].StartOffset {
		return false
	}

	// Followers are told from this list where an epoch ended, so epochs and offsets have to
	// ascend.
	for len(e) > 0 && (e[len(e)-1].Epoch >= epoch || e[len(e)-1].StartOffset >= offset) {
		e = e[:len(e)-1]
	}
	c.mu.entries = append(e, EpochEntry{epoch, offset})
	c.mu.dirty = true
	return true
}

// replayed takes in a batch that recovery finds in the log. What the file says against it is of a
// history that was truncated later.
func (c *epochCache) replayed(epoch int32, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	i := sort.Search(len(e), func(i int) bool { return e[i].StartOffset > offset }) - 1
	// There is nothing to learn from a batch without an epoch, in the epoch that is known there, or
	// in front of the first entry: that one reaches over the log start.
	if epoch < 0 || i >= 0 && e[i].Epoch == epoch || i < 0 && len(e) > 0 {
		return
	}

	for len(e) > 0 && (e[len(e)-1].StartOffset >= offset || e[len(e)-1].Epoch > epoch) {
		e = e[:len(e)-1]
	}
	if len(e) == 0 || e[len(e)-1].Epoch != epoch {
		e = append(e, EpochEntry{epoch, offset})
	}
	c.mu.entries = e
	c.mu.dirty = true
}

// latest returns the newest epoch, -1 without one.
func (c *epochCache) latest() int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.mu.entries); n > 0 {
		return c.mu.entries[n-1].Epoch
	}
	return -1
}

// truncateFromEnd forgets epochs that begin at or after offset.
func (c *epochCache) truncateFromEnd(offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	for len(e) > 0 && e[len(e)-1].StartOffset >= offset {
		e = e[:len(e)-1]
	}
	c.mu.dirty = c.mu.dirty || len(e) != len(c.mu.entries)
	c.mu.entries = e
}

// truncateFromStart forgets epochs that end at or before offset; the one that covers it begins
// there from now on.
func (c *epochCache) truncateFromStart(offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	n := sort.Search(len(e), func(i int) bool { return e[i].StartOffset > offset })
	if n == 0 || e[n-1].StartOffset == offset && n == 1 {
		return
	}
	e = slices.Clone(e[n-1:])
	e[0].StartOffset = offset
	c.mu.entries = e
	c.mu.dirty = true
}

// endFor is Kafka's endOffsetFor: the greatest epoch at or below the asked one and where it ends;
// (-1, -1) when unknown.
func (c *epochCache) endFor(epoch int32, logEnd int64) (int32, int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	if epoch < 0 || len(e) == 0 {
		return -1, -1
	}
	if e[len(e)-1].Epoch == epoch {
		return epoch, logEnd
	}

	// The log cannot know where an epoch ended that is newer than all of its own. One that is
	// older than all of them ended where the first of them began.
	higher := sort.Search(len(e), func(i int) bool { return e[i].Epoch > epoch })
	switch {
	case higher == len(e):
		return -1, -1
	case higher == 0:
		return epoch, e[0].StartOffset
	}
	return e[higher-1].Epoch, e[higher].StartOffset
}

// at returns the epoch of offset, -1 when unknown.
func (c *epochCache) at(offset int64) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	n := sort.Search(len(e), func(i int) bool { return e[i].StartOffset > offset })
	if n == 0 {
		return -1
	}
	return e[n-1].Epoch
}

// below returns the entries that begin below offset.
func (c *epochCache) below(offset int64) []EpochEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries
	return slices.Clone(e[:sort.Search(len(e), func(i int) bool { return e[i].StartOffset >= offset })])
}

func (c *epochCache) all() []EpochEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.mu.entries)
}

func (c *epochCache) set(entries []EpochEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.entries = slices.Clone(entries)
	c.mu.dirty = true
}

// takeDirty returns the entries if the file has to be written. The caller writes it, or calls
// markDirty if that fails.
func (c *epochCache) takeDirty() ([]EpochEntry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.dirty {
		return nil, false
	}

	c.mu.dirty = false
	return slices.Clone(c.mu.entries), true
}

func (c *epochCache) markDirty() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.dirty = true
}

// persistEpochs writes leader-epoch-checkpoint if it is out of date. The name is made durable with
// the other new ones.
func (l *Log) persistEpochs() error {
	l.epochFile.Lock()
	defer l.epochFile.Unlock()
	entries, dirty := l.epochs.takeDirty()
	if !dirty {
		return nil
	}
	if err := l.dir.fs.WriteFile(l.epochsPath(), encodeEpochs(entries), false); err != nil {
		l.epochs.markDirty()
		return storageError("writing leader epochs", err)
	}
	l.newNames()
	return nil
}

// encodeEpochs writes leader-epoch-checkpoint: version 0, count, one "epoch offset" per line.
func encodeEpochs(entries []EpochEntry) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "0\n%d\n", len(entries))
	for _, e := range entries {
		fmt.Fprintf(&b, "%d %d\n", e.Epoch, e.StartOffset)
	}
	return b.Bytes()
}

func decodeEpochs(b []byte) ([]EpochEntry, error) {
	lines, err := checkpointLines(b)
	if err != nil {
		return nil, err
	}
	var entries []EpochEntry
	for _, line := range lines {
		var e EpochEntry
		if n, err := fmt.Sscanf(line, "%d %d", &e.Epoch, &e.StartOffset); n != 2 || err != nil {
			return nil, fmt.Errorf("malformed line %q", line)
		}
		if n := len(entries); n > 0 && (e.Epoch <= entries[n-1].Epoch || e.StartOffset < entries[n-1].StartOffset) {
			return nil, fmt.Errorf("line %q is out of order", line)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// checkpointLines checks the frame of Kafka's checkpoint files, version 0 and the number of lines,
// and returns the lines.
func checkpointLines(b []byte) ([]string, error) {
	s := bufio.NewScanner(bytes.NewReader(b))
	var version, count int
	if !s.Scan() {
		return nil, fmt.Errorf("empty checkpoint")
	}
	if _, err := fmt.Sscanf(s.Text(), "%d", &version); err != nil || version != 0 {
		return nil, fmt.Errorf("unknown checkpoint version %q", s.Text())
	}

	if !s.Scan() {
		return nil, fmt.Errorf("checkpoint without a count")
	}
	if _, err := fmt.Sscanf(s.Text(), "%d", &count); err != nil {
		return nil, fmt.Errorf("malformed count %q", s.Text())
	}

	var lines []string
	for s.Scan() {
		lines = append(lines, s.Text())
	}
	if len(lines) != count {
		return nil, fmt.Errorf("%d lines, not the %d announced", len(lines), count)
	}
	return lines, s.Err()
}
