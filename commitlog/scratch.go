package commitlog

import (
	"path/filepath"

	"github.com/google/uuid"

	"varve/internal/base/vfs"
)

// Scratch returns an empty file on the volume of the log directory. It has no name any more, so it
// is gone when the caller closes it, and when the process ends.
func (d *Dir) Scratch() (*vfs.File, error) {
	path := filepath.Join(d.path, uuid.NewString()+".tmp") // load removes it after a crash right here
	file, err := d.fs.CreateScratch(path)
	if err != nil {
		return nil, storageError("making a scratch file", err)
	}
	return file, nil
}
