package tiering_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/replica"
	"varve/tiering"
)

// mergingAtOnce has all segments count as old enough for a merge.
func mergingAtOnce(c *tiering.Config) {
	c.MergeRate = func() int64 { return 1 << 30 }
	c.Now = func() (time.Time, bool) { return time.Now().AddDate(12, 0, 0), true }
}

// tell appends a batch with one offset for each word of story, and seals the segment at each bar:
//
//   - a, b: a record in a transaction of that producer. -: a record outside of transactions.
//   - =: two records outside of transactions, in one batch with two offsets.
//   - a+, a!: the producer's commit marker, and its abort marker.
func (s *stack) tell(story string) {
	s.t.Helper()
	s.begin(story)
	eventually(s.t, func() bool { return s.partition.Offsets().LastStable == s.partition.Offsets().End })
}

// begin is tell for a story whose transactions may stay open.
func (s *stack) begin(story string) {
	s.t.Helper()
	sequences := map[byte]int32{}
	for word := range strings.FieldsSeq(story) {
		var err error
		switch producer := word[0]; {
		case word == "|":
			s.seal()
		case len(word) == 2:
			_, err = s.partition.AppendMarker(int64(producer), 0, false, record.Marker{Commit: word[1] == '+'},
				commitlog.MarkerOrder{}, time.Now())
		default:
			b := record.NewBuilder()
			if word == "=" {
				b.Add(time.Now().UnixMilli(), nil, nil)
			} else if word != "-" {
				b.ProducerID = int64(producer)
				b.ProducerEpoch = 0
				b.BaseSequence = sequences[producer]
				b.Transactional = true
				sequences[producer]++
			}
			_, err = s.partition.Append(b.Add(time.Now().UnixMilli(), nil, make([]byte, 100)).Build(), -1, time.Now())
		}
		must(s.t, err)
	}

	eventually(s.t, func() bool { return s.partition.Offsets().HighWatermark == s.partition.Offsets().End })
}

// spoilBatch changes so many bytes at the end of the batch at offset, in the log directory
// dir. It returns the file's path and its sound bytes.
func (s *stack) spoilBatch(dir string, offset int64, bytes int) (path string, sound []byte) {
	s.t.Helper()
	segments := s.partition.Log().Segments()
	i := slices.IndexFunc(segments, func(g commitlog.SegmentInfo) bool { return g.EndOffset > offset })
	path = filepath.Join(dir, s.partition.Log().Name(), fmt.Sprintf("%020d.log", segments[i].BaseOffset))
	sound, err := os.ReadFile(path)
	must(s.t, err)

	rotten := slices.Clone(sound)
	b, rest, _ := record.Split(rotten)
	for b.LastOffset() < offset {
		b, rest, _ = record.Split(rest)
	}
	for n := range bytes {
		b[len(b)-1-n] ^= 0x55
	}
	must(s.t, os.WriteFile(path, rotten, 0o644))
	return path, sound
}

// giveUp damages the local segments with these indexes, and has their repair count as tried. The
// result repairs the nth of them.
func (s *stack) giveUp(indexes ...int) (repair func(n int)) {
	s.t.Helper()
	l := s.partition.Log()
	var bases []int64
	var repairs []func()
	for _, i := range indexes {
		base := l.Segments()[i].BaseOffset
		path, sound := s.spoilBatch(l.DirPath(), base, 4)
		bases = append(bases, base)
		repairs = append(repairs, func() { s.putBack(path, sound) })
	}
	s.scrub()
	s.tier.GiveUpRepair(s.partition.Key(), bases...)
	return func(n int) { repairs[n]() }
}

func (s *stack) uploadOnce(borders ...int64) {
	s.t.Helper()
	if err := s.tier.UploadOnce(s.t.Context(), s.partition); err != nil || !slices.Equal(s.borders(), borders) {
		s.t.Fatalf("the bucket has %v, want %v: %v", s.borders(), borders, err)
	}
}

// wantCommitted takes all sealed segments off the disk, so that gaps are lost for good. Then it
// checks which offsets a consumer with read_committed gets from the bucket.
func (s *stack) wantCommitted(want ...int64) {
	s.t.Helper()
	end := s.partition.Offsets().End
	if _, _, err := s.partition.Trim(end); err != nil {
		s.t.Fatal(err)
	}
	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	s.checkCommitted(reader, s.partition.Key(), end, want)
}

