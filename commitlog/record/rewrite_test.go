package record

import (
	"bytes"
	"fmt"
	"testing"
)

func TestRewriteKeepsLargeRecords(t *testing.T) {
	t.Parallel()
	for from := Gzip; from <= Zstd; from++ {
		for _, gap := range []int32{0, 3} {
			to := from%Zstd + 1
			t.Run(fmt.Sprint(from, " to ", to, " with a gap of ", gap), func(t *testing.T) {
				b := NewBuilder().Add(9, []byte("large"), bytes.Repeat([]byte("varve"), maxHeldBytes/4))
				b.Codec, b.ProducerID, b.BaseSequence, b.lastDelta = from, 7, 5, gap
				rewrite := func(b Batch, codec Codec) Batch {
					out, err := Rewrite(b, codec)
					if err != nil || out.Codec() != codec || !out.CheckCRC() || out.LastOffsetDelta() != 1 ||
						out.MaxTimestamp() != 9 {
						t.Fatalf("header %x: %v", out[:min(len(out), HeaderSize)], err)
					}
					return out
				}
				source := b.Add(8, nil, nil).Build()
				if !bytes.Equal(rewrite(rewrite(source, to), None), rewrite(source, None)) {
					t.Error("the batch has changed")
				}
			})
		}
	}
}
