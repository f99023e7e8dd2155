package tiering_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"reflect"
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering"
)

// transact appends a batch of a producer's transaction, and another one that belongs to none.
func (s *stack) transact(producer int64, sequence int32) {
	s.t.Helper()
	b := record.NewBuilder()
	b.ProducerID = producer
	b.ProducerEpoch = 0
	b.BaseSequence = sequence
	b.Transactional = true
	if _, err := s.partition.Append(b.Add(time.Now().UnixMilli(), nil, make([]byte, 100)).Build(), -1,
		time.Now()); err != nil {
		s.t.Fatal(err)
	}
	s.append(1000)
}

func (s *stack) abort(producer int64) {
	s.t.Helper()
	_, err := s.partition.AppendMarker(producer, 0, false, record.Marker{}, commitlog.MarkerOrder{}, time.Now())
	must(s.t, err)
	s.append(1000)
}

// get returns an object, nil if there is none.
func (s *stack) get(key string) []byte {
	s.t.Helper()
	body, err := s.bucket.Get(s.t.Context(), key, 0, -1)
	if errors.Is(err, tiering.ErrNotFound) {
		return nil
	}
	must(s.t, err)
	defer body.Close()
	data, err := io.ReadAll(body)
	must(s.t, err)
	return data
}

// spoil replaces an object by what f makes of it; nil: it is gone.
func (s *stack) spoil(key string, f func([]byte) []byte) {
	s.t.Helper()
	spoilt := f(s.get(key))
	err := s.bucket.Bucket.Delete(s.t.Context(), []string{key})
	if err == nil && spoilt != nil {
		err = s.bucket.Bucket.Put(s.t.Context(), key, bytes.NewReader(spoilt), tiering.PutOptions{
			Size: int64(len(spoilt)), CRC32C: crc32.Checksum(spoilt, castagnoli)})
	}
	must(s.t, err)
}

func gone([]byte) []byte { return nil }

func flipped(b []byte) []byte {
	b[len(b)/2] ^= 1
	return b
}

func cut(b []byte) []byte { return b[:len(b)-1] }

// report says that a segment is damaged, as varve tier verify does.
func (s *stack) report(row metadata.RemoteSegment) (refused string) {
	s.t.Helper()
	refused, err := s.store.ReportDamage(s.t.Context(), row.ID, "a test says so")
	must(s.t, err)
	return refused
}

// startUploaded starts a stack with three live segments: a transaction begins in the first one and
// is aborted in the second one. Nobody is at work when it returns.
func startUploaded(t *testing.T, adjust ...func(*tiering.Config)) (s *stack, live []metadata.RemoteSegment) {
	t.Helper()
	s = startStack(t, keepLocal, adjust...)
	s.transact(7, 0)
	s.transact(8, 0)
	s.seal()
	s.abort(7)
	s.transact(8, 1)
	s.abort(8)
	s.seal()
	s.produce(1000)
	s.awaitLive(3)
	return s, s.live()
}

// contents returns both objects of a segment.
func (s *stack) contents(row metadata.RemoteSegment) (log []byte, index *tiering.Bundle) {
	s.t.Helper()
	index, err := tiering.Decode(s.get(tiering.IdxKey(&row)))
	must(s.t, err)
	return s.object(row), index
}

