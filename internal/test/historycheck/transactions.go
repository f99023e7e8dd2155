package historycheck

import (
	"fmt"
	"sync"
)

// recordsEach is how many records a transaction of Writers has in each partition.
const recordsEach = 2

// A fate is what a producer knows of the end of one of its transactions.
type fate int8

const (
	// unknown: the producer asked for a commit, and was not told how that ended.
	unknown fate = iota
	committed
	// aborted: nobody ever asked for a commit.
	aborted
	// doubted: an unclean election may have lost records or markers of the transaction.
	doubted
)

// An account is what transactional producers know of their transactions. Each producer counts them
// from 0.
type account struct {
	mu     sync.Mutex
	fates  map[string][]fate // by producer, and the number of the transaction
	counts map[fate]int      // as the producers were told
}

func newAccount() *account {
	return &account{fates: map[string][]fate{}, counts: map[fate]int{}}
}

// enter notes how the producer's next transaction has ended.
func (a *account) enter(producer string, f fate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fates[producer] = append(a.fates[producer], f)
	a.counts[f]++
}

// next returns the number of the producer's next transaction.
func (a *account) next(producer string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.fates[producer])
}

// doubt gives up the transactions of each producer from its nth committed one on, counted from 1.
func (a *account) doubt(nth map[string]int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for producer, fates := range a.fates {
		commits := 0
		for number, f := range fates {
			if f == committed {
				commits++
			}
			if commits >= nth[producer] {
				fates[number] = doubted
			}
		}
	}
}

// committedOf returns how many transactions each producer was told to be committed.
func (a *account) committedOf() map[string]int {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := map[string]int{}
	for producer, fates := range a.fates {
		for _, f := range fates {
			if f == committed {
				n[producer]++
			}
		}
	}
	return n
}

func (a *account) String() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return fmt.Sprintf("%d transactions committed, %d aborted, %d of unknown outcome", a.counts[committed],
		a.counts[aborted], a.counts[unknown])
}

// judge holds what a reader of committed records has seen, in each of the partitions that the
// producers write to, against what the producers know.
func (a *account) judge(h *History, seen map[int32][]Committed, partitions int32) {
	a.mu.Lock()
	defer a.mu.Unlock()

	type transaction struct {
		producer string
		number   int64
	}

	// In each partition, a producer's transaction n begins with its record n*recordsEach.
	found := map[transaction]int{}
	for p, records := range seen {
		last := map[string]int64{}
		for _, r := range records {
			if before, ok := last[r.Producer]; ok && r.Seq <= before {
				h.Violation("partition %d, offset %d: record %d of %s after its record %d", p, r.Offset, r.Seq,
					r.Producer, before)
			}

			last[r.Producer] = r.Seq
			found[transaction{r.Producer, r.Seq / recordsEach}]++
		}
	}

	// A transaction writes to all partitions. Readers must see all of it or nothing.
	whole := int(partitions) * recordsEach
	for producer, fates := range a.fates {
		for number, f := range fates {
			id := transaction{producer, int64(number)}
			got := found[id]

			// No producer has begun the transactions that are left in found at the end.
			delete(found, id)
			switch {
			case f == committed && got != whole:
				h.Violation("committed transaction %d of %s has %d records of %d", number, producer, got, whole)
			case f == aborted && got != 0:
				h.Violation("aborted transaction %d of %s has %d records", number, producer, got)
			case f == unknown && got != whole && got != 0:
				h.Violation("transaction %d of %s has %d records of %d: neither all nor none", number, producer, got,
					whole)
			}
		}
	}

	for id, n := range found {
		h.Violation("%d records of transaction %d of %s, which nobody made", n, id.number, id.producer)
	}
}

// judgeCopy holds a copied partition against its source. The group has committed its offsets up to
// done: exactly the records below that must have been copied, once and in order.
func judgeCopy(h *History, p int32, source, copied []Committed, done int64) {
	want := source
	for len(want) > 0 && want[len(want)-1].Offset >= done {
		want = want[:len(want)-1]
	}

	counts := fmt.Sprintf("%d records were copied, and the group's offset %d stands for %d", len(copied), done,
		len(want))
	for i, r := range copied {
		switch {
		case i >= len(want):
			h.Violation("copy of partition %d, offset %d: %s", p, r.Offset, counts)
		case r.From != want[i].Offset:
			h.Violation("copy of partition %d, offset %d: a copy of offset %d, expected that of %d", p, r.Offset,
				r.From, want[i].Offset)
		case r.Sum != want[i].Sum:
			h.Violation("copy of partition %d, offset %d: other bytes than at offset %d of the source", p, r.Offset,
				r.From)
		default:
			continue
		}
		return // what follows is shifted
	}

	if len(copied) < len(want) {
		h.Violation("copy of partition %d: %s", p, counts)
	}
}
