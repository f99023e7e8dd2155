package historymodel

import (
	"slices"

	"varve/internal/admin"
	"varve/internal/config"
)

const keyFilters = "varve.tier.key.filters="

// filters TOPIC true|false gives it segments with and without key filters.
var _ = register(operation{name: "filters", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("true", "false")} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		w.client("topic", "alter-config", t.name, "--set", keyFilters+args[1]).expect(true, "topic alter-config")
		w.configure(t, "retention.bytes", "1000000000")
		w.configure(t, "retention.bytes", "-1")
	}})

// find TOPIC [skips] looks up each key. With skips, the filters have to save a read.
var _ = register(operation{name: "find", weight: 3,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		if skipped := w.checkLookups(w.topic(args[0], live)); skipped == 0 && len(args) > 1 {
			failf("no look-up has skipped a segment")
		}
	}})

// checkLookups fails if a look-up by key would skip a record that consumers and the model have.
func (w *world) checkLookups(t *topic) (skipped int) {
	cfg, err := config.NewBroker(map[string]string{"node.id": "1", "varve.bucket.url": "file://" + w.bucket()})
	must(err)
	service := &admin.Service{Config: cfg, Store: w.store()}
	candidates := map[string][]admin.CandidateRange{}
	for i := range t.partitions {
		for _, r := range w.checkPartition(t, i) {
			req := admin.CandidatesRequest{Topic: t.name, Keys: [][]byte{[]byte(r.key)}}
			for more := candidates[r.key] == nil; more; more = len(req.Partitions) > 0 {
				page, err := service.Candidates(w.t.Context(), admin.Superuser{}, req, nil)
				must(err)
				candidates[r.key], req.Partitions = append(candidates[r.key], page.Ranges...), page.Remaining
				skipped += page.SkippedSegments
			}
			if !slices.ContainsFunc(candidates[r.key], func(c admin.CandidateRange) bool {
				return int(c.Partition) == i && c.First <= r.offset && r.offset < c.End
			}) {
				failf("a look-up of key %s skips offset %d of %s-%d", r.key, r.offset, t.label, i)
			}
		}
	}
	return skipped
}
