package buckets

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"varve/internal/bucket"
	"varve/internal/bucket/objstore"
	"varve/internal/bucket/probe"
	"varve/internal/bucket/softdelete"
)

// purgeTimeout bounds the deletion of a few versions, which also follows an interrupt.
const purgeTimeout = 10 * time.Second

// VersionsAreHeld tells the operator what it means that old versions cannot be deleted.
const VersionsAreHeld = "no erasure can be complete. If Object Lock is the cause, every tail object is also kept " +
	"and billed for the whole retention"

// Findings are what varve bucket check and varve doctor say of a store. After a step has failed, only Steps and
// KeepsVersions are known.
type Findings struct {
	Steps         []CheckStep
	KeepsVersions bool
	// SoftDeleteUntil is until when soft delete keeps an object that is deleted now; zero: there is none.
	SoftDeleteUntil time.Time
	// Erasure is why an erasure could not list, read or delete old versions, or nil.
	Erasure error
	// CanFence counts unless FenceErr has kept it from being known.
	CanFence bool
	FenceErr error
}

// Examine tries out all that Varve does with h, and deletes the objects and versions that it has made for that.
func Examine(ctx context.Context, h *bucket.Handle) (found Findings) {
	probes := &probeRecorder{Bucket: h}
	defer probes.purge(ctx, h)

	found.Steps = Check(ctx, probes)
	found.KeepsVersions = KeepsVersions(ctx, h)
	if slices.ContainsFunc(found.Steps, func(s CheckStep) bool { return s.Err != nil }) {
		return found
	}

	until, err := softdelete.Probe(ctx, h)
	found.SoftDeleteUntil = until
	found.Erasure = cmp.Or(CheckVersions(ctx, h), err)
	found.CanFence, found.FenceErr = CanFence(ctx, probes)
	return found
}

// TakeoverProblem returns why the store is not known to support takeovers after a crash, or nothing. describe gives the
// text of an error.
func (f Findings) TakeoverProblem(describe func(error) string) string {
	switch {
	case f.FenceErr != nil:
		return "it is not known whether the store can fence a broker: " + describe(f.FenceErr)
	case !f.CanFence:
		return CannotFence
	}
	return ""
}

// A probeRecorder remembers the keys that are put through it. It is not safe for concurrent use.
type probeRecorder struct {
	objstore.Bucket
	keys []string
}

func (r *probeRecorder) Put(ctx context.Context, key string, body io.ReaderAt, o objstore.PutOptions) error {
	if !slices.Contains(r.keys, key) {
		r.keys = append(r.keys, key)
	}
	return r.Bucket.Put(ctx, key, body, o)
}

// purge deletes the old versions that the probes have left in h.
func (r *probeRecorder) purge(ctx context.Context, h *bucket.Handle) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), purgeTimeout)
	defer cancel()
	for _, key := range r.keys {
		_, _ = probe.Purge(ctx, h, key) // the findings have what the store refuses
	}
}
