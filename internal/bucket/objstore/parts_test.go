package objstore

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// TestSendParts: each part takes a second of virtual time, so the seconds count the rounds.
func TestSendParts(t *testing.T) {
	t.Parallel()
	data := make([]byte, 4*minPartBytes-5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	sum := crc32.Checksum(data, Castagnoli)

	for _, c := range []struct {
		concurrency, failing, rounds, parts int
		partBytes                           int64
		crc                                 uint32
		want                                error
	}{
		{partBytes: minPartBytes, crc: sum, parts: 4, rounds: 4},
		{concurrency: 2, partBytes: minPartBytes, crc: sum, parts: 4, rounds: 2},
		{concurrency: 16, partBytes: 64 << 20, crc: sum, parts: 4, rounds: 1},
		{concurrency: 16, partBytes: 64 << 20, crc: sum + 1, rounds: 1, want: ErrChecksum},
		{partBytes: minPartBytes, crc: sum, failing: 2, rounds: 2, want: ErrUnavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			o := PutOptions{Size: int64(len(data)), CRC32C: c.crc, Concurrency: c.concurrency}
			parts, err := SendParts(t.Context(), bytes.NewReader(data), o, c.partBytes,
				func(_ context.Context, number int, part *io.SectionReader, crc uint32) ([]byte, error) {
					<-time.After(time.Second)
					sent := make([]byte, part.Size())
					_, err := io.ReadFull(part, sent)
					if number == c.failing || crc32.Checksum(sent, Castagnoli) != crc {
						return nil, ErrUnavailable
					}
					return sent, err
				})
			if rounds := int(time.Since(began).Seconds()); !errors.Is(err, c.want) || rounds != c.rounds ||
				len(parts) != c.parts || err == nil && !bytes.Equal(bytes.Join(parts, nil), data) {
				t.Errorf("%+v: %d parts in %d rounds, %v", c, len(parts), rounds, err)
			}
		})
	}
}