// checkCommitted checks which offsets below end a consumer with read_committed gets of tp. The
// consumer begins at each offset, and gets as little and as much at a time as it can.
func (s *stack) checkCommitted(reader *tiering.Reader, tp metadata.TopicPartition, end int64, want []int64) {
	s.t.Helper()

	// The small reads come first, because an answer has only what is in memory.
	for _, maxBytes := range []int{1, 1 << 20} {
		for from := range end {
			var got []int64
			for next := from; next < end; {
				got, next = s.fetchCommitted(reader, tp, got, next, end, maxBytes)
			}
			rest := slices.DeleteFunc(slices.Clone(want), func(offset int64) bool { return offset < from })
			if !slices.Equal(got, rest) {
				s.t.Fatalf("from offset %d on, by %d bytes, a consumer gets %v, want %v", from, maxBytes, got, rest)
			}
		}
	}
}

// fetchCommitted adds to got what Kafka's consumers keep of one answer, and returns where they go
// on.
func (s *stack) fetchCommitted(reader *tiering.Reader, tp metadata.TopicPartition, got []int64, from, end int64,
	maxBytes int) (_ []int64, next int64) {
	s.t.Helper()
	slice, err := read(s.t, reader, tp, from, end, maxBytes)
	must(s.t, err)
	data, next := wholeBatches(s.t, collect(s.t, &slice))
	aborted, wait, err := reader.Aborted(tp, from, next, end)
	for ; wait != nil; aborted, wait, err = reader.Aborted(tp, from, next, end) {
		await(s.t, wait)
	}
	must(s.t, err)

	dropping := map[int64]bool{}
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		aborted = slices.DeleteFunc(aborted, func(a commitlog.AbortedTxn) bool {
			begun := a.FirstOffset <= b.LastOffset()
			dropping[a.ProducerID] = dropping[a.ProducerID] || begun
			return begun
		})
		if marker, isMarker, _ := record.ParseMarker(b); b.Control() && isMarker && !marker.Commit {
			delete(dropping, b.ProducerID())
		}
		if !b.Control() && !dropping[b.ProducerID()] {
			for offset := max(from, b.BaseOffset()); offset <= b.LastOffset(); offset++ {
				got = append(got, offset)
			}
		}
	}
	return got, next
}

// TestAbortsOutliveTheirGap: two damaged segments have the abort markers of earlier records.
// Uploads pass them, and some are repaired. Whatever is lost for good then, consumers get no
// aborted record, and all committed ones that the bucket has.
func TestAbortsOutliveTheirGap(t *testing.T) {
	t.Parallel()
	// Offsets:    0 1 2   3 4 5    6 7  8  9 10   11 12 13 14
	const story = "a c c+ | - b a! | - b! d d! - | a b a+ b+ |"
	for name, c := range map[string]struct {
		repaired           []int
		borders, committed []int64
	}{
		"both are lost":       {nil, []int64{0, 3, 11, 15}, []int64{1, 11, 12}},
		"the second is lost":  {[]int{0}, []int64{0, 3, 3, 6, 11, 15}, []int64{1, 3, 11, 12}},
		"the first is lost":   {[]int{1}, []int64{0, 3, 6, 11, 11, 15}, []int64{1, 6, 10, 11, 12}},
		"both are back again": {[]int{0, 1}, []int64{0, 3, 3, 6, 6, 11, 11, 15}, []int64{1, 3, 6, 10, 11, 12}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, keepLocal)
			s.tell(story)
			repair := s.giveUp(1, 2)
			s.uploadOnce(0, 3, 11, 15)
			for _, n := range c.repaired {
				repair(n)
			}
			s.uploadOnce(c.borders...)
			s.wantCommitted(c.committed...)
		})
	}
}

// TestAGapIsFilledBehindALostMarker: the first file of a gap is removed, and the second one is
// repaired. Its own abort must not end the search for the one whose marker is lost.
func TestAGapIsFilledBehindALostMarker(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.tell("a - | a! | b b! | a a+ |")
	repair := s.giveUp(1, 2)
	s.uploadOnce(0, 2, 5, 7)
	if _, _, err := s.partition.Trim(3); err != nil {
		t.Fatal(err)
	}
	repair(1)
	s.uploadOnce(0, 2, 3, 5, 5, 7)
	s.wantCommitted(1, 5)
}

