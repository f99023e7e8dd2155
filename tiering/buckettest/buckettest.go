// Package buckettest is the acceptance suite of tiering.Bucket: every driver passes it against a
// real store, and against mocks of those that people have.
package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"varve/internal/test/testenv"
	"varve/tiering"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// large is the size of an object that drivers store in several parts, in bytes.
const large = 66<<20 + 12345

// Run tests the driver whose Bucket is b, which must be empty. If its store ignores PutOptions.IfNoneMatch, give b a
// method IgnoresConditions() or IgnoresConditionsOnParts(); if it lists a/b before a-b, ListsByDirectory().
func Run(t *testing.T, b tiering.Bucket) {
	_, ignores := b.(interface{ IgnoresConditions() })
	suite{b, !ignores}.run(t, func(testing.TB) {})
}

// run runs the suite. Its costly tests call level first.
func (s suite) run(t *testing.T, level func(testing.TB)) {
	costly := func(test func(*testing.T)) func(*testing.T) { return func(t *testing.T) { level(t); test(t) } }
	for _, c := range []struct {
		name string
		test func(t *testing.T)
	}{
		{"put and get", s.putAndGet}, {"ranges", s.ranges}, {"missing", s.missing}, {"if none match", s.ifNoneMatch},
		{"overwrite", s.overwrite}, {"copy", s.copy}, {"list", s.list}, {"delete", s.delete},
		{"many", costly(s.many)}, {"wrong checksum", s.wrongChecksum},
		{"large", costly(s.large)}, {"concurrent", s.concurrent}, {"cancelled", s.cancelled},
	} {
		t.Run(c.name, c.test)
	}
}

type suite struct {
	b          tiering.Bucket
	conditions bool // the store knows if-none-match
}

func options(data []byte) tiering.PutOptions {
	return tiering.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, castagnoli)}
}

func (s suite) put(t *testing.T, key string, data []byte) {
	t.Helper()
	if err := s.b.Put(t.Context(), key, bytes.NewReader(data), options(data)); err != nil {
		t.Fatal(err)
	}
}

func (s suite) get(t *testing.T, key string, offset, length int64) []byte {
	t.Helper()
	r, err := s.b.Get(t.Context(), key, offset, length)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	data, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func (s suite) putAndGet(t *testing.T) {
	for _, data := range [][]byte{{}, []byte("x"), bytes.Repeat([]byte("varve"), 100_000)} {
		key := fmt.Sprintf("ab/put/%d.log", len(data))
		s.put(t, key, data)
		if got := s.get(t, key, 0, -1); !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes came back of %d, or others", key, len(got), len(data))
		}

		info, err := s.b.Stat(t.Context(), key)
		if err != nil || info.Size != int64(len(data)) || info.Key != key {
			t.Errorf("stat %s: %+v, %v", key, info, err)
		}

		// Stores need not keep a checksum. One that they name has to be right.
		if info.CRC32C != nil && *info.CRC32C != crc32.Checksum(data, castagnoli) {
			t.Errorf("stat %s: the store's checksum is %08x", key, *info.CRC32C)
		}
	}
}

func (s suite) ranges(t *testing.T) {
	// The bytes vary, so that a range from another place shows.
	data := make([]byte, 100_000)
	for i := range data {
		data[i] = byte(i * i >> 5)
	}
	s.put(t, "ranges", data)

	for _, r := range [][2]int64{{0, 1}, {0, 100_000}, {99_999, 1}, {500, 4096}, {77_777, -1}, {99_000, 4096},
		{500, 0}} {
		want := data[r[0]:]
		if r[1] >= 0 {
			want = want[:min(r[1], int64(len(want)))]
		}
		if got := s.get(t, "ranges", r[0], r[1]); !bytes.Equal(got, want) {
			t.Errorf("range %v: other bytes (%d)", r, len(got))
		}
	}

	// A reader takes ErrNotFound for the loss of an object. These objects are there.
	for _, r := range [][2]int64{{100_000, 1}, {100_000, -1}, {200_000, 10}} {
		if body, err := s.b.Get(t.Context(), "ranges", r[0], r[1]); err == nil {
			body.Close()
			t.Errorf("range %v beyond the end is no error", r)
		} else if errors.Is(err, tiering.ErrNotFound) {
			t.Errorf("range %v beyond the end: %v, but the object is there", r, err)
		}
	}
}

