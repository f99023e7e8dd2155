package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket"
	"varve/internal/test/testfault"
	"varve/metadata"
	"varve/tiering"
	segments "varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
	"varve/tiering/internal/tier"
)

// A bucketEnd is a partition with a segment for each of the offsets 0 to 3, and a tail with offset 4. Producer 5 is
// idempotent, and has written offset 0. Producer 7 begins a transaction at offset 1, and aborts it.
type bucketEnd struct {
	tiering.Manifest // what is not needed panics
	tier.Store

	t      *testing.T
	memory *testfault.Memory
	bucket tiering.Bucket // memory, with the test's faults
	rows   []metadata.RemoteSegment
	reset  bool // a restore has not found the last segment
	rank   int  // of the incarnation that reads the tail, which is of rank 0
}

var (
	endPartition = metadata.TopicPartition{TopicID: uuid.UUID{1}}
	endEpochs    = []commitlog.EpochEntry{{Epoch: 1}, {Epoch: 4, StartOffset: 3}}
)

func endBatch(offset, abortAt int64) record.Batch {
	b := record.NewBuilder()
	if offset < 2 {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 5+2*offset, 0, 0, offset == 1
	}
	batch := b.Add(1, nil, make([]byte, 200)).Build()
	if offset == abortAt {
		batch = record.NewMarker(7, 0, record.Marker{}, 1)
	}
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(segment.EpochAt(endEpochs, offset))
	return batch
}

func newBucketEnd(t *testing.T, abortAt int64) *bucketEnd {
	e := &bucketEnd{t: t, memory: &testfault.Memory{}}
	e.bucket = e.memory
	var producers []byte
	for offset := range int64(4) {
		b := e.put(e.memory, offset, offset+1, endBatch(offset, abortAt), producers)
		e.rows = append(e.rows, b.Segment)
		producers = b.Producers
	}

	o := tail.Object{Topics: []tail.Topic{{ID: endPartition.TopicID, Name: "t", Partitions: 1, ReplicationFactor: 1}},
		Slices: []tail.Slice{{TopicID: endPartition.TopicID, LeaderEpoch: 4, Epochs: endEpochs, BaseOffset: 4,
			EndOffset: 5, Batches: endBatch(4, abortAt)}}}
	data, err := o.Encode()
	must(t, err)
	e.memory.Store(tail.Key{}.String(), data)
	return e
}

// put stores a segment. before is the producer snapshot at base.
func (e *bucketEnd) put(to *testfault.Memory, base, end int64, data, before []byte) *segment.Built {
	log := bytes.NewReader(data)
	x, err := commitlog.MakeIndexes(log, log.Size(), base, before, 4096)
	must(e.t, err)
	row := metadata.RemoteSegment{TopicPartition: endPartition, BaseOffset: base, EndOffset: end, LogBytes: log.Size()}
	b, err := segment.Build(segment.Source{Log: log, Bundle: segment.Bundle{Topic: "t", Segment: row,
		TxnIndex: x.TxnIndex, Producers: x.ProducerSnapshot, LeaderEpochs: segment.EpochsBelow(endEpochs, end)}})
	must(e.t, err)

	idx := b.Encode()
	b.Segment.IdxBytes = int64(len(idx))
	to.Store(tiering.IdxKey(&b.Segment), idx)
	to.Store(tiering.LogKey(&b.Segment), data)
	return b
}

func (e *bucketEnd) LiveSegments(_ context.Context, _ metadata.TopicPartition, from int64,
	_ int) ([]metadata.RemoteSegment, error) {
	return slices.Clone(e.rows[segments.SegmentOf(e.rows, from):]), nil
}

func (e *bucketEnd) DamagedSegments(context.Context, metadata.RemoteSegment, int) ([]metadata.RemoteSegment, error) {
	return nil, nil
}

func (e *bucketEnd) IsMissingSinceRestore(context.Context, uuid.UUID) (bool, error) {
	return e.reset, nil
}

func (e *bucketEnd) idx(i int) string { return tiering.IdxKey(&e.rows[i]) }

func (e *bucketEnd) log(i int) string { return tiering.LogKey(&e.rows[i]) }

func (e *bucketEnd) lose(keys ...string) { must(e.t, e.memory.Delete(e.t.Context(), keys)) }

// fail has reads of an object fail. A broken connection does so after the first bytes.
func (e *bucketEnd) fail(key string, err error) {
	e.bucket = badLine{e.bucket, key, err, errors.Is(err, io.ErrUnexpectedEOF)}
}

// hangsUpOnRanges closes the connection instead of responding with a range of one object.
type hangsUpOnRanges struct {
	tiering.Bucket
	key string
}

