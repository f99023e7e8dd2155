package historymodel

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// damage-object TOPIC PARTITION spoils the newest object, whose records the disks still have.
// varve tier verify has to fail until the leader has replaced it.
var _ = register(operation{name: "damage-object", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("0", "1")} },
	run: func(w *world, args []string) {
		t, i := w.topic(args[0], live), number(args[1])
		var newest object
		var written time.Time
		for _, o := range w.objects(t, i) {
			info, err := os.Stat(o.path)
			must(err)
			if o.end > newest.end || o.end == newest.end && info.ModTime().After(written) {
				newest, written = o, info.ModTime()
			}
		}
		need(newest.path != "" && newest.base >= w.offset(t.name, i, earliestLocal) && !t.hasOpenTransaction())
		spoil(newest.path)

		w.verify().expect(false, "tier verify of a damaged object")
		w.await("the repair of an object", func() error {
			w.work("damage-check", "repair-remote", "upload")
			if r := w.verify(); r.status != 0 {
				return errors.New(r.String())
			}
			return nil
		})
	}})

func (c *cluster) verify() result { return c.admin(nil, "tier", "verify", "--max-rate", "0") }

// damage-segment TOPIC PARTITION BROKER spoils the last sealed segment on a disk, and has it
// repaired.
var _ = register(operation{name: "damage-segment", weight: 2,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("0", "1"), d.broker()} },
	run: func(w *world, args []string) {
		t, i, n := w.topic(args[0], live), number(args[1]), w.node(args[2])
		paths, err := filepath.Glob(filepath.Join(n.logDir, fmt.Sprintf("%s-%d", t.name, i), "*.log"))
		must(err)
		need(w.whole() && len(paths) > 1)
		path := paths[len(paths)-2]
		need(int64(number(strings.TrimSuffix(filepath.Base(path), ".log"))) >= t.partitions[i].minStart)
		spoilt := spoil(path)

		_ = w.workOn(n, "scrub")
		w.await("the repair of a segment", func() error {
			w.work("repair-local", "upload", "follower")
			if t.kind == compacted { // what is compacted in the bucket is never read here, and goes unrepaired
				w.work("trim")
			}
			if now, _ := os.ReadFile(path); bytes.HasPrefix(now, spoilt) { // it may be gone
				return errors.New("it is as it was")
			}
			return nil
		})
	}})

// spoil changes a byte that the checksum of a file's first batch covers. It returns the file up to
// that byte.
func spoil(path string) []byte {
	const at = 30 // in the first timestamp
	content, err := os.ReadFile(path)
	must(err)
	need(len(content) > at)
	content[at] ^= 0xff

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(err)
	_, err = f.WriteAt(content[at:at+1], at)
	must(errors.Join(err, f.Close()))
	return content[:at+1]
}
