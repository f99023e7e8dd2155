package historymodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"varve/internal/test/testpg"
)

// backup has the controller write one. Each sequence has one from before its first step.
var _ = register(operation{name: "backup", weight: 3, always: true, draw: noArguments,
	run: func(w *world, _ []string) { w.backUp() }})

func (w *world) backUp() {
	w.await("a backup", func() (err error) {
		for _, n := range w.running() {
			if err = w.workOn(n, "backup"); err == nil {
				break
			}
		}
		return err
	})
	w.backups = append(w.backups, time.Now())
	w.model.backUp(w.openTransactions())
}

// restore BACK kept|lost loses Postgres, and goes on from the newest backup but BACK, with the
// brokers' disks or without.
var _ = register(operation{name: "restore", weight: 3,
	draw: func(d drawer) []string {
		return []string{fmt.Sprint(d.IntN(2) * d.IntN(len(d.w.backups))), d.oneOf("kept", "lost")}
	},
	run: func(w *world, args []string) {
		i, disksLost := len(w.backups)-1-number(args[0]), args[1] == "lost"
		need(i >= w.oldestBackup)
		w.crash()
		w.useDatabase(testpg.EmptyURL(w.t))

		command := []string{"restore", "--wait", "0", "--format", "json"}
		if i < len(w.backups)-1 || w.restore == len(w.backups) {
			command = append(command, "--until", w.backups[i].UTC().Format(time.RFC3339Nano))
		}
		if disksLost {
			command = append(command, "--disks-lost")
			w.loseDisks(false)
		}
		r := w.admin(nil, command...)
		w.restore, w.unaccepted = len(w.backups), true
		if w.lacksOnlyShared(r, w.model.backups[i]) {
			w.accept() // consumers wait until then
		} else {
			r.expect(true, "restore")
		}

		w.start()
		w.awaitInSync()
		if err := w.model.restore(w.model.backups[i], disksLost, w.awaitAgreement()); err != nil {
			fail("after the restore", err)
		}
		w.completeTopics()
		w.resumeProducers()
	}})

// accept lets a restored cluster delete what is from before the restore.
var _ = register(operation{name: "accept", weight: 4, draw: noArguments,
	run: func(w *world, _ []string) {
		need(w.restore > 0)
		w.accept()
		w.sweep()
	}})

func (w *world) accept() {
	w.admin(nil, "restore", "accept").expect(true, "restore accept")
	w.unaccepted = false
}

// lacksOnlyShared reports whether a restore names missing records, and all are those that a fork which is
// newer than b had from its original (docs/undo.md).
func (w *world) lacksOnlyShared(r result, b backup) bool {
	const exitMissing = 3
	if r.status != exitMissing {
		return false
	}
	var report struct{ Missing []offsetRange }
	must(json.Unmarshal([]byte(r.stdout), &report))
	return !slices.ContainsFunc(report.Missing, func(hole offsetRange) bool {
		return w.model.find(func(t *topic) bool {
			_, known := b.topics[t]
			return !known && hole.End <= t.partitions[hole.Partition].inherited
		}) == nil
	})
}

// awaitAgreement returns the topics that the brokers serve, once they have brought back what they
// remember. Requests that change the metadata wait for that.
func (w *world) awaitAgreement() (names map[[16]byte]string) {
	w.await("brokers that agree", func() error {
		if names = w.served(w.nodes[0]); !maps.Equal(names, w.served(w.nodes[1])) {
			return errors.New("they serve different topics")
		}
		return nil
	})
	return names
}

// completeTopics does what an operator does for topics of which a restore has found only segments:
// they may lack settings, partitions and replicas.
func (w *world) completeTopics() {
	if w.restore == 0 {
		return
	}
	incomplete := false
	for _, served := range w.metadata(w.running()[0]).Topics {
		t := w.model.named(*served.Topic)
		if t == nil {
			continue // the check names it
		}
		w.client(withSettings(t.kind, "--set", "topic", "alter-config", t.name)...).expect(true, "topic alter-config")
		if missing := partitionsPerTopic - len(served.Partitions); missing > 0 {
			w.client("topic", "add-partitions", t.name, "-n", fmt.Sprint(missing)).expect(true, "topic add-partitions")
			w.configure(t, "retention.bytes", "-1")
		}
		incomplete = incomplete || len(served.Partitions[0].Replicas) < len(w.nodes)
	}
	if incomplete && w.whole() {
		w.lead(func(partition int32) int32 { return partition + 1 })
	}
}
