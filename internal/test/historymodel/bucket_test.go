package historymodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"varve/internal/config/feature"
)

// checkBucketAlone wants `varve topic consume --bucket` to print what consumers get of some topics, at both isolation
// levels. The newest backup stays as old as the sequence has left it, unless only a backup tells what a topic is.
func (w *world) checkBucketAlone(isWanted func(*topic) bool) {
	topics := slices.DeleteFunc(w.model.in(live), func(t *topic) bool { return !isWanted(t) })
	if len(topics) == 0 {
		return
	}
	w.ship()
	if slices.ContainsFunc(topics, func(t *topic) bool { return t.thinned }) {
		w.upload()
	}
	if slices.ContainsFunc(topics, w.inheritsSinceBackup) {
		w.backUp()
	}

	command := []string{"topic", "consume", "--bucket", "file://" + w.bucket(), "--format", `%t-%p|%o|%k|%v\n`}
	for _, t := range topics {
		command = append(command, t.name)
	}
	results := map[bool]*result{false: {}, true: {}}
	var commands sync.WaitGroup
	for onlyCommitted, r := range results {
		commands.Go(func() {
			args := append(slices.Clone(command), fmt.Sprint("--read-committed=", onlyCommitted))
			if _, failed := attempt(func() { *r = w.varve(nil, args...) }); failed != nil {
				*r = result{status: -1, stderr: failed.text}
			}
		})
	}
	commands.Wait()

	for onlyCommitted, r := range results {
		r.expect(true, "consume --bucket")
		printed := parseRecords(r.stdout)
		for _, t := range topics {
			for i := range t.partitions {
				w.compareWithConsumer(t, i, onlyCommitted, printed[fmt.Sprintf("%s-%d", t.name, i)])
			}
		}
	}
}

// inheritsSinceBackup reports whether t has records that were written under another name, and the newest backup does
// not know it.
func (w *world) inheritsSinceBackup(t *topic) bool {
	_, known := w.model.backups[len(w.model.backups)-1].topics[t]
	im, err := w.store().Snapshot(w.t.Context())
	must(err)
	return !known && (im.Topics[t.id].FirstEpochs != nil ||
		slices.ContainsFunc(t.partitions[:], func(p *partition) bool { return p.inherited > 0 }))
}

// parseRecords returns the records of each partition.
func parseRecords(text string) map[string][]record {
	all := map[string][]record{}
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), "|", 4)
		all[fields[0]] = append(all[fields[0]], record{int64(number(fields[1])), fields[2], fields[3]})
	}
	return all
}

func (w *world) compareWithConsumer(t *topic, i int, onlyCommitted bool, got []record) {
	var want reading
	w.await("a consumer", func() (err error) {
		want, err = w.readAt(w.leader(t.name, i), t.name, i, onlyCommitted)
		return err
	})

	// Where replicas compact their own logs, the bucket's copy may have got further, or less far.
	isSame := slices.Equal(got, want.records)
	if t.thinned && w.level() < feature.BucketCompaction {
		isSame = !onlyCommitted || maps.Equal(lastValues(got), lastValues(want.records))
	}
	if !isSame {
		failf("the bucket alone has other records of %s-%d than a consumer gets (only committed: %t):\n%v\n%v",
			t.label, i, onlyCommitted, got, want.records)
	}
}

// lastValues returns the last record of each key that is not deleted.
func lastValues(records []record) map[string]record {
	last := map[string]record{}
	for _, r := range records {
		last[r.key] = r
	}
	maps.DeleteFunc(last, func(_ string, r record) bool { return r.value == "" })
	return last
}
