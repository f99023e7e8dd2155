package historycheck

import (
	"strings"
	"testing"
)

// TestEachRuleOfTransactionsIsNoticed breaks one rule after the other and wants it named. There are
// two partitions.
func TestEachRuleOfTransactionsIsNoticed(t *testing.T) {
	records := func(seqs ...int64) (all []Committed) {
		for i, seq := range seqs {
			all = append(all, Committed{Offset: int64(i), From: -1, Message: Message{Producer: "w", Seq: seq}})
		}
		return all
	}

	for _, test := range []struct {
		name  string
		fates []fate
		seen  [2][]Committed
		want  string // empty: no violation
	}{
		{"all is well", []fate{committed, aborted, unknown, unknown},
			[2][]Committed{records(0, 1, 6, 7), records(0, 1, 6, 7)}, ""},
		{"a lost record", []fate{committed}, [2][]Committed{records(0, 1), records(0)},
			"committed transaction 0 of w has 3 records of 4"},
		{"a record of an aborted one", []fate{aborted}, [2][]Committed{records(0), nil},
			"aborted transaction 0 of w has 1 records"},
		{"half a transaction", []fate{unknown}, [2][]Committed{records(0, 1), nil}, "neither all nor none"},
		{"twice", []fate{committed}, [2][]Committed{records(0, 1, 1), records(0)}, "record 1 of w after its record 1"},
		{"out of order", []fate{committed, committed}, [2][]Committed{records(2, 3, 0, 1), records(0, 1, 2, 3)},
			"record 0 of w after its record 3"},
		{"from nowhere", nil, [2][]Committed{records(0), nil}, "which nobody made"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := New()
			a := newAccount()
			for _, f := range test.fates {
				a.enter("w", f)
			}
			a.judge(h, map[int32][]Committed{0: test.seen[0], 1: test.seen[1]}, 2)
			wantViolation(t, h, test.want)
		})
	}
}

// TestDoubtExcusesOnlyItsTransactions: no record is there at all. The transactions before the
// second committed one, and those after the doubt, are missed.
func TestDoubtExcusesOnlyItsTransactions(t *testing.T) {
	a := newAccount()
	for _, f := range []fate{committed, aborted, committed, committed} {
		a.enter("w", f)
	}
	a.doubt(map[string]int{"w": 2})
	a.enter("w", committed)

	h := New()
	a.judge(h, nil, 1)
	wantViolation(t, h, "committed transaction 0 of w")
	wantViolation(t, h, "committed transaction 4 of w")
	if all := h.Violations(); len(all) != 2 {
		t.Errorf("want two violations, have %q", all)
	}
}

// TestEachRuleOfCopiesIsNoticed: the source has records at offsets 0, 1 and 3.
func TestEachRuleOfCopiesIsNoticed(t *testing.T) {
	source := []Committed{{Offset: 0}, {Offset: 1}, {Offset: 3}}
	copies := func(from ...int64) (all []Committed) {
		for i, offset := range from {
			all = append(all, Committed{Offset: int64(i), From: offset})
		}
		return all
	}
	changed := copies(0, 1, 3)
	changed[1].Sum = 1

	for _, test := range []struct {
		name   string
		copied []Committed
		done   int64
		want   string
	}{
		{"all is well", copies(0, 1, 3), 4, ""},
		{"not yet all", copies(0, 1), 2, ""},
		{"offsets without records", copies(0, 1), 4, "2 records were copied, and the group's offset 4 stands for 3"},
		{"records without offsets", copies(0, 1, 3), 2, "3 records were copied, and the group's offset 2 stands for 2"},
		{"twice", copies(0, 0, 1, 3), 4, "a copy of offset 0, expected that of 1"},
		{"one is missing", copies(0, 3), 4, "a copy of offset 3, expected that of 1"},
		{"other bytes", changed, 4, "other bytes"},
	} {
		t.Run(test.name, func(t *testing.T) {
			h := New()
			judgeCopy(h, 0, source, test.copied, test.done)
			wantViolation(t, h, test.want)
		})
	}
}

// wantViolation wants a violation with a text, or none at all if that is empty.
func wantViolation(t *testing.T, h *History, text string) {
	t.Helper()
	all := strings.Join(h.Violations(), "\n")
	if text == "" && all != "" || text != "" && !strings.Contains(all, text) {
		t.Errorf("want %q, have %q", text, all)
	}
}
