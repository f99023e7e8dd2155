package record

import (
	"bytes"
	"fmt"
	"testing"
)

func TestPeekHoldsOnlyTheBeginningOfLargeRecords(t *testing.T) {
	large := bytes.Repeat([]byte("abc"), retainedLimit)
	b := NewBuilder()
	b.Codec = LZ4
	b.Add(0, []byte{}, large, Header{"id", []byte("old")}, Header{"id", large}, Header{"idle", nil})
	b.Add(0, large, nil)
	b.Add(0, nil, large, Header{"id", large}, Header{"id", nil})
	got := ""
	err := b.Build().Peek(4, []string{"id"}, func(r *Record) error {
		got += fmt.Sprintf("%.9s,%.9s,%.9s,%t;", r.Key, r.Value, r.LastHeader("id"), r.Key == nil)
		return nil
	})
	if want := ",abca,abca,false;abca,,,false;,abca,,true;"; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}
