package kafkaops

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// TestHeadersCountBeforeTheyAreDecoded: empty headers are small in a batch, and large in memory.
func TestHeadersCountBeforeTheyAreDecoded(t *testing.T) {
	for headers, want := range map[int]error{maxHeaders: nil, maxHeaders + 1: errManyHeaders} {
		batch := record.NewBuilder().Add(1, []byte("k"), nil).
			Add(2, nil, []byte("v"), make([]record.Header, headers)...).Build()
		if _, err := limitBatches(batch); !errors.Is(err, want) {
			t.Errorf("%d headers: %v", headers, err)
		}

		u := decompressor{isLimited: true, Decompressor: kgo.DefaultDecompressor()}
		if _, err := u.Decompress(batch.Records(), kgo.CodecNone); !errors.Is(err, want) {
			t.Errorf("%d headers, unpacked: %v", headers, err)
		}
	}
}

// TestFewRecordsAreDecodedAtOnce: a small compressed batch can have millions.
func TestFewRecordsAreDecodedAtOnce(t *testing.T) {
	batch := func(records int32) []byte {
		const emptyLength = 49
		return (&kmsg.RecordBatch{Length: emptyLength, Magic: 2, NumRecords: records}).AppendTo(nil)
	}
	half := batch(maxRecords / 2)
	if kept, err := limitBatches(slices.Concat(half, half, batch(1))); err != nil || len(kept) != 2*len(half) {
		t.Errorf("%d bytes are kept of batches with %d each: %v", len(kept), len(half), err)
	}
	if _, err := limitBatches(batch(maxRecords + 1)); err == nil {
		t.Error("a huge batch is decoded")
	}
}
