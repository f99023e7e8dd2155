package sharestate

import (
	"bytes"
	"math"
	"reflect"
	"testing"
)

func TestDocumentedEncoding(t *testing.T) {
	t.Parallel()
	p := Progress{100, []Range{{102, 105, Archiving, 1, Rejected}}, Losses{}}
	data := []byte{1, 2, 3, 0x13, 1}
	if got := p.EncodeRanges(); !bytes.Equal(got, data) {
		t.Errorf("encoded as %x", got)
	}
	if got, err := Decode(100, data); err != nil || !reflect.DeepEqual(got, p) {
		t.Errorf("decoded as %+v, %v", got, err)
	}
}

func TestDecodeRefuses(t *testing.T) {
	t.Parallel()
	for name, data := range map[string]string{
		"a later format":   "\x02\x00\x00\x02\x01",
		"half a range":     "\x01\x00\x00",
		"Acquired":         "\x01\x00\x00\x01\x01",
		"an unknown cause": "\x01\x00\x00\x33\x01",
		"a huge count":     "\x01\x00\x00\x02\x80\x80\x04",
		"an overflow":      "\x01\xff\xff\xff\xff\xff\xff\xff\xff\x7f\x00\x02\x01",
	} {
		if p, err := Decode(1, []byte(data)); err == nil {
			t.Errorf("%s: decoded as %+v", name, p)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(int64(100), []byte{1, 2, 3, 0x13, 1, 0, 0x80, 1, 2, 5}, uint32(104))
	f.Add(Uninitialized, []byte{}, uint32(0))
	f.Fuzz(func(t *testing.T, start int64, data []byte, end uint32) {
		p, err := Decode(start, data)
		if err != nil {
			return
		}
		if again, err := Decode(start, p.EncodeRanges()); err != nil || !reflect.DeepEqual(again, p) {
			t.Errorf("%+v comes back as %+v, %v", p, again, err)
		}
		if cut := p.Truncate(int64(end)); cut.Validate() != nil || cut.End() > int64(end) {
			t.Errorf("%+v is truncated at %d to %+v", p, end, cut)
		}
	})
}

func TestDivergence(t *testing.T) {
	t.Parallel()
	type log = []EpochEntry
	for name, c := range map[string]struct {
		earlier, current log // the earlier one was led in epoch 5
		want             int64
	}{
		"the same leader":              {log{{3, 0}, {5, 50}}, log{{3, 0}, {5, 50}}, math.MaxInt64},
		"several leaders later":        {log{{3, 0}, {5, 50}}, log{{3, 0}, {5, 50}, {6, 70}, {9, 200}}, 70},
		"an epoch without records":     {log{{3, 0}, {5, 50}}, log{{3, 0}, {6, 50}}, 50},
		"the whole epoch is lost":      {log{{3, 0}, {5, 50}}, log{{3, 0}, {6, 20}}, 20},
		"more of an older epoch":       {log{{3, 0}, {5, 50}}, log{{3, 0}, {6, 90}}, 50},
		"an epoch of the other branch": {log{{3, 0}, {5, 50}}, log{{3, 0}, {4, 30}, {6, 80}}, 30},
		"an empty log":                 {log{{5, 50}}, log{{6, 0}}, 0},
		"retention has passed it":      {log{{3, 0}, {5, 50}}, log{{7, 300}}, 300},
		"an earlier log start":         {log{{5, 50}}, log{{3, 0}, {6, 90}}, 50},
		"reset, and never claimed":     {nil, log{{3, 0}, {6, 20}, {7, 90}}, 20},
	} {
		if got := Divergence(5, c.earlier, c.current); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
