package ship

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/bucket/objstore"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

const (
	readTimeout = time.Second // then the follower asks its leader
	maxSkipped  = 1 << 20     // bytes between two slices that share a GET
)

func pointerTo(key tail.Key, s *tail.Slice) bucketpath.Pointer {
	return bucketpath.Pointer{Object: bucketpath.Object{Stream: key.ID, Sequence: key.Sequence}, Position: s.Position,
		Bytes: s.Bytes, Base: s.BaseOffset, End: s.EndOffset, CRC32C: s.CRC32C}
}

// readPointers is bucketpath.Hub.Read.
func (s *Shipper) readPointers(ctx context.Context, leader metadata.BrokerID, pointers []bucketpath.Pointer) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	batches, byObject := make([][]byte, len(pointers)), map[bucketpath.Object][]wanted{}
	for i, p := range pointers {
		byObject[p.Object] = append(byObject[p.Object], wanted{p, &batches[i]})
	}

	var group errgroup.Group
	group.SetLimit(4 * parallelReads)
	for o, rest := range byObject {
		key := tail.Key{Stream: tail.Stream{Incarnation: s.Config.Owner.Restore, Broker: leader, ID: o.Stream},
			Sequence: o.Sequence}
		slices.SortFunc(rest, func(a, b wanted) int { return cmp.Compare(a.Position, b.Position) })
		for len(rest) > 0 {
			n := 1
			for n < len(rest) && rest[n].Position >= rest[n-1].end() && rest[n].Position-rest[n-1].end() <= maxSkipped {
				n++
			}
			near := rest[:n]
			group.Go(func() error { return readRange(ctx, s.Config.Bucket, key.String(), near) })
			rest = rest[n:]
		}
	}

	if err := group.Wait(); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		s.metrics.failedReads.Inc()
		s.Log.Info("a follower asks its leader for records that it could not read from the bucket", "leader", leader,
			"error", err)
	}
	return batches
}

// wanted is a slice, and where its batches go.
type wanted struct {
	bucketpath.Pointer
	into *[]byte
}

func (w wanted) end() int64 { return w.Position + w.Bytes }

func readRange(ctx context.Context, b objstore.Bucket, key string, near []wanted) error {
	at := near[0].Position
	body, err := objstore.Hedging{Bucket: b}.Get(ctx, key, at, near[len(near)-1].end()-at)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()

	for _, w := range near {
		batches := make([]byte, w.Bytes)
		if _, err = io.CopyN(io.Discard, body, w.Position-at); err == nil {
			_, err = io.ReadFull(body, batches)
		}
		stated := tail.Slice{BaseOffset: w.Base, EndOffset: w.End, Bytes: w.Bytes, CRC32C: w.CRC32C}
		if err = cmp.Or(err, stated.Check(batches)); err != nil {
			return &objstore.ObjectError{Op: "get", Key: key, Err: err}
		}
		*w.into, at = batches, w.end()
	}
	return nil
}
