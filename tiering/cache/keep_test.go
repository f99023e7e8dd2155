package cache

import "testing"

func TestKeepStoresAChunkUnlessTheCacheWasClearedSince(t *testing.T) {
	t.Parallel()
	d, err := Open(t.TempDir(), Options{Capacity: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	erased, live := Key{Chunk: 1}, Key{Chunk: 2}

	beforeErasure := d.Generation()
	if err := d.ClearUnpinned(); err != nil {
		t.Fatal(err)
	}
	d.Keep(beforeErasure, erased, []byte("erased"))
	d.writes <- write{erased, []byte("erased"), beforeErasure} // as if it had waited in the queue
	d.Keep(d.Generation(), live, []byte("live"))
	d.Close()

	if d.Has(erased) || !d.Has(live) {
		t.Errorf("it has the erased chunk: %v; the live one: %v", d.Has(erased), d.Has(live))
	}
}
