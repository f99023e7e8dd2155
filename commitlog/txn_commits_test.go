package commitlog

import (
	"strings"
	"testing"
	"time"

	"varve/commitlog/record"
)

// A log is a list of records (r), commits (c) and aborts (a) of one producer, each with its epoch. At "|"
// other records follow, and at "/" a new segment. The question is about epoch 3.
func TestHasCommit(t *testing.T) {
	t.Parallel()
	for batches, want := range map[string]bool{
		"r3 c4": true, "r2 c3 r3 | c4 r4 | a5 |": true, "| r3 / c4 / | a9": true,
		"r3": false, "r3 a4": false, "r2 c3": false, "r2 c3 a9": false, "r2 c4": false, "r3 c5": false,
		"r3 c3 a9": false, "r3 a3 c4": false, "r3 a4 | r4 c4": false, "r4 c4": false, "c4": false,
	} {
		t.Run(batches, func(t *testing.T) {
			t.Parallel()
			d := openDir(t, t.TempDir(), DirOptions{})
			defer closeDir(t, d)
			l := openLog(t, d, "flights-0", DefaultConfig())
			for word := range strings.FieldsSeq(batches) {
				b := record.NewBuilder()
				switch word[0] {
				case '/':
					mustRoll(t, l)
				case '|':
					for range 2 * firstSearchSpan {
						b.Add(0, nil, make([]byte, 10))
					}
					mustAppend(t, l, b.Build(), 1)
				case 'r':
					b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, int16(word[1]-'0'), 0, true
					mustAppend(t, l, b.Add(0, nil, nil).Build(), 1)
				default:
					mustAppend(t, l, marker(7, int16(word[1]-'0'), word[0] == 'c', 0), 1)
				}
			}
			if got, err := l.HasCommit(7, 3, time.Now()); got != want || err != nil {
				t.Errorf("%t, %v", got, err)
			}
			l.producers.expire(time.Now().Add(time.Hour), 0)
			if got, err := l.HasCommit(7, 3, time.Now().Add(-48*time.Hour)); got != want || err != nil {
				t.Errorf("the producer has expired: %t, %v", got, err)
			}
		})
	}
}

// A log is a list of records (r), commits (c) and aborts (a) of one producer, and commits of another (o), each with its
// timestamp. At "|" other records follow with such a timestamp, and at "/" a new segment. The question is about time 5.
func TestHasCommitAt(t *testing.T) {
	t.Parallel()
	for batches, want := range map[string]bool{
		"c5": true, "|3 c5 |5 c7 |9": true, "|9 c5 |1": true, "|4 |5 c5 / |9 / c6": true, "a5 c5": true,
		"r5": false, "a5": false, "o5": false, "c4 |5 c6": false, "c9 / c4": false,
	} {
		t.Run(batches, func(t *testing.T) {
			t.Parallel()
			d := openDir(t, t.TempDir(), DirOptions{})
			defer closeDir(t, d)
			l := openLog(t, d, "flights-0", DefaultConfig())
			for word := range strings.FieldsSeq(batches) {
				at := future + int64(word[len(word)-1]-'0')
				switch word[0] {
				case '/':
					mustRoll(t, l)
				case '|':
					for range 3 { // each gets an entry in the indexes
						mustAppend(t, l, record.NewBuilder().Add(at, nil, make([]byte, 8<<10)).Build(), 1)
					}
				case 'r':
					b := record.NewBuilder()
					b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, 0, true
					mustAppend(t, l, b.Add(at, nil, nil).Build(), 1)
				case 'o':
					mustAppend(t, l, record.NewMarker(8, 0, record.Marker{Commit: true}, at), 1)
				default:
					mustAppend(t, l, record.NewMarker(7, 0, record.Marker{Commit: word[0] == 'c'}, at), 1)
				}
			}
			if got, err := l.HasCommitAt(7, future+5); got != want || err != nil {
				t.Errorf("%t, %v", got, err)
			}
		})
	}
}
