package movein

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
)

const (
	// scratchName is that of the directory of a run. It is always the same, so that the next run
	// removes what a killed one has left.
	scratchName = "varve-from-kafka.tmp"
	// segmentBytes bounds a segment. That is the scratch space of a partition, besides one fetch,
	// and what is fetched again after a kill.
	segmentBytes = 128 << 20
	// leastSegmentAge keeps a small segment.ms from making very many objects.
	leastSegmentAge = time.Hour
)

// scratch has the logs of the partitions that are being copied. Nothing in it outlives a run.
type scratch struct {
	locked *os.File // the directory
	dir    *commitlog.Dir
	logs   atomic.Int32 // how many it has made
}

// openScratch makes an empty scratch directory in parent. It fails if another run uses that.
func openScratch(parent string) (*scratch, error) {
	path := filepath.Join(parent, scratchName)
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("%w: name another directory with --scratch", err)
	}
	locked, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: name another directory with --scratch", err)
	}
	if err := syscall.Flock(int(locked.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = locked.Close() // read only
		return nil, fmt.Errorf("another run uses %s (%w): wait for it, or name another directory with --scratch",
			path, err)
	}

	s := &scratch{locked: locked}
	logs := filepath.Join(path, "logs")
	if err = os.RemoveAll(logs); err == nil {
		s.dir, err = commitlog.OpenDir(logs,
			commitlog.DirOptions{ClusterID: scratchName, Durability: commitlog.Async, TailBytes: -1})
	}
	if err != nil {
		return nil, errors.Join(err, locked.Close())
	}
	return s, nil
}

// close removes the directory.
func (s *scratch) close() error {
	_ = s.dir.Close() // nothing in it is needed
	return errors.Join(os.RemoveAll(s.locked.Name()), s.locked.Close())
}

// newLog returns an empty log. It seals its segments about where those of the topic would end,
// because retention removes whole segments.
func (s *scratch) newLog(topic *config.Topic, brokers *config.Broker) (*commitlog.Log, error) {
	cfg := commitlog.DefaultConfig()
	cfg.SegmentBytes = min(topic.SegmentBytes, segmentBytes)
	cfg.SegmentAge = max(config.Milliseconds(topic.SegmentMs), leastSegmentAge)
	cfg.ProducerIDExpiration = config.Milliseconds(brokers.ProducerIDExpirationMs)
	cfg.FileDeleteDelay = 0
	return s.dir.OpenLog(fmt.Sprint("copy-", s.logs.Add(1)), uuid.New(), cfg, func(int64) {})
}

// remove removes a log of newLog.
func (s *scratch) remove(log *commitlog.Log) error { return s.dir.Remove(log) }