func (s suite) missing(t *testing.T) {
	var object *tiering.ObjectError
	if _, err := s.b.Get(t.Context(), "no/such", 0, -1); !errors.Is(err, tiering.ErrNotFound) ||
		!errors.As(err, &object) || object.Key != "no/such" {
		t.Errorf("get: %v", err)
	}

	if _, err := s.b.Get(t.Context(), "no/such", 10, 5); !errors.Is(err, tiering.ErrNotFound) {
		t.Errorf("get a range: %v", err)
	}
	if _, err := s.b.Stat(t.Context(), "no/such"); !errors.Is(err, tiering.ErrNotFound) {
		t.Errorf("stat: %v", err)
	}

	// A sweep deletes objects again if Postgres has not heard that they are gone.
	if err := s.b.Delete(t.Context(), []string{"no/such"}); err != nil {
		t.Errorf("delete: %v", err)
	}
}

func (s suite) ifNoneMatch(t *testing.T) {
	o := options([]byte("first"))
	o.IfNoneMatch = true
	if !s.conditions { // then it says so, or overwrites
		if err := s.b.Put(t.Context(), "owner", bytes.NewReader([]byte("first")), o); err != nil &&
			!errors.Is(err, tiering.ErrUnsupported) {
			t.Error(err)
		}
		return
	}

	if err := s.b.Put(t.Context(), "owner", bytes.NewReader([]byte("first")), o); err != nil {
		t.Fatal(err)
	}

	second := options([]byte("second"))
	second.IfNoneMatch = true
	if err := s.b.Put(t.Context(), "owner", bytes.NewReader([]byte("second")), second); !errors.Is(err,
		tiering.ErrExists) {
		t.Errorf("the second put: %v", err)
	}

	if got := s.get(t, "owner", 0, -1); string(got) != "first" {
		t.Errorf("the object is %q", got)
	}
}

func (s suite) overwrite(t *testing.T) {
	s.put(t, "twice", []byte("a longer first version"))
	s.put(t, "twice", []byte("second"))
	if got := s.get(t, "twice", 0, -1); string(got) != "second" {
		t.Errorf("the object is %q", got)
	}
}

// copy: what the store copies by itself is the same, and outlives the original.
func (s suite) copy(t *testing.T) {
	store, ok := s.b.(tiering.Copier)
	if !ok {
		t.Skip("the driver has no copies")
	}

	s.put(t, "copy/from", []byte("the same"))
	if err := store.Copy(t.Context(), "copy/from", "copied/to"); err != nil {
		t.Fatal(err)
	}
	if err := s.b.Delete(t.Context(), []string{"copy/from"}); err != nil {
		t.Fatal(err)
	}
	if got := s.get(t, "copied/to", 0, -1); string(got) != "the same" {
		t.Errorf("the copy is %q", got)
	}

	if err := store.Copy(t.Context(), "copy/from", "copied/nothing"); err == nil {
		t.Error("an object that is gone was copied")
	}
}

