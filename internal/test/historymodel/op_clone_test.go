package historymodel

import (
	"io/fs"
	"maps"
	"path/filepath"
)

// drill tries a restore beside the cluster, from a new backup.
var _ = register(operation{name: "drill", weight: 1, draw: noArguments,
	run: func(w *world, _ []string) {
		w.backUp()
		w.admin(nil, "restore", "--drill").expect(true, "a drill with a sound bucket")
	}})

// clone makes another cluster of a new backup. That has what the bucket has, takes records of its own,
// and changes nothing in the first one's bucket.
var _ = register(operation{name: "clone", weight: 1, draw: noArguments,
	run: func(w *world, _ []string) {
		w.backUp()
		before := w.listBucket()

		clone, closeClone := w.newClone()
		defer closeClone()
		clone.start()
		clone.check()

		for _, t := range clone.model.in(live) {
			clone.writeKeys(&clone.idempotent, t, filler)
		}
		clone.drainQueues()
		clone.upload()
		clone.sweep()
		clone.check()
		if after := w.listBucket(); !maps.Equal(before, after) {
			failf("a clone has changed the bucket of its source from %v to %v", before, after)
		}
	}})

// listBucket returns when each object was written.
func (c *cluster) listBucket() map[string]int64 {
	written := map[string]int64{}
	must(filepath.Walk(c.bucket(), func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			written[path] = info.ModTime().UnixNano()
		}
		return err
	}))
	return written
}