// awaitHealed waits until another segment has taken the place of old, and checks that it has all
// that the old one had.
func (s *stack) awaitHealed(old metadata.RemoteSegment, log []byte,
	index *tiering.Bundle) (healed metadata.RemoteSegment) {
	s.t.Helper()
	s.runUntil(func() bool {
		for _, row := range s.live() {
			if row.BaseOffset == old.BaseOffset && row.ID != old.ID {
				healed = row
				return true
			}
		}
		return false
	})

	err := tiering.Verify(s.t.Context(), s.bucket, &healed, func(r io.Reader) io.Reader { return r })
	if got := s.object(healed); err != nil || !bytes.Equal(got, log) {
		s.t.Errorf("%v; %d bytes that were %d", err, len(got), len(log))
	}
	got, err := tiering.Decode(s.get(tiering.IdxKey(&healed)))
	must(s.t, err)
	if l := got.Lineage; l.Cause != metadata.CauseRepair || len(l.Replaces) != 1 || l.Replaces[0] != old.ID {
		s.t.Errorf("the lineage is %+v, want the repair of %s", l, old.ID)
	}
	got.Segment, got.Lineage = metadata.RemoteSegment{}, nil
	index.Segment, index.Lineage = metadata.RemoteSegment{}, nil
	if !reflect.DeepEqual(got, index) {
		s.t.Errorf("the index is\n%+v, and was\n%+v", got, index)
	}
	if healed.HasTxnIndex != old.HasTxnIndex || healed.MaxTimestamp != old.MaxTimestamp {
		s.t.Errorf("the row is\n%+v, and was\n%+v", healed, old)
	}
	return healed
}

// TestDamageInTheBucketIsHealed: whatever is damaged or missing of a live segment, another one with
// the same bytes and the same index takes its place, and the old objects go.
func TestDamageInTheBucketIsHealed(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	sound := func(b []byte) []byte { return b }
	for name, c := range map[string]struct {
		log, idx func([]byte) []byte
		onlyHere bool // no replica has the records
	}{
		"the segment is gone":                       {gone, sound, false},
		"a bit of the segment flipped":              {flipped, sound, false},
		"the segment was cut short":                 {cut, sound, false},
		"the index is gone":                         {sound, gone, false},
		"a bit of the index flipped":                {sound, flipped, false},
		"the index was cut short":                   {sound, cut, false},
		"both are gone":                             {gone, gone, false},
		"the index is gone, and no replica is left": {sound, gone, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, live := startUploaded(t)
			old := live[1]
			log := s.get(tiering.LogKey(&old))
			index, err := tiering.Decode(s.get(tiering.IdxKey(&old)))
			if err != nil || !old.HasTxnIndex {
				t.Fatalf("%v, transactions were aborted: %v", err, old.HasTxnIndex)
			}

			s.spoil(tiering.LogKey(&old), c.log)
			s.spoil(tiering.IdxKey(&old), c.idx)
			if c.onlyHere {
				if _, _, err := s.partition.Trim(live[2].EndOffset); err != nil {
					t.Fatal(err)
				}
			}
			s.report(old)
			s.awaitHealed(old, log, index)
			s.runUntil(func() bool {
				return len(s.objects()) == 2*len(live) && s.counted("varve_tier_healed_segments_total") == 1
			})
		})
	}
}

// TestASoundSegmentStays: a bit may have flipped on the way to a reader. The leader finds nothing
// wrong, and the report ends.
func TestASoundSegmentStays(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	s.report(live[1])
	s.runUntil(func() bool {
		damaged, err := s.store.DamagedSegments(t.Context(), metadata.RemoteSegment{}, 10)
		return err == nil && len(damaged) == 0
	})
	if now := s.live(); !reflect.DeepEqual(now, live) {
		t.Errorf("live: %+v", now)
	}
}

// TestWhatNobodyHasIsNotHealed: the records are on no disk any more. Who reports that learns so,
// and the segment stays, for its object may come back.
func TestWhatNobodyHasIsNotHealed(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	if _, _, err := s.partition.Trim(live[2].EndOffset); err != nil {
		t.Fatal(err)
	}
	s.spoil(tiering.LogKey(&live[1]), gone)
	s.report(live[1])
	s.runUntil(func() bool { return s.report(live[1]) != "" })
	if now := s.live(); !reflect.DeepEqual(now, live) {
		t.Errorf("live: %+v", now)
	}
}

