package commitlog

import (
	"bytes"
	"testing"
)

// partialLog returns a log that has taken a record behind the sealed segments of another, and these segments.
func partialLog(t *testing.T, d *Dir) (*Log, bucketful) {
	t.Helper()
	old := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", Config{})
	mustAppend(t, old, plain(3, 1), 0)
	mustRoll(t, old)
	waitDurable(t, old)
	earlier := upload(t, old)

	l := openLog(t, d, "topic-0", Config{})
	err := l.ResetPartial(earlier.end, earlier.epochs, old.ProducerSnapshot(1))
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(1, 2), 2)
	waitDurable(t, l)
	return l, earlier
}

func TestAPartialLogIsEmptyWhenItIsOpenedAgain(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		prepends, completes bool
		end                 int64
	}{
		"as it began":      {},
		"with all records": {prepends: true},
		"completed":        {prepends: true, completes: true, end: 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
			l, earlier := partialLog(t, d)
			var err error
			if test.prepends {
				err = l.PrependFirst(earlier.earlier(0))
			}
			if test.completes && err == nil {
				err = l.Complete()
			}
			if err != nil || l.IsPartial() == test.completes || l.Thinned() != 0 {
				t.Fatalf("partial: %t, thinned below %d, %v", l.IsPartial(), l.Thinned(), err)
			}

			closeDir(t, d)
			l = openLog(t, openDir(t, d.Path(), DirOptions{NodeID: 1}), "topic-0", Config{})
			if l.End() != test.end || l.FirstSegment() != 0 || l.IsPartial() {
				t.Fatalf("the log has the offsets [%d, %d)", l.FirstSegment(), l.End())
			}
			if test.completes && !bytes.Equal(contents(t, l, 0, earlier.end), earlier.bytes[0]) {
				t.Error("its first records are others")
			}
		})
	}
}

func TestAPartialLogThatIsResetKeepsItsNewRecords(t *testing.T) {
	t.Parallel()
	d := openDir(t, t.TempDir(), DirOptions{NodeID: 1})
	l, _ := partialLog(t, d)
	err := l.Reset(0, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(2, 3), 3)

	closeDir(t, d)
	l = openLog(t, openDir(t, d.Path(), DirOptions{NodeID: 1}), "topic-0", Config{})
	if l.End() != 2 {
		t.Errorf("the log ends at %d, want 2", l.End())
	}
}
