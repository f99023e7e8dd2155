package commit

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

func TestAppendAndExpire(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.want()
	a, b := r.convert(10), r.append(20)
	r.want(span(0, 20))
	equal(t, len(r.metadata().Snapshots), 1)
	first, query := r.metadata().Current().ID, r.table().MetadataKey

	r.run()
	r.requests.Store(0)
	r.pass(3 * time.Second)
	r.run()
	equal(t, r.requests.Load(), 0)
	r.pass(72 * time.Hour)
	r.run()
	equal(t, r.table().MetadataKey, query)

	// The first snapshot is three days old, but was current until now.
	r.ok(r.c.Commit(r.ctx, r.table(), r.merge(a, b)))
	r.append(30)
	r.pass(59 * time.Minute)
	r.run()
	r.ok(r.c.Sweep(r.ctx))
	query = r.table().MetadataKey
	equal(t, r.offsets(query, first), []table.Range{span(0, 20)})

	r.pass(2 * time.Minute)
	r.run()
	r.ok(r.c.Sweep(r.ctx))
	equal(t, len(r.metadata().Snapshots), 1)
	equal(t, r.offsets(query, first), []table.Range{span(0, 20)}) // within the grace
	r.wantNoGarbage()
	r.want(span(0, 30))
}

func TestExpireAllLeavesNoBounds(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := r.append(10)
	r.convert(20)
	r.ok(r.c.Commit(r.ctx, r.table(), Edit{Remove: []table.File{a}, Empty: a.Ranges, ExpireAll: true}))
	r.ok(r.c.Sweep(r.ctx))
	r.want(span(10, 20))
	equal(t, len(r.Bucket.Keys(a.Key)), 0)
	manifests := r.Bucket.Keys(r.table().Prefix() + "metadata/m")
	equal(t, len(manifests), 1)
	entries, err := iceberg.ReadManifest(r.object(manifests[0]))
	r.ok(err)
	for _, e := range entries {
		equal(t, len(e.File.LowerBounds)+len(e.File.UpperBounds) == 0, keyOf(e.File.Path) == a.Key)
	}
}

func TestCommitRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, old := r.append(10), r.table()
	b := r.append(20)
	r.ok(r.c.Commit(r.ctx, old, r.merge(a)))
	is(t, r.c.Commit(r.ctx, old, r.merge(a, b)), table.ErrConflict)
	r.ok(r.store.Discard(r.ctx, *old, table.Discard{})) // replaces the Fence
	is(t, r.c.Commit(r.ctx, old, r.merge(b)), table.ErrFenced)
	r.want(span(0, 20))
}

func TestProgressProperties(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	equal(t, r.metadata().Properties[propertyPercent], "unknown")
	position := table.Position{LeaderEpoch: r.epoch, HighWatermark: 1000}
	r.ok(r.store.Report(r.ctx, *r.table(), []table.Report{{Position: position, Cause: table.CauseHistory}}))
	r.append(999)
	equal(t, r.metadata().Properties,
		map[string]string{propertyPercent: "99", propertyLag: "1", propertyCause: "converting history",
			propertyGC: "false"})

	// The last offset is a marker.
	r.ok(r.store.Stage(r.ctx, *r.table(),
		table.Conversion{Empty: []table.Range{span(999, 1000)}, Positions: []table.Position{position}}))
	r.run()
	r.pass(2 * time.Minute)
	r.run()
	equal(t, r.metadata().Properties, map[string]string{propertyPercent: "100", propertyLag: "0", propertyGC: "false"})
}

func TestTablesFollowSettings(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(10)
	id := r.table().ID

	r.Create(t, "other", 1) // the image is stale now
	r.settings.Enabled = false
	r.run()
	r.want(span(0, 10))

	r.Delete(t, "other")
	r.loadImage()
	r.image.BrokerConfigs[-2] = map[string]string{feature.Name: "3"} // where a rebuild discards the table first
	r.settings.Enabled, r.settings.Infer, r.settings.Compacted = true, true, true
	r.run()
	r.want(span(0, 10))
	r.settings.Compacted = false
	r.run()
	r.want()
	equal(t, r.table().ID, id)
	r.wantNoGarbage()

	r.append(10)
	r.settings.Enabled = false
	r.run()
	_, err := r.store.Get(r.ctx, table.Table{Topic: r.topic})
	is(t, err, table.ErrNotFound)
	r.pass(24 * time.Hour)
	r.ok(r.c.Sweep(r.ctx))
	equal(t, len(r.Bucket.Keys(table.Prefix)), 0)
}

