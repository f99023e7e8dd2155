package segment

import (
	"bytes"
	"fmt"
	"testing"

	"varve/commitlog/record"
)

// TestDigest: digests are stored, so they never change. They tell records apart, but not codecs.
func TestDigest(t *testing.T) {
	t.Parallel()
	digest := func(codec record.Codec, epoch int32, timestamp int64, key, value []byte) string {
		w := record.NewBuilder()
		w.Codec, w.LeaderEpoch = codec, epoch
		b, _, _ := record.Filter(w.Add(1, nil, nil).Add(timestamp, key, value).Add(9, nil, nil).Build(),
			func(r *record.Record) bool { return r.OffsetDelta > 0 })
		sum, err := Digest(bytes.NewReader(b), b.Size())
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%.8x", sum)
	}
	const want = "2f0a7687adfbb92a"
	for codec := record.Gzip; codec <= record.Zstd; codec++ {
		if got := digest(codec, 1, 2, nil, []byte("v")); got != want {
			t.Errorf("%v: %s, want %s", codec, got, want)
		}
	}
	for name, got := range map[string]string{
		"leader epoch": digest(record.Zstd, 2, 2, nil, []byte("v")),
		"timestamp":    digest(record.Zstd, 1, 3, nil, []byte("v")),
		"key":          digest(record.Zstd, 1, 2, []byte{}, []byte("v")),
		"value":        digest(record.Zstd, 1, 2, nil, []byte("w")),
	} {
		if got == want {
			t.Errorf("another %s gives the same digest", name)
		}
	}
}
