package bucketpath

import (
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/config"
)

func TestFallbackAndRecovery(t *testing.T) {
	t.Parallel()
	var g Gate
	for _, step := range []struct {
		second       int64
		update       Update
		direct, none Path // by the fallback
	}{
		{0, Update{Opened: true}, Bucket, Bucket},
		{1, Update{Stored: 5}, Bucket, Bucket},
		{2, Update{Stored: 9}, Fallback, Refusing},
		{60, Update{}, Fallback, Refusing},
		{61, Update{Stored: 10}, Fallback, Bucket},
		{89, Update{}, Fallback, Bucket},
		{90, Update{}, Bucket, Bucket},
		{91, Update{Stalled: true}, Fallback, Refusing},
		{92, Update{Evicted: true}, Refusing, Refusing},
	} {
		g.Update(step.update, 10, 0, time.Unix(step.second, 0))
		direct := g.Path(config.Replication{ViaBucket: true})
		none := g.Path(config.Replication{ViaBucket: true, NoFallback: true})
		if direct != step.direct || none != step.none {
			t.Errorf("%+v: the paths are %s and %s", step, direct, none)
		}
	}
}

func TestPointersAreBounded(t *testing.T) {
	t.Parallel()
	var g Gate
	for i := range int64(100) {
		g.Update(Update{Pointer: Pointer{Base: 2 * i, End: 2*i + 2, Bytes: 1 << 20}}, 0, 0, time.Unix(0, 0))
	}
	for offset, want := range map[int64]int{71: 0, 72: 8, 197: 2, 200: 0} {
		if got := g.Pointers(offset); len(got) != want {
			t.Errorf("from offset %d: %v", offset, got)
		}
	}
}

func FuzzDecode(f *testing.F) {
	p := Pointer{Object{uuid.UUID{1}, 2}, 3, 4, 5, 6, 7}
	sent := Response{Inheritable: 8, Pointers: []Pointer{p, p}}
	seed := new(Codec).Encode(&sent, 9)
	if got, err := new(Codec).Decode(seed, 9); !reflect.DeepEqual(got, sent) {
		f.Errorf("%v, %v", got, err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		first, err := new(Codec).Decode(data, 9)
		if err != nil {
			return
		}
		if again, err := new(Codec).Decode(new(Codec).Encode(&first, 9), 9); !reflect.DeepEqual(again, first) {
			t.Errorf("%v becomes %v, %v", first, again, err)
		}
	})
}
