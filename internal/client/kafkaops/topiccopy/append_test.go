package topiccopy

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The target has compacted the copy of a key's first record. Its second one is found, but in the next window.
func TestARewrittenKeyGetsItsLaterRecordsAgain(t *testing.T) {
	t.Parallel()
	older := &kgo.Record{Key: []byte("k"), Value: []byte("1")}
	newer := &kgo.Record{Key: []byte("k"), Value: []byte("2"), Offset: 1}
	millis := newer.Timestamp.UnixMilli()

	first := &window{copiedTo: map[digest]int64{}, rewritten: map[digest]bool{}}
	second := &window{copiedTo: map[digest]int64{keyOf(newer): 1}, rewritten: first.rewritten, isLast: true,
		oldest: millis, newest: millis, tallies: map[digest]tally{digestOf(newer): {wanted: 1, found: 1, last: 1}}}
	if first.skips(older) || second.skips(newer) {
		t.Error("the key does not end with its newer value")
	}
}
