package records

import (
	"io"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestAccountOfAChunkWithHoles: the records of one partition go to several leaders, of which one
// acknowledges, one refuses, and two leave the outcome open.
func TestAccountOfAChunkWithHoles(t *testing.T) {
	var chunk []*parcel
	for offset, err := range []error{nil, kerr.NotEnoughReplicas, nil, kerr.NotEnoughReplicasAfterAppend, io.EOF, nil} {
		chunk = append(chunk, &parcel{&kgo.Record{Offset: int64(offset)}, fateAfter(err)})
	}
	chunk = append(chunk, &parcel{&kgo.Record{Partition: 1}, written})

	var c Copier
	c.enter(chunk)
	if c.Account != (Account{Written: 4, Doubtful: 2, Again: 2}) || !maps.Equal(c.unwritten, map[int32]int64{0: 1}) {
		t.Errorf("the account is %+v, and the rest begins at %v", c.Account, c.unwritten)
	}
}
