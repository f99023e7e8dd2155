//go:build e2e

package mirror

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// follow mirrors the topic orders, which has one record.
func (r *rig) follow(flags string) {
	r.t.Helper()
	r.source.says("topic create orders", "")
	r.source.put("orders", "a")
	r.says("mirror create prod "+flags, "")
	r.has("orders", "0:a")
}

func TestTheArchiveOutlivesItsSource(t *testing.T) {
	testenv.All(t)
	withEachSource(t, func(r *rig) {
		r.follow("")
		end := r.source.begin("orders", "open")
		r.read("orders", "open")
		r.StopAll(r.t)
		end(kgo.TryAbort)
		r.source.put("orders", "missed")
		r.source.read("orders", "missed", committed)
		r.source.put("orders", "b")
		r.source.trim("orders", 4)
		r.StartAll(r.t)
		r.has("orders", "0:a 4:b")
		r.awaits(false, "mirror status", "lost offsets 2 to 3")
		r.awaits(false, "cluster health", "deleted at the source")
		r.says("tier accept-loss orders", "")
		r.discardDisks()
		r.has("orders", "0:a 4:b")

		// A deletion while the mirror is not fetching would be a possible loss.
		r.source.put("orders", "c")
		r.has("orders", "0:a 4:b 5:c")
		r.source.says("topic delete orders --no-confirm", "")
		r.awaits(true, "mirror status", "source-deleted")
		r.source.says("topic create orders", "")
		r.source.put("orders", "anew")
		r.awaits(true, "mirror status", "orders +following.*detached")
		status, _ := r.command("mirror status").Output()
		r.has(regexp.MustCompile(`orders-until-\S+`).FindString(string(status)), "0:a 4:b 5:c")
		r.has("orders", "0:anew")

		r.origin.Kill(r.t)
		r.awaits(false, "mirror status", "orders +following +unknown")
		r.source.addr = testcluster.New(r.t).Bootstrap()
		r.writeFile("")
		r.awaits(false, "mirror status", "diverged.*leads to cluster")
		r.has("orders", "0:anew")
	})
}

// The source's disk is rolled back, and its log grows past the copy while that is down.
func TestATruncatedSourceStopsTheMirror(t *testing.T) {
	withEachSource(t, func(r *rig) {
		r.follow("")
		first := r.source.batches("orders", 0)
		r.source.put("orders", "b")
		r.has("orders", "0:a 1:b")
		r.StopAll(r.t)
		r.origin.Stop(r.t)
		r.must(nil, filepath.WalkDir(r.origin.Dir, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, "orders-0/00000000000000000000.log") {
				return os.Truncate(path, int64(len(first)))
			} else if strings.Contains(path, "cleanshutdown") || strings.HasSuffix(path, "offset-checkpoint") {
				return os.Remove(path)
			}
			return err
		}))
		if r.bucketOfSource != "" {
			r.must(nil, os.RemoveAll(filepath.Join(r.bucketOfSource, "tail")))
		}
		r.origin.Start(r.t)
		r.source.put("orders", "x")
		r.source.put("orders", "y")
		r.source.has("orders", "0:a 1:x 2:y")
		r.StartAll(r.t)
		r.awaits(false, "mirror status", "diverged")
		r.has("orders", "0:a 1:b")
	})
}

func TestAStandbyFollowsDeletes(t *testing.T) {
	testenv.All(t)
	withEachSource(t, func(r *rig) {
		r.follow("--follow-deletes")
		r.source.put("orders", "b")
		r.source.trim("orders", 1)
		r.awaits(true, "topic consume orders -o :end -f %o", "^1$")
		r.source.begin("orders", "open")
		r.read("orders", "open")
		r.origin.Kill(r.t)
		r.refuses("mirror promote prod orders", "no broker answers")
		r.says("mirror failover prod --all --no-confirm", "lacks 0 offsets.*aborted 1 open transaction")
		r.put("orders", "c")
		r.has("orders", "1:b 4:c")
	})
}

// Postgres and the disks are lost after an erasure, and while a transaction is open.
func TestARestoredMirrorResumes(t *testing.T) {
	withEachSource(t, func(r *rig) {
		r.follow("")
		end := r.source.begin("orders", "open")
		r.source.put("orders", "secret")
		r.read("orders", "secret")
		r.says("topic erase orders --key secret --no-confirm", "source of mirror prod")
		r.KillAll(r.t)
		r.must(nil, os.RemoveAll(r.LogDir(1)))
		r.Reconfigure(r.t, testcluster.Database(testpg.URL(r.t)))
		r.t.Cleanup(func() { r.StopAll(r.t) }) // before that database is dropped
		r.says("restore --disks-lost --take-over --config "+r.ConfigFile(1), "mirror prod is paused")
		r.StartAll(r.t)
		r.source.put("orders", "b")
		end(kgo.TryCommit)
		r.says("mirror resume prod", "following")
		r.has("orders", "0:a 1:open 3:b")
	})
}

func TestPostgresIsAwayAndForgetsAPromotion(t *testing.T) {
	t.Parallel()
	pg := testpg.Server(t)
	r := newRig(t, testcluster.New(t).Broker(1), testcluster.Postgres(pg))
	r.follow("")
	pg.Stop()
	r.source.put("orders", "b")
	r.has("orders", "0:a 1:b")
	pg.Start()
	pg.Save()
	r.awaits(true, "mirror promote prod orders --quiet-for 0s", "")
	r.put("orders", "c")
	pg.FailOver()
	r.awaits(true, "mirror status", "promoted")
	r.put("orders", "d")
	r.has("orders", "0:a 1:b 2:c 3:d")
}