// TestOtherRecordsHealNothing: the log has as many bytes at these offsets as the bucket had, but
// other ones. They do not take the place of what is lost.
func TestOtherRecordsHealNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.produce(1000)
	other := bytes.Clone(s.read(0, 10))
	other[len(other)-2] ^= 1
	binary.BigEndian.PutUint32(other[17:], crc32.Checksum(other[record.ChecksummedFrom:], castagnoli))
	s.uploadAs(other, 0, 10)
	lost := s.live()[0]
	s.spoil(tiering.LogKey(&lost), gone)
	s.report(lost)
	s.runUntil(func() bool { return s.report(lost) != "" || s.live()[0].ID != lost.ID })
	if now := s.live(); len(now) != 1 || now[0].ID != lost.ID {
		t.Errorf("live: %+v", now)
	}
}

// TestReadersReportDamage: a consumer reads a segment whose index is gone. The next one finds an
// index, although nobody has run varve tier verify.
func TestReadersReportDamage(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	if _, _, err := s.partition.Trim(live[2].EndOffset); err != nil {
		t.Fatal(err)
	}
	log, index := s.contents(live[2])
	s.spoil(tiering.IdxKey(&live[2]), gone)

	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	got := replay(t, reader, s.partition.Key(), live[2].BaseOffset, live[2].EndOffset, 1<<20)
	if !bytes.Equal(got, log) {
		t.Errorf("read %d bytes of %d", len(got), len(log))
	}
	s.runConcurrently()
	s.awaitHealed(live[2], log, index)
}

// TestANewLeaderHeals: the leader changes while the records are on their way to the bucket. What
// the old one uploads does not count, and the next one does it again.
func TestANewLeaderHeals(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	log, index := s.contents(live[1])
	s.spoil(tiering.LogKey(&live[1]), flipped)
	goOn := s.hang()
	s.report(live[1])
	s.runUntil(func() bool { return s.slow.puts.Load() > 0 })

	epoch := s.partition.LeaderEpoch()
	s.raiseEpochs()
	goOn()
	if healed := s.awaitHealed(live[1], log, index); healed.LeaderEpoch <= epoch {
		t.Errorf("healed in leader epoch %d, which ended with %d", healed.LeaderEpoch, epoch)
	}
}

// TestHealingIsInterrupted: whatever step fails, or ends without an answer, the segment is healed
// in the end, and no object stays that belongs to nobody.
func TestHealingIsInterrupted(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	steps := []string{"intent", "put log", "put idx", "stat log", "stat idx", "replace"}
	for i, step := range steps {
		for _, after := range []bool{false, true} {
			t.Run(step+map[bool]string{false: " fails", true: " ends without an answer"}[after], func(t *testing.T) {
				t.Parallel()
				s, live := startUploaded(t)
				log, index := s.contents(live[1])
				s.spoil(tiering.LogKey(&live[1]), gone)

				s.report(live[1])
				s.bucket.breakCall(i, after)
				s.run("repair-remote")
				if calls := s.bucket.calls(); calls[i] != step {
					t.Fatalf("%v, want %s as number %d", calls, step, i)
				}

				s.expireIntents()
				s.awaitHealed(live[1], log, index)
				s.runUntil(func() bool { return len(s.objects()) == 2*len(live) })
			})
		}
	}
}

// TestTheLastCopyStays: the disk has the only sound copy of a damaged segment. Local retention
// takes it when the bucket has it again, and not before.
func TestTheLastCopyStays(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	s.spoil(tiering.LogKey(&live[1]), gone)
	goOn := s.hang()
	s.report(live[1])
	s.runUntil(func() bool { return s.slow.puts.Load() > 0 })

	s.set("local.retention.ms", "1")
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == live[1].BaseOffset })
	s.passes(3)
	if start := s.partition.Offsets().LocalStart; start != live[1].BaseOffset {
		t.Errorf("the local log begins at %d, and nobody has the records from %d on", start, live[1].BaseOffset)
	}

	goOn()
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == live[2].EndOffset })
}

