package changelog

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

const (
	keyFormat      = tiering.SchemaPrefix + "%016d-%012d"
	requestTimeout = 20 * time.Second
	maxRequests    = 32 // at a time
	// maxObjectBytes bounds the read of a damaged object. An entry has one schema, or the versions of one subject.
	maxObjectBytes = 256 << 20
)

func keyOf(p position) string { return fmt.Sprintf(keyFormat, p.Epoch, p.Seq) }

func parseKey(key string) (p position, ok bool) {
	_, err := fmt.Sscanf(key, keyFormat, &p.Epoch, &p.Seq)
	return p, err == nil && p.Epoch > 0 && p.Seq > 0 && keyOf(p) == key
}

func justBefore(p position) position { return position{Epoch: p.Epoch, Seq: max(p.Seq-1, 0)} }

// A listing is a set of objects.
type listing map[position]bool

func (l listing) last() (last position) {
	for p := range l {
		if p.After(last) {
			last = p
		}
	}
	return last
}

// list returns the objects from a position on.
func list(ctx context.Context, bucket tiering.Bucket, from position) (listing, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(requestTimeout, cancel)
	defer silence.Stop()

	found := listing{}
	err := bucket.List(ctx, tiering.SchemaPrefix, keyOf(justBefore(from)), func(o tiering.ObjectInfo) bool {
		silence.Reset(requestTimeout)
		if p, ok := parseKey(o.Key); ok {
			found[p] = true
		}
		return true
	})
	return found, err
}

// put needs no condition: a row is committed before its PUT, so a key only ever gets the same bytes.
func put(ctx context.Context, bucket tiering.Bucket, row logstore.Row) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return bucket.Put(ctx, keyOf(row.Position), strings.NewReader(row.Data),
		tiering.PutOptions{Size: int64(len(row.Data)), CRC32C: crc32.Checksum([]byte(row.Data), castagnoli)})
}

// get reads and checks an object.
func get(ctx context.Context, bucket tiering.Bucket, p position) (logstore.Row, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := bucket.Get(ctx, keyOf(p), 0, -1)
	if err != nil {
		return logstore.Row{}, err
	}
	defer func() { _ = body.Close() }()

	data, err := io.ReadAll(io.LimitReader(body, maxObjectBytes))
	row := logstore.Row{Position: p, Data: string(data)}
	if err == nil {
		_, err = new(decoder).decode(row)
	}
	return row, err
}

// readRow reads and checks a row.
func readRow(ctx context.Context, store logstore.Store, p position) (logstore.Row, error) {
	rows, err := store.Read(ctx, justBefore(p), p)
	if err != nil {
		return logstore.Row{}, err
	}
	if len(rows) == 0 {
		return logstore.Row{}, errFailover
	}
	_, err = new(decoder).decode(rows[0])
	return rows[0], err
}

// inParallel calls f with 0 to n-1, until one call fails.
func inParallel(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(maxRequests)
	for i := 0; i < n && running.Err() == nil; i++ {
		g.Go(func() error { return f(running, i) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