func TestDeletedTopicKeepsTableUntilPurged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(10)
	r.Delete(t, "orders")
	r.loadImage()
	r.run()
	r.want(span(0, 10))
	r.Wait(t)
	r.loadImage()
	r.run()
	_, err := r.store.Get(r.ctx, table.Table{Topic: r.topic})
	is(t, err, table.ErrNotFound)
}

func TestRepair(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	var end int64
	for _, harm := range []func(key string){
		func(key string) { r.ok(r.Bucket.Delete(r.ctx, []string{key})) },
		func(key string) { r.Bucket.Store(key, r.object(key)[:10]) },
		func(key string) { r.Bucket.Store(key, make([]byte, len(r.object(key)))) },
	} {
		for _, victim := range []func(staged table.File) string{
			func(staged table.File) string { return staged.Key },
			func(table.File) string { return r.table().MetadataKey },
			func(table.File) string { return keyOf(r.metadata().Current().ManifestList) },
			func(table.File) string { return keyOf(r.manifests()[0].Path) },
		} {
			end += 10
			harm(victim(r.convert(end)))
			r.run()
			r.append(end)
			r.want(span(0, end))
		}
	}
	r.wantNoGarbage()
}

func TestCheckAgainstListing(t *testing.T) {
	t.Parallel()
	for name, trigger := range map[string]func(*rig, table.File){
		"restore": func(r *rig, _ table.File) {
			testpg.Exec(r.t, r.URL, `UPDATE iceberg_table SET history_id = gen_random_uuid()`)
		},
		"job": func(r *rig, _ table.File) { r.ok(r.c.checkAll(r.ctx)) },
		"moved": func(r *rig, _ table.File) {
			r.c = New(r.c.cfg)
			r.c.cfg.Location = func() iceberg.Location { return "s3://elsewhere/" }
		},
		"read": func(r *rig, lost table.File) {
			_, err := r.c.Open(r.ctx, r.table(), lost).ReadAt(make([]byte, 1), 0)
			is(r.t, err, table.ErrFenced)
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "restore" {
				testenv.CI(t)
			}
			t.Parallel()
			r := newRig(t)
			lost, late := r.append(10), r.append(20)
			sequence := r.metadata().LastSequenceNumber
			r.ok(r.Bucket.Delete(r.ctx, []string{lost.Key}))
			r.Bucket.Unlist(late.Key)
			r.Bucket.Store(r.table().Prefix()+"data/forgotten.parquet", []byte("x"))
			trigger(r, lost)
			r.run()
			r.want(span(10, 20))
			equal(t, r.metadata().LastSequenceNumber > sequence, true)
			equal(t, strings.HasPrefix(r.manifests()[0].Path, string(r.c.cfg.Location())), true)
			r.append(20)
			r.want(span(0, 20))
			r.wantNoGarbage()
		})
	}
}

// TestMoveKeepsTheTableServed: engines get the old metadata until the new one is committed, whoever notices the move.
func TestMoveKeepsTheTableServed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	file := r.append(10)
	for _, step := range []struct {
		place  iceberg.Location
		notice func()
	}{
		{"s3://second/", r.run},
		{"s3://third/", func() {
			r.ok(r.c.Commit(r.ctx, r.table(), Edit{Remove: []table.File{file},
				Add: []table.File{r.upload(file.Ranges...)}}))
		}},
	} {
		var unserved atomic.Bool
		r.c = r.committer(func(_, _ string, do func() error) error {
			if now, err := r.store.Get(r.ctx, table.Table{Topic: r.topic}); err != nil || now.ServedKey() == "" {
				unserved.Store(true)
			}
			return do()
		})
		r.c.cfg.Location = func() iceberg.Location { return step.place }
		step.notice()

		equal(t, unserved.Load(), false)
		equal(t, strings.HasPrefix(r.manifests()[0].Path, string(step.place)), true)
		r.want(span(0, 10))
	}
	r.wantNoGarbage()
}

func TestEmptyBucketDiscardsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(10)
	mount := r.Bucket.Mark()
	r.ok(r.Bucket.Delete(r.ctx, r.Bucket.Keys("")))
	is(t, r.c.checkAll(r.ctx), tiering.ErrElsewhere)
	r.pass(24 * time.Hour)
	is(t, r.c.RunOnce(r.ctx), tiering.ErrElsewhere)
	wantErrors := func(n int) {
		status, err := r.store.Status(r.ctx, table.Table{Topic: r.topic})
		r.ok(err)
		equal(t, len(status.Errors), n)
	}
	wantErrors(1)
	mount()
	r.run()
	r.want(span(0, 10))
	wantErrors(0)
}

func TestSweepGuards(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	orphan := (&table.Table{ID: uuid.New(), Topic: uuid.New()}).Prefix() + "data/a.parquet"
	r.Bucket.Store(orphan, []byte("x"))
	r.ok(r.c.adoptOrphans(r.ctx))
	r.ok(r.c.Sweep(r.ctx))
	r.pass(time.Hour)

	// A pending restore holds what the bucket had, but not the garbage of later commits.
	before := r.table().MetadataKey
	_, err := r.Store.HoldObjects(r.ctx, nil)
	r.ok(err)
	r.loadImage()
	r.append(10)
	after := r.table().MetadataKey
	r.append(20)
	r.pass(time.Hour)
	r.ok(r.c.Sweep(r.ctx))
	equal(t, []int{len(r.Bucket.Keys(before)), len(r.Bucket.Keys(after))}, []int{1, 0})
	_, err = r.Store.AcceptRestore(r.ctx)
	r.ok(err)

	r.ok(tiering.TakeOver(r.ctx, r.Bucket, tiering.Owner{Cluster: uuid.New()}))
	_, uploadErr := r.c.Upload(r.ctx, r.table(), strings.NewReader("x"), 1)
	for _, err := range []error{uploadErr, r.c.Sweep(r.ctx), r.c.adoptOrphans(r.ctx)} {
		_, refused := errors.AsType[*tiering.OwnerError](err)
		equal(t, refused, true)
	}
	equal(t, len(r.Bucket.Keys(orphan)), 1)

	r.ok(tiering.TakeOver(r.ctx, r.Bucket, r.Owner))
	r.wantNoGarbage()
}

func TestStuckTableHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.convert(10)
	const others = 3
	for i := range others {
		r.Create(t, fmt.Sprint("t", i), 1)
	}
	r.loadImage()
	committed := make(chan struct{}, others)
	c := r.committer(func(op, key string, do func() error) error {
		if strings.HasPrefix(key, table.TopicPrefix(r.topic)) {
			for range others {
				<-committed
			}
			return tiering.ErrUnavailable
		}
		if op == "commit" {
			defer func() { committed <- struct{}{} }()
		}
		return do()
	})
	c.cfg.Memory = memory.NewPool(commitBytes) // less than one table asks for
	is(t, c.RunOnce(r.ctx), tiering.ErrUnavailable)
	tables, err := r.store.List(r.ctx)
	r.ok(err)
	for _, each := range tables {
		equal(t, each.Readable(), true)
	}
}

func TestRunningQueryOutlastsRepair(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := r.append(10)
	query := r.table().MetadataKey
	forgotten := r.table().Prefix() + "data/of-a-lost-commit.parquet"
	r.Bucket.Store(forgotten, []byte("x"))
	r.ok(r.c.Discard(r.ctx, r.table(), a))
	r.run()
	r.pass(59 * time.Minute)
	r.ok(r.c.Sweep(r.ctx))
	equal(t, r.offsets(query, 0), a.Ranges)
	r.object(forgotten)
}

func TestRemovalSkipsManifestsReadBefore(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var last table.File
	for end := range int64(smallManifest + 1) {
		last = r.convert(end + 1)
	}
	r.run()
	requests := func() int64 {
		r.requests.Store(0)
		is(t, r.c.Commit(r.ctx, r.table(), Edit{Remove: []table.File{{Key: "absent"}}}), table.ErrConflict)
		return r.requests.Load()
	}
	first := requests()
	equal(t, requests(), first-1)
	r.ok(r.c.Commit(r.ctx, r.table(), Edit{Remove: []table.File{last}}))
	r.want(span(0, smallManifest))
}

