package historymodel

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"varve/internal/test/testtail"
)

// ship [BROKER]: leaders write tail objects. With one broker, the streams end at different moments.
var _ = register(operation{name: "ship", weight: 10, always: true,
	draw: func(d drawer) []string { return []string{d.broker()}[:d.IntN(2)] },
	run: func(w *world, args []string) {
		if len(args) > 0 {
			need(w.node(args[0]).Up())
			_ = w.workOn(w.node(args[0]), "tail")
			return
		}
		w.ship()
	}})

// ship returns when the bucket has all records. A tail has none that compaction has touched.
func (w *world) ship() {
	w.await("tail objects", func() error {
		w.work("tail")
		w.noteUploads()
		for _, t := range w.model.in(live) {
			for i, p := range t.partitions {
				if p.shipped < p.end && p.minStart < p.end && !t.thinned {
					return fmt.Errorf("the bucket has %s-%d up to offset %d of %d", t.label, i, p.shipped, p.end)
				}
			}
		}
		return nil
	})
}

// sweep-tails deletes the tail objects that nothing needs, and must keep all others.
var _ = register(operation{name: "sweep-tails", weight: 3, draw: noArguments,
	run: func(w *world, _ []string) {
		need(!w.unaccepted)
		w.sweepTails()
	}})

// sweepTails has the backup between its passes that a deletion waits for.
func (w *world) sweepTails() {
	before := map[*partition]int64{}
	w.model.each(func(p *partition) { before[p] = p.shipped })
	w.work("tail-sweep")
	w.backUp()
	w.work("tail-sweep")
	w.noteUploads()
	for _, t := range w.model.in(live) {
		for i, p := range t.partitions {
			if p.shipped < before[p] {
				failf("a sweep has cut the tail of %s-%d from offset %d to %d", t.label, i, before[p], p.shipped)
			}
		}
	}
}

// checkTailsGo uploads all records. Then no tail object with any may stay, unless it waits for
// varve.undelete.ms: it is from before a restore, or may have removed records.
func (w *world) checkTailsGo() {
	if w.restore > 0 || w.model.find(func(t *topic) bool {
		return t.state != live || t.partitions[0].maxStart+t.partitions[1].maxStart > 0
	}) != nil {
		return
	}
	w.upload()
	w.await("the end of the tail objects", func() error {
		w.sweepTails()
		if left := w.tails(); len(left) > 0 {
			return fmt.Errorf("the bucket has %v", left)
		}
		return nil
	})
}

func (c *cluster) tails() testtail.Slices {
	all, err := testtail.Read(c.bucket())
	must(err)
	return all
}

// crash stops all brokers without the tail objects and final offsets that they write when they stop.
func (c *cluster) crash() {
	list := func() []string {
		paths, err := filepath.Glob(c.bucket() + "/tail/*/*/*")
		must(err)
		return paths
	}
	before := list()
	must(c.stop(c.running()...))
	c.sql.Exec(c.t, `UPDATE partition SET final_offset = NULL, bucket_in_sync = false`)
	for _, path := range list() {
		if !slices.Contains(before, path) {
			must(os.Remove(path))
		}
	}
}

// path TOPIC direct|bucket changes how it replicates. Through the bucket, tails are shipped unasked. So only recorded
// sequences have it: a drawn one could not be repeated.
var _ = register(operation{name: "path", run: func(w *world, args []string) {
	w.configure(w.topic(args[0], live), "varve.replication.path", args[1])
}})
