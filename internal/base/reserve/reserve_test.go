package reserve

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"
)

// A disk has 1000 bytes, of which 100 are kept free.
type disk struct {
	free, copies int64
	now          time.Time
}

func (d *disk) Reclaimable(string) int64 { return d.copies }

func (d *disk) Reclaim(_ string, bytes int64) int64 {
	bytes = min(bytes, d.copies)
	d.free, d.copies = d.free+bytes, d.copies-bytes
	return bytes
}

func (d *disk) ledger(capped bool) *Ledger {
	l := New(Config{Space: func(string) (int64, int64) { return 1000, d.free }, Capped: capped,
		MinFree: func(int64) int64 { return 100 }, Now: func() time.Time { return d.now }})
	l.AddReclaimer(d)
	return l
}

func TestAReservationDropsWhatItNeeds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request    Request
		copiesLeft int64
		err        error
	}{
		"a small file uses the free minimum": {Request{Bytes: 50}, 500, nil},
		"a file that stays does not":         {Request{Bytes: 50, KeepMinFree: true}, 450, nil},
		"a large file":                       {Request{Bytes: 500}, 0, nil},
		"nothing is dropped in vain":         {Request{Bytes: 501}, 500, ErrNoSpace},
	} {
		d := &disk{free: 100, copies: 500}
		_, err := d.ledger(false).Reserve(c.request)
		if !errors.Is(err, c.err) || d.copies != c.copiesLeft {
			t.Errorf("%s: %d bytes of copies are left, %v", name, d.copies, err)
		}
	}
}

func TestReservationsCountTogether(t *testing.T) {
	t.Parallel()
	l := (&disk{free: 100, copies: 500}).ledger(false)
	first, err := l.Reserve(Request{Bytes: 300})
	if err != nil || l.Available("") != 200 {
		t.Fatal(l.Available(""), err)
	}
	if _, err := l.Reserve(Request{Bytes: 300}); !errors.Is(err, ErrNoSpace) {
		t.Errorf("the same space was granted twice: %v", err)
	}
	if pending := l.Pending("other"); pending != 0 {
		t.Errorf("%d bytes are reserved in another directory", pending)
	}

	first.Release()
	if _, err := l.Reserve(Request{Bytes: 300}); err != nil {
		t.Error(err)
	}
}

func TestWrittenBytesCountOnce(t *testing.T) {
	t.Parallel()
	for capped, want := range map[bool]int64{false: 200, true: 300} {
		l := (&disk{free: 1000}).ledger(capped)
		r, err := l.Reserve(Request{Bytes: 300})
		if err != nil {
			t.Fatal(err)
		}
		file, err := os.CreateTemp(t.TempDir(), "")
		if err != nil {
			t.Fatal(err)
		}
		r.Bind(file)
		if err := file.Truncate(100); err != nil || l.Pending("") != want {
			t.Errorf("capped %t: %d bytes are pending, %v", capped, l.Pending(""), err)
		}
		if err := file.Close(); err != nil || l.Pending("") != 0 {
			t.Errorf("capped %t: %d bytes are pending for a closed file, %v", capped, l.Pending(""), err)
		}
	}
}

func TestAJobIsBlockedWhileItDoesNotFit(t *testing.T) {
	t.Parallel()
	q := Request{Dir: "d", Job: "erasure", Bytes: 300}
	for name, unblock := range map[string]func(*disk, *Ledger){
		"there is room":   func(d *disk, _ *Ledger) { d.copies = 300 },
		"it has given up": func(d *disk, _ *Ledger) { d.now = d.now.Add(2 * refusalLife) },
		"it did without":  func(_ *disk, l *Ledger) { l.Withdraw(q) },
		"it needs less":   func(_ *disk, l *Ledger) { _, _ = l.Reserve(Request{Dir: "d", Job: "erasure", Bytes: 1}) },
	} {
		d := &disk{free: 100}
		l := d.ledger(false)
		_, _ = l.Reserve(q)
		_, _ = l.Reserve(Request{Dir: "d", Job: "compression", Bytes: 300, Optional: true})
		if got := l.Blocked(); !slices.Equal(got, []BlockedJob{{"erasure", "d", 300}}) {
			t.Errorf("blocked: %v", got)
		}
		unblock(d, l)
		if got := l.Blocked(); got != nil {
			t.Errorf("%s, and %v is blocked", name, got)
		}
	}
}