func (b hangsUpOnRanges) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if key == b.key && length >= 0 {
		return nil, &tiering.ObjectError{Op: "get", Key: key, Err: io.EOF}
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

// becomeClone leaves the last two segments only in a source that has merged them. Reads of it fail with err.
func (e *bucketEnd) becomeClone(abortAt int64, err error) {
	before, failed := segments.EndReader{Bucket: e.memory}.ProducersBehind(e.t.Context(), e.rows[:2])
	must(e.t, failed)
	merged := &testfault.Memory{}
	e.put(merged, 2, 4, slices.Concat(endBatch(2, abortAt), endBatch(3, abortAt)), before)
	e.lose(e.idx(2), e.log(2), e.idx(3), e.log(3))

	var source tiering.Bucket = merged
	if err != nil {
		source = badLine{Bucket: merged, only: ".log", err: err}
	}
	e.bucket = bucket.New(bucket.Config{Source: bucket.Of(source), InSource: func(string) bool { return false },
		Open: func(context.Context) (tiering.Bucket, error) { return e.memory, nil }})
}

func (e *bucketEnd) manager() *tiering.Manager {
	return tiering.New(tiering.Config{Bucket: e.bucket, Manifest: e, Ledger: e})
}

// What a caller does.
const (
	continues  = "continues"         // exactly as with a sound index
	forgets    = "forgets producers" // and continues
	copiesAll  = "copies from the leader"
	leavesTail = "leaves the tail out"
	lacksState = "fails for lost objects"
	retries    = "fails, and does not blame the objects"
)

func (e *bucketEnd) describe(at int64, epochs []commitlog.EpochEntry, snapshot []byte, err error) string {
	switch {
	case errors.Is(err, segments.ErrNoState):
		return lacksState
	case err != nil:
		return retries
	case at == 0:
		return copiesAll
	}

	producers, err := commitlog.ReadSnapshot(snapshot)
	must(e.t, err)
	if !slices.ContainsFunc(producers, func(p commitlog.ProducerInfo) bool { return p.ProducerID == 5 }) {
		return forgets
	}
	slices.SortFunc(producers, func(a, b commitlog.ProducerInfo) int { return int(a.ProducerID - b.ProducerID) })
	return fmt.Sprintf("at %d: %v %+v", at, epochs, producers)
}

// replay is what a takeover and a restore do with the tail. It knows only the last segment.
func (e *bucketEnd) replay() string {
	x, err := tiering.ReadReplayIndex(e.t.Context(), tiering.ReplayConfig{Bucket: e.bucket, Segments: e, Restores: e,
		Rank: func(uuid.UUID) (int, bool) { return 0, true }})
	must(e.t, err)

	result := leavesTail
	publish := func(_ context.Context, _ *tiering.ReplayTarget, b *segment.Built) error {
		result = e.describe(b.Segment.EndOffset, b.LeaderEpochs, b.Producers, nil)
		if result != forgets {
			result += fmt.Sprintf(", aborts %x", b.TxnIndex)
		}
		return nil
	}
	target := &tiering.ReplayTarget{TopicPartition: endPartition, Live: e.rows[len(e.rows)-1:], Rank: e.rank}
	err = x.Replay(e.t.Context(), []*tiering.ReplayTarget{target},
		tiering.ReplayOptions{Dir: e.t.TempDir(), Publish: publish})
	if err != nil {
		return e.describe(0, nil, nil, err)
	}
	must(e.t, target.Err)
	return result
}

// fork describes the last segment of a fork, which has a marker for an open transaction.
func (e *bucketEnd) fork() string {
	forker := tiering.NewForker(e.bucket, e, time.Hour)
	defer forker.Close()
	branch, err := forker.Branch(e.t.Context(), e.rows, 0, 4, uuid.UUID{2}, "fork")
	if err != nil {
		return e.describe(0, nil, nil, err)
	}
	last := branch.Copies[len(branch.Copies)-1].To
	return fmt.Sprintf("at %d: checksum %x", last.EndOffset, last.LogCRC32C)
}

var endCallers = [...]string{"a takeover", "a follower", "a new replica", "the tail's replay", "a fork"}

// endResults has an entry for each of endCallers.
type endResults [len(endCallers)]string

func (e *bucketEnd) results() endResults {
	ctx := e.t.Context()
	return endResults{
		e.describe(e.manager().Restored(ctx, endPartition)),
		e.describe(e.manager().StateAt(ctx, endPartition, 4)),
		e.describe(e.manager().ReplicaStart(ctx, endPartition, 0)),
		e.replay(),
		e.fork(),
	}
}

func TestTheStateAtTheBucketsEnd(t *testing.T) {
	t.Parallel()
	const inSegment, inTail = 2, 4 // where the abort is
	var (
		archived = &tiering.Refusal{Status: 403, Code: "InvalidObjectState"}
		denied   = &tiering.Refusal{Status: 403, Code: "AccessDenied"}

		computed    = endResults{continues, continues, copiesAll, continues, continues}
		lost        = endResults{lacksState, lacksState, copiesAll, leavesTail, lacksState}
		unreachable = endResults{retries, retries, retries, retries, retries}
		interrupted = endResults{retries, retries, copiesAll, retries, retries}
	)
	for name, c := range map[string]struct {
		abortAt int64
		want    endResults
		spoil   func(e *bucketEnd)
	}{
		"missing":       {inTail, computed, func(e *bucketEnd) { e.lose(e.idx(3)) }},
		"three missing": {inTail, computed, func(e *bucketEnd) { e.lose(e.idx(1), e.idx(2), e.idx(3)) }},
		"all missing":   {inSegment, computed, func(e *bucketEnd) { e.lose(e.idx(0), e.idx(1), e.idx(2), e.idx(3)) }},
		"damaged":       {inTail, computed, func(e *bucketEnd) { e.memory.Damage(e.idx(3)) }},
		"cut short":     {inTail, computed, func(e *bucketEnd) { e.memory.Store(e.idx(3), []byte("V")) }},
		"archived":      {inSegment, computed, func(e *bucketEnd) { e.fail(e.idx(3), archived) }},
		"unreachable":   {inTail, unreachable, func(e *bucketEnd) { e.fail(e.idx(3), syscall.ECONNREFUSED) }},
		"broken off":    {inTail, unreachable, func(e *bucketEnd) { e.fail(e.idx(3), io.ErrUnexpectedEOF) }},
		"denied":        {inTail, unreachable, func(e *bucketEnd) { e.fail(e.idx(3), denied) }},

		"archived in a transaction":  {inTail, lost, func(e *bucketEnd) { e.fail(e.idx(3), archived) }},
		"missing with the records":   {inTail, lost, func(e *bucketEnd) { e.lose(e.idx(3), e.log(3)) }},
		"merged by a clone's source": {inTail, computed, func(e *bucketEnd) { e.becomeClone(inTail, nil) }},
		"in an unreachable source":   {inTail, interrupted, func(e *bucketEnd) { e.becomeClone(inTail, denied) }},

		"missing, and the records are damaged": {inTail, lost, func(e *bucketEnd) {
			e.lose(e.idx(3))
			e.memory.Damage(e.log(3))
		}},
		"missing, and the records break off": {inTail, interrupted, func(e *bucketEnd) {
			e.lose(e.idx(3))
			e.fail(e.log(3), io.ErrUnexpectedEOF)
		}},
		"missing, and the store hangs up": {inTail, interrupted, func(e *bucketEnd) {
			e.lose(e.idx(3))
			e.bucket = hangsUpOnRanges{e.bucket, e.log(3)}
		}},
		"missing, and the records end with the connection": {inTail, interrupted, func(e *bucketEnd) {
			e.lose(e.idx(3))
			e.bucket = badLine{e.bucket, e.log(3), fmt.Errorf("connection closed: %w", io.EOF), true}
		}},
		"missing, and the one before is unreachable": {inTail, interrupted, func(e *bucketEnd) {
			e.lose(e.idx(3))
			e.fail(e.idx(2), syscall.ECONNREFUSED)
		}},
		"withdrawn before the tail": {inTail, endResults{forgets, forgets, copiesAll, forgets, lacksState},
			func(e *bucketEnd) { e.rows[3].IdxBytes, e.reset = 0, true }},
		"withdrawn after the tail": {inTail, endResults{forgets, forgets, copiesAll, leavesTail, lacksState},
			func(e *bucketEnd) { e.rows[3].IdxBytes, e.reset, e.rank = 0, true, 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // for the pauses between attempts
				e := newBucketEnd(t, c.abortAt)
				sound := e.results()
				c.spoil(e)
				for i, got := range e.results() {
					if got == sound[i] && strings.HasPrefix(got, "at ") {
						got = continues
					}
					if got != c.want[i] {
						t.Errorf("%s: %q, want %q; with a sound index: %q", endCallers[i], got, c.want[i], sound[i])
					}
				}
			})
		})
	}
}

func TestALostIndexBehindAGapReopensNoTransaction(t *testing.T) {
	t.Parallel()
	e := newBucketEnd(t, 2)
	e.lose(e.idx(3))
	e.rows = slices.Delete(e.rows, 2, 3) // with the marker

	end, _, producers, err := e.manager().Restored(t.Context(), endPartition)
	if err != nil || end != 4 || segment.IsOpenBelow(producers, end) {
		t.Errorf("the log continues at %d with the producers %x (%v)", end, producers, err)
	}
	if got := e.describe(e.manager().StateAt(t.Context(), endPartition, 4)); got != lacksState {
		t.Errorf("a follower %s", got)
	}
}
