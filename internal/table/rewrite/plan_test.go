package rewrite

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/iceberg"
	"varve/internal/test/testenv"
)

const (
	commitInterval = 30 * time.Second
	commitsPerDay  = int(24 * time.Hour / commitInterval)
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// A workload is what a simulated topic gets.
type workload struct {
	brokers, partitions int
	rows                int64 // per broker and commit
	bursty              bool  // up to 1,000 times as many
	skewed              bool  // timestamps are up to a year off
}

type simulation struct {
	files                 []table.File // below fullBytes
	full                  []table.File
	rows, rewritten       int64
	mostFiles, mostRanges int
}

func fileBytes(rows int64) int64 { return 3000 + 70*rows }

// simulate plays commits and their merges. It calls committed for each of both.
func simulate(w workload, commits int, committed func(now time.Time, add, remove []table.File)) (s simulation) {
	random, ends := rand.New(rand.NewPCG(1, 2)), make([]int64, w.partitions)
	for i := range commits {
		now := epoch.Add(time.Duration(i) * commitInterval)
		var fresh []table.File
		for broker := range w.brokers {
			f := table.File{Key: fmt.Sprint(i, "-", broker), Rows: w.rows, MaxTime: now}
			if w.bursty {
				f.Rows *= int64(math.Pow(1000, math.Pow(random.Float64(), 4)))
			}
			if w.skewed {
				f.MaxTime = now.Add(time.Duration(random.IntN(2*8760)-8760) * time.Hour)
			}
			f.Bytes, f.MinTime = fileBytes(f.Rows), f.MaxTime.Add(-commitInterval)
			led := (w.partitions - broker + w.brokers - 1) / w.brokers
			written := min(led, int(f.Rows))
			first := random.IntN(led - written + 1)
			for j := range written {
				p, n := (first+j)*w.brokers+broker, f.Rows/int64(written)
				f.Ranges = append(f.Ranges, table.Range{Partition: int32(p), Start: ends[p], End: ends[p] + n})
				ends[p] += n
			}
			fresh, s.rows = append(fresh, f), s.rows+f.Rows
		}
		committed(now, fresh, nil)
		s.files = append(s.files, fresh...)
		s.mostFiles = max(s.mostFiles, len(s.files))
		for _, group := range planMerges(s.files) {
			committed(now, []table.File{s.merge(group)}, group)
		}
	}
	return s
}

func (s *simulation) merge(group []table.File) table.File {
	out := table.File{Key: uuid.NewString(), MinTime: group[0].MinTime}
	for _, f := range group {
		out.Rows, out.Ranges = out.Rows+f.Rows, append(out.Ranges, f.Ranges...)
		out.MinTime = slices.MinFunc([]time.Time{out.MinTime, f.MinTime}, time.Time.Compare)
		out.MaxTime = slices.MaxFunc([]time.Time{out.MaxTime, f.MaxTime}, time.Time.Compare)
		s.files = slices.DeleteFunc(s.files, func(other table.File) bool { return other.Key == f.Key })
	}
	out.Bytes, out.Ranges = fileBytes(out.Rows), table.Normalize(out.Ranges)
	s.rewritten, s.mostRanges = s.rewritten+out.Rows, max(s.mostRanges, len(out.Ranges))
	if out.Bytes >= fullBytes {
		s.full = append(s.full, out)
	} else {
		s.files = append(s.files, out)
	}
	return out
}

// TestWeekOfCommitsLeavesFewFiles also bounds how often a row is written, and the ranges that Postgres has of a file.
func TestWeekOfCommitsLeavesFewFiles(t *testing.T) {
	t.Parallel()
	for i, w := range []workload{
		{brokers: 1, partitions: 1, rows: 1},
		{brokers: 3, partitions: 12, rows: 1000, skewed: true},
		{brokers: 1, partitions: 1, rows: 1_000_000},
		{brokers: 1, partitions: 6, rows: 100, bursty: true, skewed: true},
		{brokers: 3, partitions: 12, rows: 100, bursty: true},
		{brokers: 3, partitions: 1000, rows: 2},
		{brokers: 3, partitions: 1000, rows: 30_000},
	} {
		t.Run(fmt.Sprintf("%+v", w), func(t *testing.T) {
			if i > 2 {
				testenv.All(t)
			}
			t.Parallel()
			s := simulate(w, 7*commitsPerDay, func(time.Time, []table.File, []table.File) {})
			rewrites := float64(s.rewritten) / float64(s.rows)
			t.Logf("at most %d files beside %d full ones, with up to %d ranges; a row is rewritten %.1f times",
				s.mostFiles, len(s.full), s.mostRanges, rewrites)
			if s.mostFiles >= 200 || rewrites > 5 || s.mostRanges > 2*w.partitions {
				t.Error("that is too many")
			}

			var covered time.Duration
			for _, f := range slices.Concat(s.full, s.files) {
				if covered += f.MaxTime.Sub(f.MinTime); f.Bytes > maxBytes {
					t.Errorf("a file has %d bytes", f.Bytes)
				}
			}
			if !w.skewed && covered > 8*24*time.Hour {
				t.Errorf("the files overlap in time: together they cover %v", covered)
			}
		})
	}
}

// TestWeekOfCommitsKeepsMetadataSmall compares the metadata of all retained snapshots on the first day and the last.
func TestWeekOfCommitsKeepsMetadataSmall(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	change := commit.Change{Table: table.Table{Schema: table.BaseSchema()}, Retention: time.Hour}
	objects, retired := map[string][]byte{}, map[int64][]string{}
	change.Entries = func(m iceberg.Manifest) ([]iceberg.Entry, error) { return iceberg.ReadManifest(objects[m.Path]) }
	var peak [7]struct{ objects, bytes int }

	w := workload{brokers: 3, partitions: 12, rows: 100}
	simulate(w, len(peak)*commitsPerDay, func(now time.Time, add, remove []table.File) {
		change.Now, change.Nonce, change.Remove = now, uuid.New(), nil
		change.Add = func(yield func(iceberg.DataFile, error) bool) {
			for _, f := range add {
				yield(iceberg.NewDataFile(f.Key, f.Bytes, iceberg.Metrics{Rows: f.Rows}), nil)
			}
		}
		for _, f := range remove {
			change.Remove = append(change.Remove, f.Key)
		}
		v, err := commit.Plan(change)
		if err != nil {
			t.Fatal(err)
		}

		delete(objects, change.Table.MetadataKey)
		maps.Copy(objects, v.Objects)
		retired[v.Metadata.LastSequenceNumber] = v.Retired
		for sequence := v.Metadata.Snapshots[0].SequenceNumber; retired[sequence] != nil; sequence-- {
			for _, key := range retired[sequence] {
				delete(objects, key)
			}
			delete(retired, sequence)
		}
		change.Base, change.Manifests = v.Metadata, v.Manifests
		change.Table.MetadataKey, change.Table.Sequence = v.Key, v.Metadata.LastSequenceNumber

		day, bytes := &peak[now.Sub(epoch)/(24*time.Hour)], 0
		for _, data := range objects {
			bytes += len(data)
		}
		day.objects, day.bytes = max(day.objects, len(objects)), max(day.bytes, bytes)
	})
	t.Logf("the most metadata on each day: %+v", peak)
	if first, last := peak[0], peak[6]; last.objects > first.objects*5/4 || last.bytes > first.bytes*5/4 {
		t.Error("it grows")
	}
}

func TestDissimilarFilesAreMergedWhenThereAreTooMany(t *testing.T) {
	t.Parallel()
	var files []table.File
	for i := range maxSmall + 1 {
		files = append(files, table.File{Rows: int64(math.Pow(1.4, float64(i))), Bytes: int64(1000 - i)})
	}
	if groups := planMerges(files[:maxSmall]); groups != nil {
		t.Errorf("planned %v", groups)
	}
	if groups := planMerges(files); len(groups) != 1 || size(groups[0]) != size(files[len(files)-minSources:]) {
		t.Errorf("planned %v, not the smallest", groups)
	}
}

func TestRetentionBoundsItsCost(t *testing.T) {
	t.Parallel()
	files := []table.File{
		{Bytes: maxBytes, Ranges: []table.Range{{End: 1}}},
		{Bytes: maxBytes, Ranges: []table.Range{{Start: 1, End: 1e9}}},
		{Bytes: maxBytes, Ranges: []table.Range{{Partition: 1, End: 1}}},
	}
	var p retentionPlan
	var written int64
	for i := range commitsPerDay {
		now := epoch.Add(time.Duration(i) * commitInterval)
		p = planRetention(files, []table.Range{{End: int64(i + 2)}}, p.refilled, now)
		if written += size(p.cut); len(p.drop) != 1 || p.postponed == (len(p.cut) == 1) || i < 3 && p.postponed {
			t.Fatalf("plan %d is %+v", i, p)
		}
	}
	if written < 20e9 || written > 25e9 {
		t.Errorf("%d bytes are rewritten in a day", written)
	}
}

func TestRetentionPostponesOnlyCostlyRewrites(t *testing.T) {
	t.Parallel()
	for i, f := range []table.File{
		{Bytes: maxBytes, Ranges: []table.Range{{End: 21}}},
		{Bytes: maxBytes, Ranges: []table.Range{{End: 20}}},
		{Bytes: 1 << 20, Ranges: []table.Range{{End: 1000}}},
	} {
		p := planRetention([]table.File{f}, []table.Range{{End: 10}}, epoch.Add(2*cutBurst), epoch)
		if p.postponed != (i == 0) || len(p.cut) != min(i, 1) {
			t.Errorf("plan %d is %+v", i, p)
		}
	}
}