// TestAFilledGapIsMerged: the merged segment lists a transaction twice. A fork that ends before the
// marker still cuts off the entries behind its end.
func TestAFilledGapIsMerged(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, mergingAtOnce)
	s.tell("a | - a! b b! | a a+ | - |")
	repair := s.giveUp(1)
	s.uploadOnce(0, 1, 5, 7, 7, 8)
	repair(0)
	s.uploadOnce(0, 1, 1, 5, 5, 7, 7, 8)
	s.tier.ForgetRows(s.partition.Key())
	s.tier.MergeOnce(t.Context())
	if len(s.live()) != 1 {
		t.Fatalf("the bucket has %v", s.borders())
	}

	bundle, err := tiering.Decode(s.get(tiering.IdxKey(&s.live()[0])))
	must(t, err)
	below, _ := commitlog.AppendAborted(nil, commitlog.AbortedBelow(bundle.TxnIndex, 2), 0, math.MaxInt64)
	if len(below) != 1 || below[0].ProducerID != 'a' {
		t.Errorf("the part below offset 2 lists %+v", below)
	}
	s.wantCommitted(1, 5, 7)
}

// TestForksAroundAGapHideItsAborts: the gap has the markers of two earlier transactions, and the
// beginning of a third one. A fork ends at each offset in turn, and none shows an aborted record.
func TestForksAroundAGapHideItsAborts(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	// Offsets: 0 to 2, the gap 3 to 5, 6 to 12, 13 and 14.
	s.tell("a c - | a! c+ b | = a b b! a+ - | d d! |")
	s.giveUp(1)
	s.uploadOnce(0, 3, 6, 13, 13, 15)
	forker := tiering.NewForker(s.bucket, s.store, 24*time.Hour)
	defer forker.Close()

	// Forks that end at seenFrom[offset] or later show that record. The commit of offset 1 lies in
	// the gap. Readers know of it from the last stable offset in the entry of the abort at 10.
	seenFrom := map[int64]int64{1: 11, 2: 3, 6: 7, 7: 8, 8: 12, 12: 13}
	for end := int64(1); end <= 15; end++ {
		t.Logf("the fork ends at offset %d", end)
		tp := metadata.TopicPartition{TopicID: uuid.New()}
		branch, err := forker.Branch(t.Context(), s.live(), 0, end, tp.TopicID, "fork")
		must(t, err)
		must(t, branch.Store(t.Context(), s.bucket, uuid.New()))
		rows := &manifest{}
		for _, c := range branch.Copies {
			rows.add(c.To)
		}
		forks := &manifests{}
		forks.Store(tp, rows)

		want := slices.DeleteFunc(slices.Sorted(maps.Keys(seenFrom)), func(at int64) bool { return seenFrom[at] > end })
		reader := tiering.NewReader(tiering.New(tiering.Config{Bucket: s.bucket, Manifest: forks}),
			tiering.ReaderConfig{Bucket: s.bucket})
		t.Cleanup(reader.Close)
		s.checkCommitted(reader, tp, rows.end(), want)
	}
}

// recovered is a partition whose log has been through a recovery.
type recovered struct {
	*replica.Partition
	log *commitlog.Log
}

func (r recovered) Log() *commitlog.Log { return r.log }

// recoverWithout returns the partition with a copy of its log. So many bytes of the batch at offset
// are wrong, and recovery has made all indexes and snapshots anew.
func (s *stack) recoverWithout(offset int64, bytes int) recovered {
	s.t.Helper()
	from := s.partition.Log()
	root := s.t.TempDir()
	must := func(err error) {
		s.t.Helper()
		must(s.t, err)
	}
	open := func() (*commitlog.Dir, *commitlog.Log) {
		dir, err := commitlog.OpenDir(root, commitlog.DirOptions{NodeID: 1})
		must(err)
		l, err := dir.OpenLog(from.Name(), s.partition.Key().TopicID, commitlog.DefaultConfig(), func(int64) {})
		must(err)
		return dir, l
	}

	dir, l := open()
	for _, segment := range from.Segments()[:from.Sealed()] {
		must(l.AppendReplicated(s.read(segment.BaseOffset, segment.EndOffset), s.partition.LeaderEpoch()))
		must(l.Roll())
	}
	must(dir.SaveHighWatermarks(map[string]int64{l.Name(): l.End()}))
	must(dir.Close())

	path, _ := s.spoilBatch(root, offset, bytes)
	files, err := filepath.Glob(filepath.Join(filepath.Dir(path), "0*"))
	must(err)
	for _, file := range files {
		if filepath.Ext(file) != ".log" {
			must(os.Remove(file))
		}
	}

	dir, l = open()
	s.t.Cleanup(func() { _ = dir.Close() })
	if at, lacking := l.Lacking(); !lacking || at != offset {
		s.t.Fatalf("the log lacks offset %d: %t", at, lacking)
	}
	s.tier.GiveUpRepair(s.partition.Key(), l.Damaged()[0].BaseOffset)
	return recovered{s.partition, l}
}

