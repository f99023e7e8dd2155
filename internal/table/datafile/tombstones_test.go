package datafile

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"varve/commitlog/record"
	"varve/internal/table"
)

func TestScanTombstones(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	w := NewWriter(&file, table.BaseSchema())
	for i := range 6 {
		w.Column(table.FieldPartition).SetInt(7)
		w.Column(table.FieldOffset).SetLong(int64(10 * i))
		w.Column(table.FieldKey).SetString(fmt.Sprint(i))
		if i > 1 {
			w.Column(table.FieldTimestamp).SetLong(int64(1000 * i))
			list := w.Column(table.FieldHeaders)
			list.Begin()
			w.Column(table.FieldHeader).Begin()
			w.Column(table.FieldHeaderKey).SetString("id")
			w.Column(table.FieldHeaderValue).SetString(fmt.Sprint(i))
			w.Column(table.FieldHeader).End()
			list.Next()
			list.End()
		}
		_ = w.EndRow() // Close returns it
		if i == 2 {
			w.flush()
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	want := []record.Batch{record.NewBuilder().Add(-1, []byte("1"), nil).Build(),
		record.NewBuilder().Add(4, []byte("4"), nil, record.Header{Key: "id", Value: []byte("4")}).Build()}
	want[0].SetBaseOffset(10)
	want[1].SetBaseOffset(40)
	var got []record.Batch
	err := ScanTombstones(t.Context(), bytes.NewReader(file.Bytes()), w.Size(), Positions{1<<1 | 1<<4},
		func(partition int32, b record.Batch) error {
			if partition == 7 {
				got = append(got, b)
			}
			return nil
		})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v: %v", got, want, err)
	}
}
