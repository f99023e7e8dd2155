// Package disks opens and closes the log directories of a broker, finds out which are full, and frees the space of
// deleted topics.
package disks

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/diskspace"
	"varve/internal/base/jobs"
	"varve/internal/base/logging"
	"varve/internal/base/reserve"
	"varve/internal/base/vfs"
	"varve/internal/config"
	"varve/metadata"
)

// Config of a Set.
type Config struct {
	Settings  *config.Broker // with the broker's id
	Cluster   uuid.UUID
	FirstID   metadata.DirID // for the first directory, if that is new; zero: a random one
	TailBytes int64          // memory for the newest bytes of the logs, in all directories together
	// Failed is called when a directory fails. It may block.
	Failed     func(id metadata.DirID, reason error)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// A Set has the log directories of a broker. Between Open and Close it is safe for concurrent use.
type Set struct {
	cfg      Config
	dirs     []*commitlog.Dir
	fullness []*fullDetector // of dirs
	ledger   *reserve.Ledger
}

// New returns a Set that has touched no disk yet. It must be closed, also if Open fails.
func New(cfg Config) *Set { return &Set{cfg: cfg, ledger: newLedger(cfg.Settings)} }

// Dirs returns the directories that Open could open, in the order of log.dirs. The caller must not change the slice.
func (s *Set) Dirs() []*commitlog.Dir { return s.dirs }

// Open opens the log directories. As long as another one works, it leaves out one whose disk
// has failed, and the partitions there are offline. A directory that is in use, or belongs to
// another broker or cluster, is a mistake in the configuration, and ends the start.
func (s *Set) Open() error {
	var broken []error
	written := jobs.NewSignal()
	for _, path := range s.cfg.Settings.LogDirs {
		d, err := s.openDir(path, diskspace.New(path, s.cfg.Settings.LogDirMaxBytes, written))
		switch {
		case err == nil:
			s.dirs = append(s.dirs, d)
		case errors.Is(err, kerr.KafkaStorageError):
			broken = append(broken, fmt.Errorf("log.dirs: %s: %w", path, err))
		default:
			return fmt.Errorf("log.dirs: %w", err)
		}
	}
	if len(s.dirs) == 0 {
		return errors.Join(broken...)
	}

	for _, err := range broken {
		s.cfg.Logger.Error("log directory failed", "error", err,
			"hint", "replace or mount the disk, then restart the broker; replicas in it are copied again, "+
				"or are offline if they were the last")
	}
	return nil
}

func (s *Set) openDir(path string, space *diskspace.Budget) (*commitlog.Dir, error) {
	durability := commitlog.Fsync
	if s.cfg.Settings.Durability == "async" {
		durability = commitlog.Async
	}

	var newID metadata.DirID
	if path == s.cfg.Settings.LogDirs[0] {
		newID = s.cfg.FirstID
	}

	fs := vfs.Hooked(space.Admit)
	opened := make(chan *commitlog.Dir, 1) // Failed needs d, and may be called before OpenDir has returned it
	d, err := commitlog.OpenDir(path, commitlog.DirOptions{ClusterID: s.cfg.Cluster.String(),
		NodeID: s.cfg.Settings.NodeID, Durability: durability,
		Logger:     logging.ForRoom(s.cfg.Logger, logging.Commitlog),
		Registerer: s.cfg.Registerer, NewID: newID,
		TailBytes: min(s.cfg.TailBytes/int64(len(s.cfg.Settings.LogDirs)), commitlog.DefaultTailBytes),
		FS:        fs,
		Failed:    func(err error) { s.cfg.Failed((<-opened).ID(), err) }})
	if err != nil {
		return nil, err
	}
	opened <- d
	s.fullness = append(s.fullness, &fullDetector{path: path, fs: fs, space: diskspace.Space})
	space.Register()
	return d, nil
}

// Close closes the log directories. clean is true if at least one of them worked until now, and
// all that did were closed without an error. Then they hold all that this broker acknowledged.
// usurped says that another process has registered as this broker.
func (s *Set) Close(usurped bool) (errs []error, clean bool) {
	complete := true
	works := false
	for _, d := range s.dirs {
		// Another process is this broker by now, and may have a copy of the directory. This copy
		// must not pass for the newer one.
		if usurped {
			d.Superseded()
		}

		// The cluster has been told of a directory that failed, unless it was the last one.
		failed := d.Failure() != nil
		diskspace.Unregister(d.Path())
		err := d.Close()
		complete = complete && (err == nil || failed)
		works = works || !failed
		errs = append(errs, err)
	}
	return errs, complete && works
}

// HasLogs reports whether any of the log directories has a partition's directory.
func HasLogs(dirs []string) bool {
	for _, dir := range dirs {
		entries, _ := vfs.OS().ReadDir(dir) // one that is missing has none
		for _, e := range entries {
			if vfs.OS().Exists(filepath.Join(dir, e.Name(), "partition.metadata")) {
				return true
			}
		}
	}
	return false
}

// PurgeIfUnused removes the last records from the directories, unless one of them has a log or may have. empty is true
// if no record is left in any of log.dirs. REQUIRES: the replicas are closed.
func (s *Set) PurgeIfUnused() (empty bool, err error) {
	mayHaveLogs := func(d *commitlog.Dir) bool { return d.Failure() != nil || d.Stuck() || d.Len() > 0 }
	if len(s.dirs) < len(s.cfg.Settings.LogDirs) || slices.ContainsFunc(s.dirs, mayHaveLogs) {
		return false, nil
	}

	for _, d := range s.dirs {
		if empty, err := d.Purge(); !empty {
			return false, err
		}
	}
	return true, nil
}
