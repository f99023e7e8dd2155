package historymodel

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// merge-quarters TOPIC merges segments that have up to a quarter of the size of a result.
var _ = register(operation{name: "merge-quarters", weight: 1,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		need(t.kind != compacted && w.whole() && !t.hasOpenTransaction())
		w.addSegments(t, 4)
		w.mergeQuarters(t)
	}})

// addSegments gives each partition n segments of a little over 8 KiB.
func (w *world) addSegments(t *topic, n int) {
	for range n {
		for i := range t.partitions {
			w.batches += 2 - w.batches%3 // every third batch is padded
			w.values++
			w.write(&w.idempotent, t, i, []record{{key: filler, value: fmt.Sprintf("<value %d>", w.values)}})
		}
		w.upload()
	}
}

// mergeQuarters limits results to 43 kB, five segments of addSegments. segment.bytes cannot be so small.
func (w *world) mergeQuarters(t *topic) {
	w.configure(t, "retention.bytes", "688000")
	w.mergeAged(t)
	w.configure(t, "retention.bytes", "-1")
}

// mergeAged merges two days later, under new leaders.
func (w *world) mergeAged(t *topic) {
	w.age("2 days", "state = 1")
	w.swapLeaders(t)
	w.work("upload", "merge")
}

func (w *world) swapLeaders(t *topic) {
	first := w.leader(t.name, 0)
	w.lead(func(partition int32) int32 { return (first+partition)%2 + 1 })
	w.settle()
}

// merge-under-clone TOPIC early|late|unstarted makes a clone. Its source then merges segments that the clone has with
// later ones, and deletes the inputs. The clone looks before the deletion or after it, and has a fork of its own. Or it
// is first started after the results were merged again.
var _ = register(operation{name: "merge-under-clone", weight: 1,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("early", "late", "unstarted")} },
	run: func(w *world, args []string) {
		t, when := w.topic(args[0], live), args[1]
		// A clone loses the copies of compacted logs that its source replaces.
		need(w.whole() && !w.unaccepted && len(w.openTransactions()) == 0 &&
			w.model.find(func(t *topic) bool { return t.kind == compacted }) == nil)
		w.addSegments(t, 9) // a whole run, wherever midnight falls
		w.backUp()
		clone, closeClone := w.newClone()
		defer closeClone()
		cloned := clone.topic(args[0], live)
		merges := func() int {
			return testpg.Value[int](w.t, clone.sql, `SELECT count(*) FROM remote_segment WHERE reason LIKE 'merged%'`)
		}
		before := merges()
		if when != "unstarted" {
			clone.start()
			clone.check()
			if clone.mergeAged(cloned); merges() != before {
				failf("a clone has merged segments of its source")
			}
			operations["fork"].run(clone, []string{"of-clone", args[0], "of-clone", "1"})
		}

		w.addSegments(t, 3)
		w.mergeQuarters(t)
		follow := func() {
			clone.swapLeaders(cloned) // new leaders look at once
			clone.work("repair-remote")
		}
		switch when {
		case "early":
			w.ageSegmentObjects()
			follow()
			w.deleteMergedInputs()
		case "late":
			w.deleteMergedInputs()
			follow()
		default:
			w.addSegments(t, 2)
			w.mergeAged(t)
			w.deleteMergedInputs()
			clone.start()
			clone.settle()
			follow()
		}
		if when != "unstarted" && merges() == before {
			failf("a clone has adopted no merged segment")
		}
		clone.check()
		clone.admin(nil, "tier", "verify", t.name, "--max-rate", "0").expect(true, "tier verify in a clone")
		clone.addSegments(cloned, 1)
		clone.check()
	}})

// newClone returns a clone of the newest backup, whose brokers have yet to be started.
func (w *world) newClone() (clone *world, closeClone func()) {
	clone = newWorld(newCluster(w.t, testpg.EmptyURL(w.t), w.log,
		testcluster.Set("varve.bucket.source.url", w.built.BucketURL())))
	clone.model, clone.values, clone.batches = w.model.clone(), w.values, w.batches
	clone.tables = w.tables
	clone.admin(nil, "restore", "--clone").expect(true, "restore --clone")
	return clone, func() {
		defer clone.closeStore()
		must(clone.stop(clone.running()...))
	}
}

func (w *world) ageSegmentObjects() {
	bundles, err := filepath.Glob(filepath.Join(w.bucket(), "*/*/*/*.idx"))
	must(err)
	for _, path := range bundles {
		must(os.Chtimes(path, time.Time{}, time.Now().Add(-6*time.Hour)))
	}
}

func (w *world) deleteMergedInputs() {
	const inputs = `state = 2 AND reason LIKE 'merged%'`
	w.sql.Exec(w.t, `UPDATE remote_segment SET claimed_until = claimed_until - interval '2 days' WHERE `+inputs)
	w.age("2 days", inputs)
	w.work("sweep")
	w.oldestBackup = len(w.backups)
	w.backUp()
}
