package changelog

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering/buckettest"
)

func deletion(version, id int32) catalog.Change {
	return catalog.Change{Version: &catalog.Version{Subject: "s", Version: version, ID: id, Deleted: catalog.Soft}}
}

func TestTwoRestoresFromOneBackup(t *testing.T) {
	r := newRig(t)
	b := r.start()
	b.register("a")
	r.save()
	b.register("b")
	must(t, b.change(deletion(1, 1)))

	b = r.restore()
	b.lists("b")
	if n := r.bucket.gets.Load(); n != 2 {
		t.Errorf("%d GETs for the 2 entries after the backup", n)
	}
	c := b.register("c")
	b = r.restore()
	if d := b.register("d"); c != 3+idGap || d != c+1+idGap {
		t.Errorf("ids %d and %d", c, d)
	}
	b.lists("bcd")
	b.has(1, "a")
}

// TestLatePutLosesToLaterChanges: Postgres forgets a pending entry, whose PUT lands after the recovery.
func TestLatePutLosesToLaterChanges(t *testing.T) {
	r := newRig(t)
	b := r.start()
	b.register("a")
	r.save()
	land := r.delayPut()
	if b.change(append(registration("s", 2, 7, "x"), deletion(1, 1))...) == nil {
		t.Fatal("acknowledged")
	}
	must(t, r.restore().change(registration("s", 2, 7, "b")...))
	land()
	r.restore().lists("ab")
}

func TestLatePutOfTheFirstEntry(t *testing.T) {
	r := newRig(t)
	r.save()
	land := r.delayPut()
	r.start().fails("x")
	id := r.restore().register("a")
	land()
	r.restore().has(id, "a")
}

// TestLatePutOfARecovery: an epoch that began without b was never published, and a later one has served b.
func TestLatePutOfARecovery(t *testing.T) {
	r := newRig(t)
	b := r.start()
	b.register("a")
	r.save()
	landEntry := r.delayPut()
	b.fails("b")
	landEpoch := r.delayPut()
	if r.restore().CatchUp(t.Context()) == nil {
		t.Fatal("caught up without the bucket")
	}
	landEntry()
	r.restore().lists("ab")
	landEpoch()
	r.restore().lists("ab")
}

func TestFailoverDuringThePutIsNotAcknowledged(t *testing.T) {
	r := newRig(t)
	b := r.start()
	b.register("a")
	r.save()
	r.bucket.onPut = func(land func() error) error {
		r.restore().register("b")
		return land()
	}
	b.fails("x")
	b.lists("ab")
}

func TestUnnoticedLossIsFoundInTheBucket(t *testing.T) {
	r := newRig(t)
	r.save()
	r.start().register("a")
	r.putBack()
	b := r.start()
	b.register("b")
	b.lists("ab")
}

func TestFenceAndTakingARestoreBack(t *testing.T) {
	r := newRig(t)
	old := r.start()
	old.register("a")
	restored := &rig{t: t, url: testpg.URL(t), bucket: &testBucket{Bucket: r.bucket.Bucket}}
	restored.save()
	r.bucket.taken = true
	restored.restore().register("b")
	old.has(old.fails("x"), "")

	r.bucket.taken = false
	old.register("c")
	old.lists("abc")
	restored.restore().lists("abc")
}

// TestRestoreDuringASlowPut: the owner was read before the restore, and the PUT lands after its listing.
func TestRestoreDuringASlowPut(t *testing.T) {
	t.Parallel()
	bucket := rigOn(t, "").bucket
	synctest.Test(t, func(t *testing.T) {
		bucket.onPut = func(func() error) error {
			synctest.Wait()
			bucket.taken = true
			AwaitWriters(t.Context(), time.Now())
			return nil
		}
		if New(Config{Bucket: bucket, Owner: bucket}).putAsOwner(t.Context(), logstore.Row{}) == nil {
			t.Error("acknowledged")
		}
	})
}

func TestBucketThatComesLater(t *testing.T) {
	r := newRig(t)
	_, err := r.start().store.ClusterID(t.Context())
	must(t, err)
	r.save()
	without := (&rig{t: t, url: r.url}).start()
	for _, text := range []string{"a", "b", "c", "d"} {
		without.register(text)
	}
	must(t, without.store.ClaimBucket(t.Context()))
	must(t, r.start().Job().RunOnce(t.Context()))
	if _, err := without.try("x"); !errors.Is(err, errNoBucket) {
		t.Error(err)
	}
	r.restore().lists("abcd")
}