// TestTheLastCopyStaysWhileAnotherHeals: a segment turns out to be damaged while another one is on
// its way to the bucket, which may take hours. Its local copy stays all the same.
func TestTheLastCopyStaysWhileAnotherHeals(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	s.spoil(tiering.LogKey(&live[2]), gone)
	goOn := s.hang()
	s.report(live[2])
	s.runUntil(func() bool { return s.slow.puts.Load() > 0 })

	s.spoil(tiering.LogKey(&live[1]), gone)
	s.report(live[1])
	s.run("damage-check")
	s.set("local.retention.ms", "1")
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart >= live[1].BaseOffset })
	s.passes(3)
	if start := s.partition.Offsets().LocalStart; start != live[1].BaseOffset {
		t.Errorf("the local log begins at %d, and nobody has the records from %d on", start, live[1].BaseOffset)
	}

	goOn()
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == live[2].EndOffset })
}

// TestDamageWhereTheLogBegins: DeleteRecords has moved the log start into a damaged segment. The
// disk has all of it still, and it stays there until the bucket has it again.
func TestDamageWhereTheLogBegins(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	old := live[1]
	log, index := s.contents(old)
	start := old.BaseOffset + 1
	epoch := s.partition.LeaderEpoch()
	if _, err := s.store.RaiseLogStart(t.Context(), s.partition.Key(), 1, epoch, start); err != nil {
		t.Fatal(err)
	}
	must(t, s.partition.SetLogStart(start))

	s.spoil(tiering.LogKey(&old), gone)
	goOn := s.hang()
	s.report(old)
	s.runUntil(func() bool { return s.slow.puts.Load() > 0 || s.report(old) != "" })
	s.set("local.retention.ms", "1")
	s.passes(5)
	if first := s.partition.Log().FirstSegment(); first != old.BaseOffset {
		t.Errorf("the disk has records from %d on, and nobody has those from %d on", first, old.BaseOffset)
	}
	goOn()
	s.awaitHealed(old, log, index)
}

// TestLogsThatAreCutElsewhere: the segments of the leader's log are not those in the bucket.
func TestLogsThatAreCutElsewhere(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for i := range 4 {
		s.append(1000 + i)
		if i == 1 {
			s.seal()
		}
	}
	s.seal()
	log := s.read(10, 30)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.uploadAs(log, 10, 30)
	s.uploadAs(s.read(30, 40), 30, 40)
	old := s.live()[1]
	s.spoil(tiering.LogKey(&old), gone)
	s.report(old)
	s.runUntil(func() bool { return s.live()[1].ID != old.ID })
	if healed := s.live()[1]; !bytes.Equal(s.object(healed), log) {
		t.Errorf("%+v has other records than %+v", healed, old)
	}
}

// TestWhatIsDamage: only what the store has lost or changed is, not that it does not answer.
func TestWhatIsDamage(t *testing.T) {
	t.Parallel()
	s, live := startUploaded(t)
	row := live[0]
	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"none":          {nil, false},
		"gone":          {&tiering.ObjectError{Op: "get", Key: "k", Err: tiering.ErrNotFound}, true},
		"other bytes":   {&tiering.ObjectError{Op: "get", Key: "k", Err: tiering.ErrChecksum}, true},
		"a broken part": {&tiering.BundleError{Part: "head", Err: io.EOF}, true},
		"away":          {tiering.ErrUnavailable, false},
		"refused":       {&tiering.Refusal{Status: 403, Code: "AccessDenied"}, false},
		"broken off":    {io.ErrUnexpectedEOF, false},
	} {
		if got := tiering.Damaged(t.Context(), s.bucket, &row, c.err); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}

	s.spoil(tiering.LogKey(&row), cut)
	if !tiering.Damaged(t.Context(), s.bucket, &row, io.ErrUnexpectedEOF) {
		t.Error("an object that was cut short is not damaged")
	}
}
