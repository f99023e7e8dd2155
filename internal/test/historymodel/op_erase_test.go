package historymodel

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/test/testtable"
	"varve/tiering/buckettest"
)

// erase TOPIC KEY [restart|elect PASSES]. It may fail only because a fork shares objects, and erases the topic itself
// even then. Exit status 0 says that no file has the values, but those of other topics.
var _ = register(operation{name: "erase", weight: 2,
	draw: func(d drawer) []string {
		args := []string{d.topic(live, deleted), d.key(), d.oneOf("restart", "elect"), d.oneOf("0", "1", "2")}
		return args[:2+2*d.IntN(2)]
	},
	run: func(w *world, args []string) {
		t, key := w.topic(args[0], live, deleted), args[1]
		need(w.whole() && (t.state == live || t.deletion > 0) && len(t.values(key)) > 0)
		command := []string{"topic", "erase", t.name, "--key", key}
		if t.state == deleted {
			command = append(command, "--deleted", uuid.UUID(t.id).String())
		}
		if len(args) > 2 {
			begun := w.admin(nil, append(command, "--timeout", "1ns")...)
			id := regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(begun.stderr)
			if id == nil {
				failf("no erasure has begun: %v", begun)
			}
			w.interruptErasure(t, args[2], number(args[3]))
			command = []string{"topic", "erase", t.name, "--receipt", id[1]}
		}
		r := w.admin(func() {
			w.background()
			w.work("upload", "tail")
			w.workOnTables()
			w.sweep()
		}, command...)

		erased := t.values(key)
		for _, p := range t.partitions {
			p.erase(key)
		}
		for _, other := range w.model.topics {
			if other != t {
				erased = slices.DeleteFunc(erased, func(v string) bool { return slices.Contains(other.values(key), v) })
			}
		}

		if r.status == 0 {
			w.mustBeInNoFile(erased)
			w.mustBeInNoTable(t, key)
		} else if !w.model.shares(t) {
			r.expect(true, "topic erase")
		}
	}})

// interruptErasure restarts the brokers or changes the leaders after some passes. With 0 passes, that is in the middle
// of the first: a link to itself makes the read of the last object fail.
func (w *world) interruptErasure(t *topic, how string, passes int) {
	if objects := w.objects(t, 0); passes == 0 && len(objects) > 0 {
		path, aside := objects[len(objects)-1].path, filepath.Join(w.built.Dir, "aside")
		must(os.Rename(path, aside))
		must(os.Symlink(path, path))
		w.work("erase-poll", "erase")
		must(os.Rename(aside, path))
	}
	for range passes {
		w.work("erase-poll", "erase")
	}

	if how == "restart" {
		for _, n := range w.nodes {
			must(w.stop(n))
			w.start()
			w.awaitInSync()
		}
		return
	}
	im, err := w.store().Snapshot(w.t.Context())
	must(err)
	w.lead(func(partition int32) int32 { return 3 - int32(im.Topics[t.id].Partitions[partition].Leader) })
}

// mustBeInNoTable also finds tombstones, and records that the log and the model have lost.
func (w *world) mustBeInNoTable(t *topic, key string) {
	paths, err := filepath.Glob(filepath.Join(w.bucket(), table.TopicPrefix(t.id), "*/data/*"))
	must(err)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		must(err)
		if bytes.Contains(testtable.Content(w.t, path, data), []byte("kafka_key:"+key+" ")) {
			failf("an erasure has succeeded, and key %s is in %s", key, path)
		}
	}
}

func (w *world) mustBeInNoFile(values []string) {
	must(filepath.WalkDir(w.built.Dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // a directory, or gone meanwhile
		content = testtable.Content(w.t, path, buckettest.Content(content))
		for _, value := range values {
			if bytes.Contains(content, []byte(value)) {
				failf("an erasure has succeeded, and %s is in %s", value, path)
			}
		}
		return nil
	}))
}
