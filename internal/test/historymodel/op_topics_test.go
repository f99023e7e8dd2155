package historymodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The kinds of topics.
const (
	tiered    = "tiered"    // the disks keep what is uploaded
	remote    = "remote"    // they do not
	compacted = "compacted" // each batch has a segment, and tombstones and markers go as soon as they may
)

var topicKinds = map[string][]string{
	tiered: {"remote.storage.enable=true", "local.retention.ms=-2"},
	remote: {"remote.storage.enable=true", "local.retention.ms=1", keyFilters + "true"},
	compacted: {"cleanup.policy=compact,delete", "segment.ms=1", "delete.retention.ms=0",
		"min.cleanable.dirty.ratio=0", keyFilters + "true"},
}

// withSettings appends the settings of a kind to args, each behind flag.
func withSettings(kind, flag string, args ...string) []string {
	for _, setting := range topicKinds[kind] {
		args = append(args, flag, setting)
	}
	return args
}

// create TOPIC NAME KIND. The name may be that of a deleted topic.
var _ = register(operation{name: "create", weight: 3, always: true,
	draw: func(d drawer) []string {
		return []string{d.newLabel(), d.name(), d.oneOf(tiered, remote, compacted, compacted)}
	},
	run: func(w *world, args []string) {
		label, name, kind := args[0], args[1], args[2]
		need(w.whole() && w.model.named(name) == nil && len(w.model.in(live)) < 2)
		w.client(withSettings(kind, "-c", "topic", "create", name, "-p", fmt.Sprint(partitionsPerTopic))...).
			expect(true, "topic create")
		w.model.add(label, name, kind).id = w.awaitTopic(name)
	}})

// awaitTopic returns the id of the topic that has got a name.
func (c *cluster) awaitTopic(name string) (id [16]byte) {
	c.await("a new topic", func() error {
		for served, is := range c.served(c.running()[0]) {
			if id = served; is == name {
				return nil
			}
		}
		return errors.New("it is not served")
	})
	return id
}

// delete TOPIC
var _ = register(operation{name: "delete", weight: 3,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		t := w.topic(args[0], live)
		w.client("topic", "delete", t.name).expect(true, "topic delete")
		w.model.deletions++
		t.state, t.deletion, t.names, t.mayBeGone = deleted, w.model.deletions, []string{t.name}, false
	}})

// undelete TOPIC [NAME] restores the topic that had TOPIC's name last.
var _ = register(operation{name: "undelete", weight: 8, always: true,
	draw: func(d drawer) []string { return []string{d.topic(deleted), d.name()}[:1+d.IntN(2)] },
	run: func(w *world, args []string) {
		t := w.topic(args[0], deleted)
		as := t.name
		if len(args) > 1 {
			as = args[1]
		}
		w.undelete(t.name, as)
	}})

func (w *world) undelete(name, as string) {
	namesakes := slices.DeleteFunc(w.model.in(deleted), func(t *topic) bool { return !slices.Contains(t.names, name) })
	args := []string{"topic", "restore", name}
	if as != name {
		args = append(args, "--as", as)
	}
	r := w.admin(w.background, args...)

	if w.model.named(as) != nil {
		r.expect(false, "topic restore under a name that is taken")
		return
	}
	if r.status != 0 && !slices.ContainsFunc(namesakes, func(t *topic) bool {
		return !t.mayBeGone && len(slices.Compact(slices.Clone(t.names))) == 1
	}) {
		return // a restore has left it open whether a topic has this name
	}
	r.expect(true, "topic restore")

	id := w.awaitTopic(as)
	t := w.model.find(func(t *topic) bool { return t.id == id })
	if t == nil || t.state == live {
		failf("topic restore %s has brought back a topic that was not deleted", name)
	}
	if slices.ContainsFunc(namesakes, func(other *topic) bool { return other.deletion > t.deletion }) {
		failf("topic restore %s has brought back %s, which was not the last of that name", name, t.label)
	}
	if as != name {
		t.version++
	}
	t.state, t.name = live, as
	t.returns++
	w.noteUploads()
	t.uploadedHidden = t.uploadedOffsets()
	w.completeTopics()
}

// undeleteAll restores all that can be restored. That must be all that was deleted.
func (w *world) undeleteAll() {
	if len(w.model.in(live)) == len(w.model.topics) {
		return
	}
	r := w.admin(nil, "topic", "deleted", "--format", "json")
	r.expect(true, "topic deleted")
	var listed []struct{ Topic, Deleted string }
	must(json.Unmarshal([]byte(r.stdout), &listed))
	for i, t := range listed {
		if t.Deleted != "" {
			w.undelete(t.Topic, fmt.Sprint("last-", i))
		}
	}
	if t := w.model.find(func(t *topic) bool { return t.state == deleted && !t.mayBeGone }); t != nil {
		failf("%s is deleted, and cannot be restored", t.label)
	}
}

// fork TOPIC ORIGINAL NAME [BACK] ends each partition BACK offsets before the original's end.
var _ = register(operation{name: "fork", weight: 3,
	draw: func(d drawer) []string {
		return []string{d.newLabel(), d.topic(live), d.name(), d.oneOf("1", "2", "3")}[:3+d.IntN(2)]
	},
	run: func(w *world, args []string) {
		label, original, name := args[0], w.topic(args[1], live), args[2]
		command := []string{"topic", "fork", original.name, name}

		// An open transaction holds the uploads up. Compaction may have removed what a cut would show.
		need(w.whole() && w.model.named(name) == nil && !original.hasOpenTransaction())
		var cuts [partitionsPerTopic]int64
		for i, p := range original.partitions {
			cuts[i] = p.end
			if len(args) > 3 {
				cuts[i] -= int64(number(args[3]))
				need(cuts[i] > p.minStart && !original.thinned)
				command = append(command, "--offset", fmt.Sprintf("%d:%d", i, cuts[i]))
			}
		}
		need(cuts[0] > original.partitions[0].minStart)

		r := w.admin(func() { w.work("upload") }, command...)
		r.expect(true, "topic fork")
		t := w.model.add(label, name, original.kind)
		t.id = w.awaitTopic(name)
		t.fork(original, cuts)

		// The fork may share a marker that no client has seen yet. No key has the fork's id then.
		for line := range strings.Lines(r.stdout) {
			var i, first, last int64
			if _, err := fmt.Sscanf(line, "%d %d to %d", &i, &first, &last); err == nil {
				t.partitions[i].uploaded = max(t.partitions[i].uploaded, last+1)
			}
		}
	}})