// TestUploadsPassWhatRecoveryCouldNotRead: a batch in the second segment is damaged when the log is
// opened. Uploads go on up to the first segment whose transaction index may depend on that batch.
// Later a replica with a sound log leads, and consumers get exactly the committed records.
func TestUploadsPassWhatRecoveryCouldNotRead(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, c := range map[string]struct {
		story     string
		lost      int64
		bytes     int
		reach     int64 // of the uploads
		committed []int64
	}{
		"no transactions":           {"- | - - | - | - |", 1, 4, 5, []int64{0, 1, 2, 3, 4}},
		"an abort before it":        {"a | a! - - | a a+ |", 2, 4, 6, []int64{2, 3, 4}},
		"a marker since":            {"- | a - | a a+ | a a! |", 1, 4, 7, []int64{0, 1, 2, 3}},
		"no sequence is missing":    {"a a+ | - - | a a! | b b! |", 2, 4, 8, []int64{0, 2, 3}},
		"a single byte is wrong":    {"a | a! - | a a+ |", 1, 1, 5, []int64{2, 3}},
		"it may begin an abort":     {"- | a - | b b! | a! |", 1, 4, 5, []int64{0, 2}},
		"a sequence is missing":     {"- | a - | - | a a! |", 1, 4, 4, []int64{0, 2, 3}},
		"it may end an earlier one": {"a | a! - | a a+ |", 1, 4, 1, []int64{2, 3}},
		"it may end one in the gap": {"- | a a+ - | - | a a! |", 2, 4, 5, []int64{0, 1, 3, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, keepLocal)
			s.tell(c.story)
			err := s.tier.UploadOnce(t.Context(), s.recoverWithout(c.lost, c.bytes))
			rows := s.live()
			last := rows[len(rows)-1]
			waits := c.reach < s.partition.Offsets().End
			if last.EndOffset != c.reach || waits != errors.Is(err, tiering.ErrDoubtful) || !waits && err != nil {
				t.Fatalf("the bucket has %v, want it to end at %d: %v", s.borders(), c.reach, err)
			}

			bundle, err := tiering.Decode(s.get(tiering.IdxKey(&last)))
			must(t, err)
			if want := c.bytes > 1 && len(rows) > 1; bundle.MayLackOpen != want {
				t.Errorf("the last bundle says that it may lack an open transaction: %t", !want)
			}

			must(t, s.tier.UploadOnce(t.Context(), s.partition))
			s.wantCommitted(c.committed...)
		})
	}
}

// TestARepairBringsADoubtToLight: recovery could not read the only record of a transaction. Its
// abort marker rots later, and uploads pass both. The marker's segment is repaired, but its index
// lacks the transaction, and so it stays out of the bucket.
func TestARepairBringsADoubtToLight(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.tell("- | a - | - | a! - | - |")
	p := s.recoverWithout(1, 4)
	path, sound := s.spoilBatch(p.log.DirPath(), 4, 4)
	s.tier.GiveUpRepair(p.Key(), 1, 4)
	upload := func() {
		t.Helper()
		err := errors.Join(p.log.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }),
			s.tier.UploadOnce(t.Context(), p))
		if got := s.borders(); err != nil || !slices.Equal(got, []int64{0, 1, 3, 4, 6, 7}) {
			t.Fatalf("the bucket has %v: %v", got, err)
		}
	}
	upload()

	must(t, os.WriteFile(path, sound, 0o644))
	upload()
	if damaged := p.log.Damaged(); len(damaged) != 1 {
		t.Errorf("damaged: %+v, want only what recovery has met", damaged)
	}
}
