package compact

import "math/bits"

// A flag is what a pass has found out about a record.
type flag byte

const (
	// removed: the record goes.
	removed flag = 1
	// uncommitted: the record supersedes no other. Its transaction is aborted, open, or of unknown outcome.
	uncommitted flag = 2
	// emptyMarker is uncommitted for a marker: no batch of its transaction is left.
	emptyMarker = uncommitted

	flagBits     = 2
	flagsPerByte = 8 / flagBits
	allRemoved   = 0b01010101
)

// flags has those of all records of a pass, by their number in it. Pages that do not fit into memory go to the disk.
// After an error of the disk, err is set and the results mean nothing.
type flags struct {
	store    *blockStore
	maxPages int

	pages  map[int64][]byte // in memory
	stored map[int64]block
	err    error
}

func newFlags(store *blockStore, memory int64) *flags {
	return &flags{store: store, maxPages: int(max(memory/store.blockBytes, 1)), pages: map[int64][]byte{},
		stored: map[int64]block{}}
}

func (f *flags) set(record int64, which flag) {
	*f.byteOf(record) |= byte(which) << shiftOf(record)
}

func (f *flags) has(record int64, which flag) bool {
	return *f.byteOf(record)>>shiftOf(record)&byte(which) != 0
}

// countRemoved counts the removed records in [from, to).
func (f *flags) countRemoved(from, to int64) (n int64) {
	for from < to {
		if from%flagsPerByte == 0 && from+flagsPerByte <= to {
			n += int64(bits.OnesCount8(*f.byteOf(from) & allRemoved))
			from += flagsPerByte
			continue
		}
		if f.has(from, removed) {
			n++
		}
		from++
	}
	return n
}

func shiftOf(record int64) int64 { return record % flagsPerByte * flagBits }

func (f *flags) byteOf(record int64) *byte {
	at := record / flagsPerByte
	number := at / f.store.blockBytes
	page := f.pages[number]
	if page == nil {
		page = f.load(number)
	}
	return &page[at%f.store.blockBytes]
}

// load brings a page into memory. All users go through the records in order, so it does not matter which one leaves.
func (f *flags) load(number int64) []byte {
	var page []byte
	if len(f.pages) >= f.maxPages {
		page = f.evict()
		clear(page)
	} else {
		page = make([]byte, f.store.blockBytes)
	}

	if b, ok := f.stored[number]; ok && f.err == nil {
		f.err = f.store.read(b, page)
	}
	f.pages[number] = page
	return page
}

// evict writes any page to the disk, and returns its memory.
func (f *flags) evict() []byte {
	for number, page := range f.pages {
		delete(f.pages, number)
		b, ok := f.stored[number]
		if !ok && f.err == nil {
			b, f.err = f.store.alloc()
			f.stored[number] = b
		}
		if f.err == nil {
			f.err = f.store.write(b, page)
		}
		return page
	}
	return nil
}
