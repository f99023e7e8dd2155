package commit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/tiering"
)

const (
	parallelRequests = 8               // to the bucket, by one commit
	intentMargin     = 5 * time.Minute // from the timeout of an upload until its intent lapses
	// cancelDelay lets a PUT finish after its context has ended. The outcome of an interrupted one is unknown, so an
	// erasure has to wait until its intent lapses.
	cancelDelay = 3 * time.Second
)

// transferTimeout allows for 256 KiB/s.
func transferTimeout(size int64) time.Duration {
	return time.Minute + time.Duration(size>>18)*time.Second
}

// Upload stores a data file under a new key. The caller stages, commits or abandons it; else it is deleted after some
// minutes.
func (c *Committer) Upload(ctx context.Context, t *table.Table, body io.ReaderAt, size int64) (string, error) {
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, io.NewSectionReader(body, 0, size)); err != nil {
		return "", err
	}
	key := t.Prefix() + "data/" + uuid.NewString() + table.ChecksumTag(sum.Sum32()) + "parquet"
	return key, c.upload(ctx, t, map[string]*io.SectionReader{key: io.NewSectionReader(body, 0, size)})
}

func (c *Committer) uploadVersion(ctx context.Context, t *table.Table, v Version) error {
	bodies := map[string]*io.SectionReader{}
	for key, data := range v.Objects {
		bodies[key] = io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
	}
	return c.upload(ctx, t, bodies)
}

func (c *Committer) upload(ctx context.Context, t *table.Table, bodies map[string]*io.SectionReader) error {
	if err := errors.Join(c.cfg.CheckOwner(ctx), ctx.Err()); err != nil {
		return err
	}
	var size int64
	for _, body := range bodies {
		size += body.Size()
	}
	detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), transferTimeout(size))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(cancelDelay, cancel) })()

	keys := slices.Sorted(maps.Keys(bodies))
	if err := c.cfg.Store.Intend(detached, *t, transferTimeout(size)+intentMargin, keys...); err != nil {
		return err
	}
	var puts errgroup.Group
	puts.SetLimit(parallelRequests)
	for _, key := range keys {
		puts.Go(func() error { return c.put(detached, key, bodies[key]) })
	}
	return puts.Wait()
}

func (c *Committer) put(ctx context.Context, key string, body *io.SectionReader) error {
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, body); err != nil {
		return err
	}
	if err := c.cfg.Bucket.Put(ctx, key, body, tiering.PutOptions{Size: body.Size(), CRC32C: sum.Sum32()}); err != nil {
		return err
	}
	info, err := c.cfg.Bucket.Stat(ctx, key)
	if err == nil && (info.Size != body.Size() || info.CRC32C != nil && *info.CRC32C != sum.Sum32()) {
		return &tiering.ObjectError{Op: "check", Key: key, Err: tiering.ErrChecksum}
	}
	return err
}

// Open returns a reader of a data file that makes one request per call, while ctx lasts. A file that turns out to be
// missing or truncated is discarded; the error then wraps table.ErrFenced.
func (c *Committer) Open(ctx context.Context, t *table.Table, f table.File) io.ReaderAt {
	return io.NewSectionReader(readerFunc(func(p []byte, offset int64) (n int, err error) {
		if len(p) == 0 {
			return 0, nil
		}
		ctx, cancel := context.WithTimeout(ctx, transferTimeout(int64(len(p))))
		defer cancel()
		body, err := c.cfg.Bucket.Get(ctx, f.Key, offset, int64(len(p)))
		if err == nil {
			defer body.Close()
			if n, err = io.ReadFull(body, p); err == nil {
				return n, nil
			}
		}
		if lost, _ := c.isLost(ctx, f); lost { // if that fails, too, the first error says enough
			return n, c.discardDamaged(ctx, t, f.Key, err)
		}
		return n, fmt.Errorf("reading a data file: %w", err)
	}), 0, f.Bytes)
}

type readerFunc func(p []byte, offset int64) (int, error)

func (f readerFunc) ReadAt(p []byte, offset int64) (int, error) { return f(p, offset) }

// A damageError says that a metadata object is missing, or cannot be used.
type damageError struct {
	key   string
	cause error
}

func (e *damageError) Error() string { return e.key + ": " + e.cause.Error() }

// read gets and decodes a metadata object, by its key or path.
func read[T any](ctx context.Context, b tiering.Bucket, path string, decode func([]byte) (T, error)) (v T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout(0))
	defer cancel()
	key := keyOf(path)
	body, err := b.Get(ctx, key, 0, -1)
	if errors.Is(err, tiering.ErrNotFound) {
		return v, &damageError{key, tiering.ErrNotFound}
	} else if err != nil {
		return v, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return v, &tiering.ObjectError{Op: "get", Key: key, Err: err}
	}
	if !strings.Contains(key, checksumTag(data)) {
		return v, &damageError{key, tiering.ErrChecksum}
	}
	return decode(data)
}

// keyOf returns the key of a table's object, wherever the bucket was when its path was written.
func keyOf(path string) string { return path[max(0, strings.LastIndex(path, table.Prefix)):] }

// ReadFiles returns the keys of a snapshot's data and delete files, found as an engine finds them. Snapshot 0 is the
// current one.
func ReadFiles(ctx context.Context, b tiering.Bucket, metadataKey string, snapshot int64) (keys []string, _ error) {
	m, err := read(ctx, b, metadataKey, iceberg.ParseMetadata)
	if err != nil {
		return nil, err
	}
	s := m.Current()
	if i := slices.IndexFunc(m.Snapshots, func(s iceberg.Snapshot) bool { return s.ID == snapshot }); i >= 0 {
		s = &m.Snapshots[i]
	} else if snapshot != 0 {
		return nil, fmt.Errorf("%s has no snapshot %d", metadataKey, snapshot)
	} else if s == nil {
		return nil, nil
	}
	manifests, err := read(ctx, b, s.ManifestList, iceberg.ReadManifestList)
	for _, manifest := range manifests {
		entries, err := read(ctx, b, manifest.Path, iceberg.ReadManifest)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.Status != iceberg.Deleted {
				keys = append(keys, keyOf(e.File.Path))
			}
		}
	}
	return keys, err
}
