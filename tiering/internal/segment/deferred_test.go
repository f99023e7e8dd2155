package segment

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

func deferred(t *testing.T, b *Built) twoObjects {
	t.Helper()
	object, err := b.DeferCompression(t.Context())
	if object == nil {
		t.Fatalf("not deferred: %v", err)
	}
	o := twoObjects{idx: b.Encode()}
	o.log, err = io.ReadAll(io.NewSectionReader(object, 0, 1<<40))
	noError(t, err)
	b.Segment.IdxBytes = int64(len(o.idx))
	return o
}

// compressedForms are the ways to write an object with frames.
var compressedForms = map[string]func(*testing.T, *Built) twoObjects{"compressed": compressed, "deferred": deferred}

func TestOnlyDeferredObjectsLookDeferred(t *testing.T) {
	t.Parallel()
	for name, form := range compressedForms {
		b, _ := buildOf(t, prose(MinDeferredBytes), noise(MinDeferredBytes/2))
		if IsDeferred(&b.Segment) {
			t.Error("a plain object counts as deferred")
		}
		form(t, b)
		if IsDeferred(&b.Segment) != (name == "deferred") {
			t.Errorf("%s: %+v", name, b.Segment)
		}
	}
}

func TestWhatIsNotDeferred(t *testing.T) {
	t.Parallel()
	for name, value := range map[string][]byte{"small": prose(MinDeferredBytes / 2), "noise": noise(2 << 20)} {
		b, _ := buildOf(t, value)
		if object, err := b.DeferCompression(t.Context()); object != nil || err != nil || b.StoredEnds != nil {
			t.Errorf("%s: %v, %+v", name, err, b.Segment)
		}
	}

	for _, position := range []int{100, 1 << 20} {
		b, log := buildOf(t, prose(2<<20))
		log[position] ^= 1
		if object, err := b.DeferCompression(t.Context()); object != nil || !errors.Is(err, ErrDamaged) {
			t.Errorf("damage at %d: %v", position, err)
		}
	}
}

func TestADeferredObjectIsReadAtAnyPosition(t *testing.T) {
	t.Parallel()
	object := &deferredObject{log: bytes.NewReader([]byte("0123456789"))}
	object.add([]byte("first"), Chunk{})
	object.add([]byte("ab"), Chunk{Position: 3, Length: 4})
	object.add([]byte("cd"), Chunk{Position: 7, Length: 3})
	noError(t, iotest.TestReader(io.NewSectionReader(object, 0, object.size), []byte("firstab3456cd789")))
}
