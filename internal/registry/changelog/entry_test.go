package changelog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"testing"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/internal/registry/schema"
)

var example = entry{position: position{Epoch: 9, Seq: 3}, base: position{Epoch: 1, Seq: 2},
	floors: map[string]int32{anyContext: 5},
	changes: []catalog.Change{
		{Schema: &catalog.Schema{Context: ".", ID: 7, GUID: "g", Normalized: "n", Inlined: "i", Imported: true,
			Content: catalog.Content{Type: schema.Avro, Text: "\x00"}}},
		{Version: &catalog.Version{Subject: "s", Version: 1, ID: 7}},
		{Schema: &catalog.Schema{ID: 8, Targets: []catalog.SchemaKey{{Context: ".", ID: 7}}}},
		deletion(1, 7),
		{Config: &catalog.ConfigChange{Scope: "s", Config: &catalog.Config{Level: catalog.Full}}},
		{Mode: &catalog.ModeChange{Mode: catalog.Import}},
	}}

func TestEntryFormat(t *testing.T) {
	t.Parallel()
	row, err := example.encode()
	must(t, err)
	const start = "VSR1\x12\x06\x02\x04" + "\x06\x0a\x02*" +
		"\x02\x00\x0e\x02\x02.\x02g\x02n\x02i\x08AVRO\x02\x00" + "\x04\x02\x0e\x02s"
	if row.Data[:len(start)] != start {
		t.Errorf("the format has changed: %q", row.Data)
	}
	var d decoder
	if got, err := d.decode(row); err != nil || !reflect.DeepEqual(got, example) {
		t.Errorf("%+v, %v", got, err)
	}

	wrong := []logstore.Row{{Data: row.Data}} // under another key
	for i := range len(row.Data) {
		flipped := []byte(row.Data)
		flipped[i] ^= 1
		wrong = append(wrong, logstore.Row{Position: row.Position, Data: string(flipped)},
			logstore.Row{Position: row.Position, Data: row.Data[:i]})
	}
	for _, row := range wrong {
		if _, err := d.decode(row); !errors.Is(err, errDamaged) {
			t.Fatalf("%q: %v", row.Data, err)
		}
	}
}

func FuzzEntry(f *testing.F) {
	row, err := example.encode()
	must(f, err)
	f.Add(row.Data[:len(row.Data)-crc32.Size])
	f.Fuzz(func(t *testing.T, body string) {
		data := binary.BigEndian.AppendUint32([]byte(body), crc32.Checksum([]byte(body), castagnoli))
		if e, err := new(decoder).decode(logstore.Row{Position: row.Position, Data: string(data)}); err == nil {
			_, err = startEpoch([]entry{e}, e.Epoch+1, 0).encode()
			must(t, err)
		}
	})
}
