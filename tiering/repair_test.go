package tiering_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/tiering"
)

// rot inverts a bit of a local segment's file and has it found; the path of the file and what was
// in it are returned.
func (s *stack) rot(segment commitlog.SegmentInfo) (path string, sound []byte) {
	s.t.Helper()
	log := s.partition.Log()
	files, err := filepath.Glob(filepath.Join(log.DirPath(), log.Name(), "*.log"))
	must(s.t, err)
	for _, path = range files {
		if sound, err = os.ReadFile(path); err != nil {
			s.t.Fatal(err)
		}
		if int64(len(sound)) == segment.Bytes {
			break
		}
	}

	rotten := bytes.Clone(sound)
	rotten[len(rotten)/2] ^= 4
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	must(s.t, err)
	if _, err := file.WriteAt(rotten, 0); err != nil {
		s.t.Fatal(err)
	}
	must(s.t, file.Close())
	return path, sound
}

func (s *stack) scrub() {
	s.t.Helper()
	must(s.t, s.partition.Log().Scrub(time.Now().Add(time.Hour), func(int) error { return nil }))
}

var keepLocal = map[string]string{"local.retention.ms": "-1", "local.retention.bytes": "-1", "retention.ms": "-1"}

// TestADamagedCopyIsRepairedFromTheBucket: a local segment that rots while it is live in the bucket
// has its bytes back after the next pass.
func TestADamagedCopyIsRepairedFromTheBucket(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for i := range 3 {
		s.produce(1000 + 100*i)
	}
	s.awaitLive(3)
	path, sound := s.rot(s.partition.Log().Segments()[1])
	s.scrub()
	if n := len(s.partition.Log().Damaged()); n != 1 {
		t.Fatalf("%d segments are damaged", n)
	}
	s.runUntil(func() bool { return len(s.partition.Log().Damaged()) == 0 })

	// The new file gets its name a moment after the log reads from it.
	s.runUntil(func() bool {
		got, err := os.ReadFile(path)
		return err == nil && bytes.Equal(got, sound)
	})
}

// TestARepairThatHangsIsTriedAgain: the store falls silent in the middle. The next pass has the
// segment's bytes.
func TestARepairThatHangsIsTriedAgain(t *testing.T) {
	t.Parallel()
	var cfg tiering.Config
	s := startStack(t, keepLocal, func(c *tiering.Config) { cfg = *c })
	s.produce(1000)
	s.uploadAs(s.read(0, 10), 0, 10)
	s.rot(s.partition.Log().Segments()[0])
	s.scrub()
	s.bucket.Bucket = silent{s.slow.Bucket}
	if err := s.hasty(cfg).RepairOnce(t.Context(), s.partition); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	s.bucket.Bucket = s.slow.Bucket
	s.runUntil(func() bool { return len(s.partition.Log().Damaged()) == 0 })
}

// TestDamageIsNotUploaded: what rots before its upload never reaches the bucket, whether it was
// found before or not; after the file is restored the segment is uploaded.
func TestDamageIsNotUploaded(t *testing.T) {
	t.Parallel()
	for name, known := range map[string]bool{"found by the upload": false, "known before": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, keepLocal)
			for i := range 3 {
				s.produce(1000 + 100*i)
			}

			path, sound := s.rot(s.partition.Log().Segments()[1])
			if known {
				s.scrub()
			}
			s.runConcurrently()
			eventually(t, func() bool { return len(s.live()) == 2 && len(s.partition.Log().Damaged()) == 1 })
			must(t, os.WriteFile(path, sound, 0o644))
			s.scrub()
			eventually(t, func() bool { return len(s.live()) == 3 })

			for _, row := range s.live() {
				got := s.object(row)
				sum, err := tiering.Summarize(bytes.NewReader(got), commitlog.SegmentInfo{BaseOffset: row.BaseOffset,
					EndOffset: row.EndOffset, Bytes: int64(len(got))}, nil)
				if err != nil || sum.CRC32C != row.LogCRC32C {
					t.Errorf("[%d, %d): %v", row.BaseOffset, row.EndOffset, err)
				}
			}
		})
	}
}

// TestARottenObjectRepairsNothing: the bucket's copy is checked by the manifest's checksum before
// it takes the place of a local one.
func TestARottenObjectRepairsNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.produce(1000)
	s.awaitLive(1)
	row := s.live()[0]
	path, sound := s.rot(s.partition.Log().Segments()[0])

	// The object becomes a sound batch, but another one than was uploaded.
	rotten := bytes.Clone(sound)
	rotten[len(rotten)-2] ^= 1
	binary.BigEndian.PutUint32(rotten[17:], crc32.Checksum(rotten[record.ChecksummedFrom:], castagnoli))
	key := tiering.LogKey(&row)
	must(t, errors.Join(s.bucket.Delete(t.Context(), []string{key}),
		s.bucket.Put(t.Context(), key, bytes.NewReader(rotten), tiering.PutOptions{Size: int64(len(rotten)),
			CRC32C: crc32.Checksum(rotten, castagnoli)})))

	before, err := os.ReadFile(path)
	must(t, err)
	s.scrub()
	calls := len(s.bucket.calls())
	s.produce(2000)
	s.runUntil(func() bool { return len(s.live()) == 2 && len(s.bucket.calls()) > calls }) // a pass went by
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(before, after) ||
		len(s.partition.Log().Damaged()) != 1 {
		t.Errorf("repaired by a rotten object: %v, damaged %v", err, s.partition.Log().Damaged())
	}
}