func TestOneBrokersDefaultKeepsTable(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(10)
	wantKept := func(reports int) {
		t.Helper()
		r.run()
		r.pass(defaultDelay - time.Minute)
		r.run()
		r.want(span(0, 10))
		status, err := r.store.Status(r.ctx, table.Table{Topic: r.topic})
		r.ok(err)
		equal(t, len(status.Errors), reports)
	}
	original := r.settings
	r.c, r.settings.Infer = New(r.c.cfg), true // a restart with another file
	wantKept(1)
	r.c, r.settings = New(r.c.cfg), original
	wantKept(0)

	off := map[string]string{config.TableEnable: "false"}
	r.image.BrokerConfigs[1], r.settings.Enabled = off, false
	wantKept(1)
	delete(r.image.BrokerConfigs, 1)
	r.c = New(r.c.cfg)
	wantKept(1)

	// What all brokers see counts at once.
	r.image.BrokerConfigs[metadata.NoBroker] = off
	equal(t, r.c.decide(r.image, slot{topic: r.topic}, r.table(), r.settings), drop)
	r.image.BrokerConfigs, r.image.Topics[r.topic].Configs = nil, off
	equal(t, r.c.decide(r.image, slot{topic: r.topic}, r.table(), r.settings), drop)

	r.image.Topics[r.topic].Configs = nil
	r.pass(time.Minute)
	r.run()
	_, err := r.store.Get(r.ctx, table.Table{Topic: r.topic})
	is(t, err, table.ErrNotFound)
}

// A blockedStore has its reads wait for a value.
type blockedStore struct {
	table.Store
	proceed chan error
}

func (s blockedStore) Get(context.Context, table.Table) (table.Table, error) {
	return table.Table{}, <-s.proceed
}

func TestCommitsWaitForTheirTurnAndMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pool := blockedStore{proceed: make(chan error)}, memory.NewPool(2*commitBytes)
		c := New(Config{Store: store, Memory: pool})
		ctx, cancel := context.WithCancel(t.Context())
		want := func(running, waiting int64) {
			t.Helper()
			synctest.Wait()
			equal(t, []int64{pool.Used(), pool.Waiters()}, []int64{running * commitBytes, waiting})
		}
		commit := func(topic byte) {
			_ = c.Commit(ctx, &table.Table{Topic: metadata.TopicID{topic}, MetadataKey: "m"}, Edit{})
		}
		for range 3 {
			go commit(1)
		}
		want(1, 0)
		store.proceed <- errInjected
		want(1, 0)
		go commit(2)
		go commit(3)
		want(2, 1)
		cancel()
		want(2, 0)
		close(store.proceed)
		want(0, 0)
		for topic := range c.turns.Range {
			t.Errorf("%v keeps its turn", topic)
		}
	})
}

func TestUndeletableTableHoldsUpNoSweep(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	locked := (&table.Table{ID: uuid.New(), Topic: uuid.New()}).Prefix()
	files := make([]table.File, batchKeys)
	for i := range files {
		files[i].Key = fmt.Sprint(locked, "data/", i)
	}
	r.ok(r.store.Adopt(r.ctx, files, 0))
	garbage := r.table().MetadataKey
	r.append(10)
	r.pass(time.Hour)
	is(t, r.committer(func(_, keys string, do func() error) error {
		if strings.Contains(keys, locked) {
			return errInjected
		}
		return do()
	}).Sweep(r.ctx), errInjected)
	equal(t, []int{len(r.Bucket.Keys(garbage)), len(r.files(false, table.Doomed))}, []int{0, batchKeys})
}

func TestCheckHoldsUpNoCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.convert(10)
	var checking atomic.Bool
	r.c = r.committer(func(_, _ string, do func() error) error {
		if !checking.Swap(true) {
			r.run()
		}
		return do()
	})
	r.ok(r.c.checkAll(r.ctx))
	r.want(span(0, 10))
}
