package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"varve/internal/base/vfs"
)

const (
	// spoolMemory is how many bytes of parts wait in memory. That spares the disk all but large backups.
	spoolMemory = 4 << 20
	partTimeout = 10 * time.Minute
	// progressInterval is how often a long upload is logged.
	progressInterval = 30 * time.Second
)

// A scratchSource is a Source with a local disk.
type scratchSource interface {
	// Scratch returns a file that is gone when it is closed, and how many bytes it may take. Without room
	// the file may be nil.
	Scratch() (file *vfs.File, room int64, err error)
}

var errNoRoom = errors.New("no log directory has the space")

// A spool holds the new parts of a checkpoint until the database's snapshot has ended: Postgres cannot vacuum
// meanwhile, so the snapshot must not wait for the bucket.
type spool struct {
	cfg      *Config
	parts    []spooledPart
	inMemory int

	file       *vfs.File // nil until memory is full
	size, room int64
	diskErr    error // why parts are uploaded at once

	uploaded []string  // keys
	began    time.Time // of the first upload
}

type spooledPart struct {
	key    string
	data   []byte // nil: in the file
	offset int64
	length int
	crc    uint32
}

// add takes over a part. Without disk space it uploads the part at once: a long snapshot is better than no backup.
func (s *spool) add(ctx context.Context, key string, data []byte) error {
	if s.inMemory+cap(data) <= spoolMemory {
		s.inMemory += cap(data)
		s.parts = append(s.parts, spooledPart{key: key, data: data})
		return nil
	}
	if s.diskErr == nil {
		if s.diskErr = s.write(key, data); s.diskErr == nil {
			return nil
		}
		s.cfg.Logger.Warn("the backup holds its snapshot of Postgres while it uploads", "error", s.diskErr,
			"hint", "free disk space: vacuum waits for the bucket meanwhile")
	}
	return s.put(ctx, key, data)
}

func (s *spool) write(key string, data []byte) (err error) {
	if disk, ok := s.cfg.Source.(scratchSource); ok && s.file == nil {
		if s.file, s.room, err = disk.Scratch(); err != nil {
			return err
		}
	}
	if s.size+int64(len(data)) > s.room {
		return errNoRoom
	}
	if _, err := s.file.WriteAt(data, s.size); err != nil {
		return err
	}
	s.parts = append(s.parts, spooledPart{key: key, offset: s.size, length: len(data), crc: crc32.ChecksumIEEE(data)})
	s.size += int64(len(data))
	return nil
}

func (s *spool) read(p spooledPart) ([]byte, error) {
	if p.data != nil {
		return p.data, nil
	}
	data := make([]byte, p.length)
	_, err := s.file.ReadAt(data, p.offset)
	if err == nil && crc32.ChecksumIEEE(data) != p.crc {
		err = fmt.Errorf("the local disk has damaged %s before its upload", p.key)
	}
	return data, err
}

func (s *spool) put(ctx context.Context, key string, data []byte) error {
	if s.uploaded = append(s.uploaded, key); s.began.IsZero() {
		s.began = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	return put(ctx, s.cfg.Bucket, key, data)
}

// upload returns nil when the bucket has all parts.
func (s *spool) upload(ctx context.Context) error {
	logged := time.Now()
	for i, p := range s.parts {
		data, err := s.read(p)
		if err == nil {
			err = s.put(ctx, p.key, data)
		}
		if err != nil {
			return err
		}
		if time.Since(logged) >= progressInterval {
			logged = time.Now()
			s.cfg.Logger.Info("uploading a backup of the metadata", "step", fmt.Sprintf("%d of %d", i+1, len(s.parts)))
		}
	}
	if len(s.uploaded) == 0 || time.Since(s.began) < partTimeout {
		return nil
	}
	return s.recheck(ctx)
}

// recheck is for an upload so long that another broker or cluster may have come on duty, and swept its parts.
func (s *spool) recheck(ctx context.Context) error {
	for _, key := range s.uploaded {
		if _, err := s.cfg.Bucket.Stat(ctx, key); err != nil {
			return err
		}
	}
	if s.cfg.OnDuty != nil && !s.cfg.OnDuty(ctx) {
		return errors.New("another broker writes the backups now")
	}
	return s.cfg.ProveOwnership(ctx)
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // it has no name
	}
}
