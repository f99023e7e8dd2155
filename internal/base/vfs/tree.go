package vfs

import (
	"io/fs"
	"path/filepath"
)

// TreeBytes adds up the sizes of all that is below the directory at path, each rounded up to a usual
// block. What cannot be read, or goes meanwhile, is left out.
func TreeBytes(path string) (bytes int64) {
	const block = 4096
	// With the separator, a path that is a symbolic link is followed.
	_ = filepath.WalkDir(path+string(filepath.Separator), func(_ string, e fs.DirEntry, _ error) error {
		if e == nil {
			return nil
		}
		if info, err := e.Info(); err == nil {
			bytes += (info.Size() + block - 1) / block * block
		}
		return nil
	})
	return bytes
}