func (s suite) list(t *testing.T) {
	var want []string
	for i := range 25 {
		key := fmt.Sprintf("list/%02d/%d.idx", i%5, i)
		s.put(t, key, []byte(key))
		want = append(want, key)
	}

	s.put(t, "list-beside", nil)
	s.put(t, "list/01-beside", []byte("list/01-beside")) // sorts between list/00/ and list/01/
	want = append(want, "list/01-beside")
	slices.Sort(want)
	if _, ok := s.b.(interface{ ListsByDirectory() }); ok {
		slices.SortFunc(want,
			func(a, b string) int { return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/")) })
	}

	list := func(prefix, after string, most int) (keys []string) {
		err := s.b.List(t.Context(), prefix, after, func(o tiering.ObjectInfo) bool {
			if o.Size != int64(len(o.Key)) && o.Key != "list-beside" {
				t.Errorf("%s: size %d", o.Key, o.Size)
			}
			keys = append(keys, o.Key)
			return len(keys) < most
		})
		if err != nil {
			t.Fatal(err)
		}
		return keys
	}

	if got := list("list/", "", 100); !slices.Equal(got, want) {
		t.Errorf("all: %q", got)
	}
	if got := list("list/", want[10], 100); !slices.Equal(got, want[11:]) {
		t.Errorf("after %s: %q", want[10], got)
	}
	if got := list("list/", "", 3); !slices.Equal(got, want[:3]) {
		t.Errorf("three: %q", got)
	}
	if got := list("list/03/", "", 100); len(got) != 5 {
		t.Errorf("a deeper prefix: %q", got)
	}
	if got := list("nothing/", "", 100); got != nil {
		t.Errorf("nothing: %q", got)
	}
}

func (s suite) delete(t *testing.T) {
	var keys []string
	for i := range 12 {
		keys = append(keys, fmt.Sprintf("delete/%d", i))
		s.put(t, keys[i], []byte("x"))
	}

	// The slice has no room left, so that append copies it and keys stays as it is.
	if err := s.b.Delete(t.Context(), append(keys[:10:10], "delete/absent")); err != nil {
		t.Fatal(err)
	}

	for i, key := range keys {
		_, err := s.b.Stat(t.Context(), key)
		if gone := errors.Is(err, tiering.ErrNotFound); gone != (i < 10) {
			t.Errorf("%s: %v", key, err)
		}
	}

	if err := s.b.Delete(t.Context(), nil); err != nil {
		t.Errorf("deleting nothing: %v", err)
	}
}

// many lists and deletes more keys than one request of a store takes.
func (s suite) many(t *testing.T) {
	// S3 lists and deletes at most 1000 keys a request.
	const n = 1005
	keys := make([]string, n)

	var wg sync.WaitGroup
	for i := range keys {
		keys[i] = fmt.Sprintf("many/%04d", i)
	}

	for part := range slices.Chunk(keys, n/8) {
		wg.Go(func() {
			for _, key := range part {
				if err := s.b.Put(t.Context(), key, bytes.NewReader(nil), options(nil)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()

	list := func() (found []string) {
		if err := s.b.List(t.Context(), "many/", "", func(o tiering.ObjectInfo) bool {
			found = append(found, o.Key)
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return found
	}

	if found := list(); !slices.Equal(found, keys) {
		t.Errorf("%d keys are listed of %d, or in another order", len(found), n)
	}

	if err := s.b.Delete(t.Context(), keys); err != nil {
		t.Fatal(err)
	}
	if found := list(); found != nil {
		t.Errorf("%d keys are left, the first is %s", len(found), found[0])
	}
}

func (s suite) wrongChecksum(t *testing.T) {
	// Both texts have the same length: only the checksum tells them apart.
	o := options([]byte("what was meant"))
	if err := s.b.Put(t.Context(), "damaged", bytes.NewReader([]byte("what was sent!")), o); err == nil {
		t.Error("bytes with another checksum were stored")
	}
	if _, err := s.b.Stat(t.Context(), "damaged"); !errors.Is(err, tiering.ErrNotFound) {
		t.Errorf("the object is there: %v", err)
	}
}

// pattern is an endless object, so that a large one costs no memory.
type pattern struct{}

// motif is what a pattern repeats. Its odd length lets no two parts of an object be alike.
var motif = func() []byte {
	b := make([]byte, 1<<20-3)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

func (pattern) ReadAt(p []byte, at int64) (int, error) {
	for n := 0; n < len(p); {
		n += copy(p[n:], motif[(at+int64(n))%int64(len(motif)):])
	}
	return len(p), nil
}

// checksum is that of the pattern's first size bytes.
func checksum(size int64) uint32 {
	sum := crc32.New(castagnoli)
	_, _ = io.Copy(sum, io.NewSectionReader(pattern{}, 0, size)) // neither end can fail
	return sum.Sum32()
}

func (s suite) large(t *testing.T) {
	sum := checksum(large)
	o := tiering.PutOptions{Size: large, CRC32C: sum, Concurrency: 16}
	if err := s.b.Put(t.Context(), "large", pattern{}, o); err != nil {
		t.Fatal(err)
	}

	r, err := s.b.Get(t.Context(), "large", 0, -1)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	got := crc32.New(castagnoli)
	if n, err := io.Copy(got, r); err != nil || n != large || got.Sum32() != sum {
		t.Errorf("%d bytes of %d, checksum %08x of %08x: %v", n, large, got.Sum32(), sum, err)
	}

	// What is stored stays, whatever is refused after it.
	other := tiering.PutOptions{Size: large - 1, CRC32C: checksum(large - 1), IfNoneMatch: true}
	if _, ignores := s.b.(interface{ IgnoresConditionsOnParts() }); s.conditions && !ignores {
		if err := s.b.Put(t.Context(), "large", pattern{}, other); !errors.Is(err, tiering.ErrExists) {
			t.Errorf("a large put over an object, if none matches: %v", err)
		}
	}
	if info, err := s.b.Stat(t.Context(), "large"); err != nil || info.Size != large || info.CRC32C != nil &&
		*info.CRC32C != sum {
		t.Errorf("the object that was to stay, with checksum %08x: %+v, %v", sum, info, err)
	}

	if err := s.b.Put(t.Context(), "large-damaged", pattern{},
		tiering.PutOptions{Size: large, CRC32C: sum + 1}); err == nil {
		t.Error("a large object with another checksum was stored")
	}

	if _, err := s.b.Stat(t.Context(), "large-damaged"); !errors.Is(err, tiering.ErrNotFound) {
		t.Errorf("the damaged large object is there: %v", err)
	}
}

// concurrent has eight writers that store objects of their own, and then all want to create one.
func (s suite) concurrent(t *testing.T) {
	seed := testenv.Seed(t)

	var wg sync.WaitGroup
	var won atomic.Int32
	for i := range 8 {
		rng := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			for j := range 10 {
				s.storeRandom(t, fmt.Sprintf("concurrent/%d/%d", i, j), rng)
			}

			if s.tryCreate(t, "concurrent/one", byte(i)) {
				won.Add(1)
			}
		})
	}
	wg.Wait()

	if s.conditions && won.Load() != 1 {
		t.Errorf("%d of eight created the one object", won.Load())
	}
}

// storeRandom puts random bytes, and expects to read them.
func (s suite) storeRandom(t *testing.T, key string, rng *rand.Rand) {
	data := make([]byte, rng.IntN(50_000))
	for i := range data {
		data[i] = byte(rng.Uint32())
	}

	s.put(t, key, data)
	if got := s.get(t, key, 0, -1); !bytes.Equal(got, data) {
		t.Errorf("%s: other bytes", key)
	}
}

// tryCreate puts an object of one byte unless there is one. It returns true if the store made it.
func (s suite) tryCreate(t *testing.T, key string, b byte) bool {
	o := options([]byte{b})
	o.IfNoneMatch = true
	err := s.b.Put(t.Context(), key, bytes.NewReader([]byte{b}), o)
	unsupported := !s.conditions && errors.Is(err, tiering.ErrUnsupported)
	if err != nil && !errors.Is(err, tiering.ErrExists) && !unsupported {
		t.Error(err)
	}
	return err == nil
}

func (s suite) cancelled(t *testing.T) {
	s.put(t, "kept", []byte("x"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if err := s.b.Put(ctx, "cancelled", bytes.NewReader(nil), options(nil)); !errors.Is(err, context.Canceled) {
		t.Errorf("put: %v", err)
	}
	if _, err := s.b.Stat(t.Context(), "cancelled"); !errors.Is(err, tiering.ErrNotFound) {
		t.Errorf("the object is there: %v", err)
	}

	if body, err := s.b.Get(ctx, "kept", 0, -1); err == nil {
		body.Close()
		t.Error("get went on")
	}
	if err := s.b.List(ctx, "", "", func(tiering.ObjectInfo) bool { return true }); !errors.Is(err, context.Canceled) {
		t.Errorf("list: %v", err)
	}

	if err := s.b.Delete(ctx, []string{"kept"}); !errors.Is(err, context.Canceled) {
		t.Errorf("delete: %v", err)
	}
	if _, err := s.b.Stat(t.Context(), "kept"); err != nil {
		t.Errorf("what was not deleted: %v", err)
	}
}
