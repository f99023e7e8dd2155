package tier

import (
	"varve/internal/base/reserve"
	"varve/internal/base/vfs"
)

// SpaceRequest returns the request of a job, as "erasure", for so many bytes on the disk of p's log.
func SpaceRequest(job string, p Partition, bytes int64) reserve.Request {
	return reserve.Request{Dir: p.Log().DirPath(), Bytes: bytes, Job: job, Subject: p.Key().String()}
}

// ScratchFor returns a file for so many bytes on the disk of p's log. The file and its reservation are gone when it
// is closed. The error may be a reserve.ErrNoSpace. The caller must not hold Trimming.
func (s *State) ScratchFor(job string, p Partition, bytes int64) (*vfs.File, error) {
	return s.scratch(p, SpaceRequest(job, p, bytes))
}

// OptionalScratch is ScratchFor for a job that can do with less, and so does not count as waiting for space.
func (s *State) OptionalScratch(job string, p Partition, bytes int64) (*vfs.File, error) {
	q := SpaceRequest(job, p, bytes)
	q.Optional = true
	return s.scratch(p, q)
}

func (s *State) scratch(p Partition, q reserve.Request) (*vfs.File, error) {
	space, err := s.Disk.Reserve(q)
	if err != nil {
		return nil, err
	}
	file, err := p.Log().Dir().Scratch()
	if err != nil {
		space.Release()
		return nil, err
	}
	space.Bind(file.OS())
	return file, nil
}
