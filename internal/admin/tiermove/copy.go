package tiermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"varve/internal/base/vfs"
	"varve/internal/base/wait"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/location"
	"varve/internal/bucket/objstore"
)

const (
	workers = 8
	// Deletions of a batch's objects wait for it, so it is small.
	batchObjects = 128
	batchBytes   = 1 << 30
	maxAttempts  = 5
)

// walk makes the target equal to the old store. The first walk compares contents, from the checkpoint on. A later one
// does so only where the listings differ, and for the objects at the top, which brokers overwrite.
func (m *Move) walk(ctx context.Context, first bool) error {
	after := ""
	if first {
		after = m.checkpoint.After
	}
	return m.eachPage(ctx, after, func(page map[string]sizes) error {
		maps.DeleteFunc(page, func(key string, s sizes) bool {
			return !first && s[0] != nil && s[1] != nil && *s[0] == *s[1] && strings.Contains(key, "/")
		})

		for keys := slices.Sorted(maps.Keys(page)); len(keys) > 0; {
			n, bytes := 0, int64(0)
			for ; n < min(len(keys), batchObjects) && (bytes < batchBytes || n < workers); n++ {
				bytes += *cmp.Or(page[keys[n]][0], new(int64))
			}
			if err := m.syncBatch(ctx, keys[:n]); err != nil {
				return err
			}
			if keys = keys[n:]; first {
				m.Added(bytes)
			}
		}
		return nil
	})
}

func (m *Move) syncBatch(ctx context.Context, keys []string) error {
	if _, err := m.markOf(ctx, m.from); err != nil {
		return err
	}
	mark, err := m.markOf(ctx, m.to)
	if err == nil {
		err = m.save(ctx, location.Checkpoint{After: m.checkpoint.After, Copying: keys})
	}
	if err != nil {
		return err
	}

	// Somebody may be emptying the old store once the target is complete. The target must not follow.
	mayDelete := mark == objstore.Incomplete
	group, copying := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for _, key := range keys {
		group.Go(func() error {
			for attempt := 1; ; attempt++ {
				err := m.sync(copying, key, mayDelete)
				if err == nil || attempt == maxAttempts || !wait.Sleep(copying, objstore.Pause(attempt)) {
					return err
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return m.save(ctx, location.Checkpoint{After: max(m.checkpoint.After, keys[len(keys)-1])})
}

// sync returns nil if both stores have the same bytes under key, or the old one has none.
func (m *Move) sync(ctx context.Context, key string, mayDelete bool) error {
	before, err := m.from.Stat(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		if !mayDelete {
			return nil
		}
		return m.to.Delete(ctx, []string{key})
	}
	if err == nil {
		err = m.copyObject(ctx, before)
	}
	if err != nil {
		return err
	}

	after, err := m.from.Stat(ctx, key)
	if err == nil && !reflect.DeepEqual(before, after) {
		err = fmt.Errorf("%s keeps changing: repeat the command", key)
	}
	return err
}

func (m *Move) copyObject(ctx context.Context, o objstore.ObjectInfo) error {
	if o.CRC32C != nil && m.verify(ctx, o) == nil {
		return nil
	}

	// Drivers read a body several times. Without a name, no records stay behind when the process is killed.
	scratch, err := vfs.OS().CreateScratch(filepath.Join(os.TempDir(), uuid.NewString()))
	if err != nil {
		return err
	}
	defer scratch.Close()
	spool := scratch.OS()
	if o.CRC32C, err = download(ctx, m.from, o, spool, m.limit); err != nil || m.verify(ctx, o) == nil {
		return err
	}

	inClass, err := m.to.PutInAnyClass(ctx, o.Key, spool, objstore.PutOptions{Size: o.Size, CRC32C: *o.CRC32C,
		StorageClass: strings.TrimSuffix(o.StorageClass, cost.Standard)})
	if err != nil {
		return err
	}
	if !inClass {
		m.reclassed.Add(1)
	}
	return m.verify(ctx, o)
}

// verify returns nil if the target has o. It reads the object unless the store knows its checksum.
func (m *Move) verify(ctx context.Context, o objstore.ObjectInfo) error {
	got, err := m.to.Stat(ctx, o.Key)
	if err == nil && got.CRC32C == nil {
		got.CRC32C, err = download(ctx, m.to, got, io.Discard, rate.NewLimiter(0, 0))
	}
	if err == nil && (got.Size != o.Size || *got.CRC32C != *o.CRC32C) {
		err = fmt.Errorf("the copy of %s: %w", o.Key, objstore.ErrChecksum)
	}
	return err
}

// download returns the checksum of what it has written, which agrees with o.
func download(ctx context.Context, b objstore.Bucket, o objstore.ObjectInfo, to io.Writer,
	limit *rate.Limiter) (*uint32, error) {
	body, err := b.Get(ctx, o.Key, 0, -1)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	sum := crc32.New(objstore.Castagnoli)
	n, err := io.Copy(io.MultiWriter(to, sum), buckets.RateLimitedReader{Ctx: ctx, R: body, Limit: limit})
	if err == nil && (n != o.Size || o.CRC32C != nil && *o.CRC32C != sum.Sum32()) {
		err = fmt.Errorf("%s: %w: `varve tier verify` has damaged objects repaired", o.Key, objstore.ErrChecksum)
	}
	return new(sum.Sum32()), err
}
