package segment

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"

	"varve/internal/bucket/objstore"
)

// events returns text that the levels compress differently.
func events(size int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	var out []byte
	for len(out) < size {
		out = fmt.Appendf(out, `{"user":"u%d","page":"/items/%d","ms":%d}`, random.IntN(5000), random.IntN(300),
			random.IntN(900))
	}
	return out
}

func TestEachLevelGivesTheSegmentBack(t *testing.T) {
	t.Parallel()
	objects := map[Level][]byte{}
	for _, level := range []Level{DefaultLevel, FastestLevel} {
		b, log := buildOf(t, events(1500<<10), noise(100), events(5000))
		spool, err := b.Compress(t.Context(), level, func(int64) (ScratchFile, error) {
			return os.CreateTemp(t.TempDir(), "")
		}, nil)
		noError(t, err)
		object := make([]byte, b.Segment.StoredBytes)
		noError(t, readFullAt(spool, object, 0))
		spool.Close()

		checkWithZstd(t, object, log)
		if b.StoredCRC32C != crc32.Checksum(object, objstore.Castagnoli) {
			t.Errorf("%v: the bundle has another checksum than the object", level)
		}
		objects[level] = object
	}

	if bytes.Equal(objects[DefaultLevel], objects[FastestLevel]) {
		t.Error("the level makes no difference")
	}
	effort := TotalEffort()
	if effort.Bytes == 0 || runtime.GOOS == "linux" && min(effort.Default, effort.Fastest) == 0 {
		t.Errorf("not all is counted: %+v", effort)
	}
}

func TestSamplingEndsWithItsVerdict(t *testing.T) {
	t.Parallel()
	reads := &countedReads{ReaderAt: bytes.NewReader(prose(10 << 20))}
	worth, err := isCompressible(reads, 9<<20, DefaultLevel, make([]byte, sampleBytes))
	if !worth || err != nil || reads.bytes != 2*sampleBytes {
		t.Errorf("%v, %v, after %d bytes", worth, err, reads.bytes)
	}
}