func TestLateBrokerKeepsItsIDsWithoutABucket(t *testing.T) {
	r := newRig(t)
	r.bucket = nil
	r.save()
	late := r.start()
	a := late.register("a")
	other := r.restore()
	b := other.register("b")
	if err := late.CatchUp(t.Context()); !errors.Is(err, errFailover) {
		t.Fatal(err)
	}
	for _, each := range []broker{other, late} {
		each.has(a, "a")
		each.has(b, "b")
		each.lists("b")
		if versions, _ := each.State().Uses("s", a); len(versions) != 1 {
			t.Errorf("the subject's readers cannot resolve id %d", a)
		}
	}
}

// TestLossyFailover has a real standby take over. With a bucket, the broker that knew is gone.
func TestLossyFailover(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, hasBucket := range []bool{true, false} {
		t.Run(fmt.Sprint("bucket=", hasBucket), func(t *testing.T) {
			t.Parallel()
			server := testpg.Server(t)
			server.Save()
			r := rigOn(t, server.URL())
			if !hasBucket {
				r.bucket = nil
			}
			reporter := r.start()
			reporter.register("a")
			memory, err := reporter.store.Snapshot(t.Context())
			must(t, err)

			server.FailOver()
			testwait.Until(t, time.Minute, "the promotion", func() bool {
				return testpg.Count(t, r.url, `SELECT pg_is_in_recovery()::int`) == 0
			})
			b := r.start()
			if b.State().Stats().Schemas != 0 || b.CatchUp(t.Context()) == nil {
				t.Fatal("nothing was lost, or that went unnoticed")
			}
			b.fails("x")
			if hasBucket {
				reporter = b
			}
			for range 2 {
				_, err = reporter.store.Testify(t.Context(), metadata.Testimony{By: 1, Memory: memory})
				must(t, err)
				r.sql(`UPDATE history SET opened_at = 'epoch'`) // nobody else is waited for
			}
			if id := b.register("b"); id <= idGap {
				t.Errorf("id %d", id)
			}
			b.lists("ab")
		})
	}
}

func TestIDsStayWithin32Bits(t *testing.T) {
	r := newRig(t)
	r.save()
	must(t, r.start().change(registration(":.full:s", 1, math.MaxInt32, "x")...))
	b := r.restore()
	if id := b.register("a"); id != idGap+1 {
		t.Errorf("id %d in another context", id)
	}
	must(t, b.change(registration("s", 3, math.MaxInt32-2, "b")...))
	b = r.restore()
	if id := b.register("c"); id != math.MaxInt32 {
		t.Errorf("id %d", id)
	}
	b.fails("d")
}

// damage registers a to d, removes the object of b and damages that of d.
func (r *rig) damage() broker {
	r.save()
	b := r.start()
	b.register("a")
	b.register("b")
	must(r.t, b.change(append(registration("s", 3, 3, "c"), registration("s", 4, 2, "")[1])...))
	b.register("d")
	must(r.t, os.Remove(filepath.Join(r.dir, keyOf(position{Epoch: 1, Seq: 2}))))
	buckettest.Rot(r.t, filepath.Join(r.dir, keyOf(position{Epoch: 1, Seq: 4})))
	return b
}

func TestLostObjectsAreNamedAndTheirIDsNotReused(t *testing.T) {
	r := newRig(t)
	r.damage()
	b := r.restore()
	if found, err := Fetch(t.Context(), b.cfg.Store, r.bucket); err != nil || len(found.Lost) != 2 {
		t.Errorf("%+v, %v", found, err)
	}
	b.lists("ac")
	if id := b.register("e"); id <= idGap {
		t.Errorf("id %d", id)
	}
}

func TestVerifyRepairs(t *testing.T) {
	r := newRig(t)
	b := r.damage()
	for _, read := range []bool{false, true} {
		var got []Problem
		must(t, Verify(t.Context(), b.cfg.Store, r.bucket, func() bool { return read },
			func(_, _ int, problems []Problem) error { got = problems; return nil }))
		if len(got) != 1 || got[0].Missing == read || got[0].RepairErr != nil {
			t.Errorf("read %v: %+v", read, got)
		}
	}
	r.restore().lists("abcbd")
}

func TestReservedIDsOutlastARestore(t *testing.T) {
	r := newRig(t)
	r.save()
	must(t, r.start().change(catalog.Change{Floor: &catalog.SchemaKey{Context: catalog.DefaultContext, ID: 500_000}}))
	if id := r.restore().register("a"); id <= 500_000 {
		t.Errorf("the reserved id %d is given out", id)
	}
}
