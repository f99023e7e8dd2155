package tail

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
)

func sample(t testing.TB) (*Object, []byte) {
	t.Helper()
	b := record.NewBuilder()
	b.Add(1, []byte("key"), []byte("value"))
	id := uuid.UUID{1}
	o := &Object{MetadataVersion: 7, Topics: []Topic{{ID: id, Name: "events", Partitions: 2, ReplicationFactor: 3}},
		Slices: []Slice{{TopicID: id, EndOffset: 1, Epochs: []commitlog.EpochEntry{{}}, Batches: b.Build()},
			{TopicID: id, Partition: 1, Opening: true, BaseOffset: 5, EndOffset: 5}}}
	data, err := o.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return o, data
}

func TestDecodeFindsEveryChange(t *testing.T) {
	t.Parallel()
	want, data := sample(t)
	if got, err := Decode(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, %v", got, err)
	}
	for i := range data {
		changed := bytes.Clone(data)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, data[:i]} {
			if _, err := Decode(bad); !errors.Is(err, ErrDamaged) {
				t.Fatalf("byte %d of %d: %v", i, len(bad), err)
			}
		}
	}
}

// FuzzDecode also frames its input, to get past the directory's checksum.
func FuzzDecode(f *testing.F) {
	o, data := sample(f)
	directory, _ := json.Marshal(o)
	f.Add(directory, o.Slices[0].Batches)
	f.Add([]byte("{}"), data)
	f.Fuzz(func(t *testing.T, directory, rest []byte) {
		_, _ = Decode(rest)
		o, err := Decode(append(frame(directory), rest...))
		if err != nil {
			return
		}
		if again, err := o.Encode(); err == nil {
			if _, err := Decode(again); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func FuzzParseKey(f *testing.F) {
	f.Add("tail/x", uint16(1), uint32(2), uint64(3))
	f.Fuzz(func(t *testing.T, text string, broker uint16, sequence uint32, revision uint64) {
		_, _ = ParseKey(text)
		shipped := Key{Stream: Stream{ID: uuid.UUID{byte(broker)}, Broker: 1001}, Sequence: int64(sequence)}
		want := shipped
		want.Revision = revision
		if got, ok := ParseKey(want.String()); !ok || got != want || want.String() < shipped.String() {
			t.Fatalf("%s is parsed as %s", want, got)
		}
	})
}
