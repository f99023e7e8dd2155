package replica

import (
	"errors"
	"math"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/cluster/unwritable"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var (
	errLogLost   = errors.New("the log is lost")                       // Postgres knows it to be here, and it is not
	errDirFailed = errors.New("the log is in a directory that failed") // only a restart brings it back
)

// has reports whether dir is one of this broker's.
func (m *Manager) has(dir metadata.DirID) bool { return m.dir(dir) != nil }

// dir returns this broker's directory of that id, nil: it has none.
func (m *Manager) dir(id metadata.DirID) *commitlog.Dir {
	i := slices.IndexFunc(m.cfg.Dirs, func(d *commitlog.Dir) bool { return d.ID() == id })
	if i < 0 {
		return nil
	}
	return m.cfg.Dirs[i]
}

// assigned returns the directory in which Postgres knows the log to be, Nil: in none yet. counts is
// true if the log must not be replaced by an empty one, because the replica is in sync or eligible
// and not being rebuilt.
func (m *Manager) assigned(s *metadata.Partition) (dir metadata.DirID, counts bool) {
	dir = s.Dirs[slices.Index(s.Replicas, m.cfg.Self)]
	return dir, dir != uuid.Nil && s.Recovery != metadata.Recovering &&
		(slices.Contains(s.ISR, m.cfg.Self) || slices.Contains(s.ELR, m.cfg.Self))
}

// home returns the directory that has the log of a partition to open, nil: none has. The assigned
// directory comes first. If the log is not there, one in another directory will do in two cases:
//
//   - The assigned log does not count. Then any log is as good a beginning.
//   - The assigned directory works. Then somebody has moved the log while the broker was down (see
//     remembered).
func (m *Manager) home(name string, s *metadata.Partition) (home *commitlog.Dir) {
	assigned, counts := m.assigned(s)
	from := m.dir(assigned)
	moved := from != nil && from.Failure() == nil

	for _, d := range m.cfg.Dirs {
		if d.Has(name) && (d.ID() == assigned || home == nil && (!counts || moved && d.HasOf(name, s.TopicID))) {
			home = d
		}
	}
	return home
}

// remembered returns the high watermark that is on disk for a log that is opened in dir. If the log
// was moved there, the directory that it came from has it, too, and the higher one counts: a log in
// dir that ends below it is an older copy, and not the log that was moved.
func (m *Manager) remembered(name string, s *metadata.Partition, dir *commitlog.Dir) int64 {
	saved := dir.HighWatermark(name)
	if assigned, counts := m.assigned(s); counts && assigned != dir.ID() {
		if from := m.dir(assigned); from != nil {
			saved = max(saved, from.HighWatermark(name))
		}
	}
	return saved
}

// emptiest returns the directory with the fewest logs among those that work and are not in refused,
// nil if there is none. Cordoned ones come after the others, and those that are stuck or full last.
func (m *Manager) emptiest(refused map[*commitlog.Dir]bool) (best *commitlog.Dir) {
	fewest := 0
	for _, d := range m.cfg.Dirs {
		n := d.Len() + int(m.opening[d].logs.Load())
		if m.cfg.Broker().IsCordoned(d.Path()) {
			n += math.MaxInt / 2
		}
		if im := m.image.Load(); d.Stuck() || unwritable.In(im).HasDir(im.Brokers[m.cfg.Self], d.ID()) {
			n = math.MaxInt
		}
		if d.Failure() == nil && !refused[d] && (best == nil || n < fewest) {
			best = d
			fewest = n
		}
	}
	return best
}

// place returns the directory in which to open or make a partition's log: its home if there is one.
// Otherwise the log is new, and goes where somebody has wished to have it, or else to the emptiest
// directory. Directories that have refused it before come last. errLogLost: the log cannot be new,
// because Postgres knows one that counts.
func (m *Manager) place(name string, s *metadata.Partition, refused map[*commitlog.Dir]bool) (*commitlog.Dir, error) {
	if home := m.home(name, s); home != nil {
		return home, nil
	}

	best := m.wishes.of(s.TopicPartition)
	if best == nil || best.Failure() != nil || refused[best] || m.cfg.Broker().IsCordoned(best.Path()) {
		best = m.emptiest(refused)
	}

	// All directories have refused the log once. A full disk may have room by now.
	if best == nil && len(refused) > 0 {
		clear(refused)
		return m.place(name, s, nil)
	}

	if best == nil {
		return nil, kafkaerr.New(kerr.KafkaStorageError, "no log directory works")
	}

	if assigned, counts := m.assigned(s); counts {
		return nil, kafkaerr.New(kerr.KafkaStorageError,
			"%w: %s should be in log directory %s; stop the broker and put the disk or the log back, then elect a "+
				"leader uncleanly if that does not bring it online: it goes on with what is on the disk and in the "+
				"bucket", errLogLost, name, assigned)
	}
	return best, nil
}
