package historymodel

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config/feature"
	"varve/internal/test/testpg"
)

// upload [BROKER|deleted]: leaders seal their segments and upload them, and the disks drop what they may.
var _ = register(operation{name: "upload", weight: 6, always: true,
	draw: func(d drawer) []string { return []string{d.broker()}[:d.IntN(3)/2] },
	run: func(w *world, args []string) {
		if len(args) > 0 && args[0] == "deleted" {
			w.uploadTopics(deleted)
			return
		}
		if len(args) > 0 {
			need(w.node(args[0]).Up())
			_ = w.workOn(w.node(args[0]), "upload")
			return
		}
		w.upload()
		w.work("follower", "trim")
	}})

// upload returns when the bucket has all records of the topics without an open transaction.
func (w *world) upload() { w.uploadTopics(live) }

func (w *world) uploadTopics(state topicState) {
	w.await("uploads", func() error {
		w.work("upload")
		w.noteUploads()
		for _, t := range w.model.in(state) {
			for i, p := range t.partitions {
				if p.uploaded < p.end && p.minStart < p.end && !t.hasOpenTransaction() {
					return fmt.Errorf("the bucket has %s-%d up to offset %d of %d", t.label, i, p.uploaded, p.end)
				}
			}
		}
		return nil
	})
}

// filler is the key of the records that keep a log growing.
const filler = "filler"

// compact TOPIC makes as many passes as a marker needs to go. Each needs a new segment.
var _ = register(operation{name: "compact", weight: 8,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		need(t.kind == compacted)
		for _, other := range w.model.topics {
			other.thinned = other.thinned || other.kind == compacted
		}
		for range 4 {
			w.writeKeys(&w.idempotent, t, filler)
			w.work("tail", "tail-report", "compaction") // the cleaner stays below what is shipped
			if w.level() >= feature.BucketCompaction {
				w.work("upload", "compact-small")
				w.sweep() // tombstones and markers wait for the replaced objects
			}
		}
		w.awaitMetadata()
	}})

// awaitMetadata returns when all brokers serve what Postgres has now.
func (w *world) awaitMetadata() {
	want := testpg.Value[float64](w.t, w.sql, `SELECT v::float FROM meta_version`)
	w.await("the metadata", func() error {
		for _, n := range w.running() {
			if got := n.Metric(w.t, "varve_metadata_image_version"); got < want {
				return fmt.Errorf("broker %d has version %v of %v", n.id, got, want)
			}
		}
		return nil
	})
}

// merge TOPIC gives it enough small segments, and merges them two days later.
var _ = register(operation{name: "merge", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		need(t.kind != compacted && w.whole() && !t.hasOpenTransaction())
		w.addSegments(t, 4)
		w.mergeAged(t)
	}})

// trim TOPIC BACK deletes all records but those of the last BACK stable offsets.
var _ = register(operation{name: "trim", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("0", "1", "2", "4")} },
	run: func(w *world, args []string) {
		t, back := w.topic(args[0], live), int64(number(args[1]))
		need(t.partitions[0].stable()-back > t.partitions[0].minStart)
		for i, p := range t.partitions {
			if start := p.stable() - back; start > p.minStart {
				w.client("topic", "trim-prefix", t.name, "-p", fmt.Sprint(i), "-o", fmt.Sprint(start), "--no-confirm").
					expect(true, "topic trim-prefix")
				p.removeBelow(start)
			}
		}
		w.work("retention", "trim")
	}})

// retain TOPIC BYTES has retention.bytes remove segments once.
var _ = register(operation{name: "retain", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("0", "200")} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		w.configure(t, "retention.bytes", args[1])
		w.work("retention", "trim")
		w.configure(t, "retention.bytes", "-1")
		for _, p := range t.partitions {
			p.maxStart = p.stable()
		}
	}})

// configure returns when all brokers know the setting, and so all changes before it.
func (w *world) configure(t *topic, name, value string) {
	w.client("topic", "alter-config", t.name, "--set", name+"="+value).expect(true, "topic alter-config")
	w.await("a setting", func() error {
		for _, n := range w.running() {
			resp, err := ask[*kmsg.DescribeConfigsResponse](w.cluster, n.id, 4, &kmsg.DescribeConfigsRequest{
				Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
					ResourceName: t.name, ConfigNames: []string{name}}}})
			must(err)
			if configs := resp.Resources[0].Configs; len(configs) == 0 || *configs[0].Value != value {
				return errors.New("a broker does not know it")
			}
		}
		return nil
	})
}

// sweep deletes the objects that others have replaced.
var _ = register(operation{name: "sweep", weight: 2, draw: noArguments,
	run: func(w *world, _ []string) { w.sweep() }})
