package historymodel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// The model states what the documentation promises. Where that leaves a choice, as a restore does
// for records that were removed since its backup, the model holds all answers until a client has
// seen one. From then on only that one is right.

// partitionsPerTopic is how many partitions each topic has.
const partitionsPerTopic = 2

// none stands for an offset that is not known, or that a group does not have.
const none = -1

type model struct {
	commits   []*transaction // in order
	topics    []*topic       // all that there have been
	backups   []backup
	deletions int // of topics so far
}

type topicState int

const (
	live topicState = iota
	deleted
	gone
)

// A topic keeps its label and its id through all changes of its name.
type topic struct {
	label, name string
	id          [16]byte
	kind        string // a key of topicKinds
	state       topicState
	partitions  [partitionsPerTopic]*partition

	family    *topic   // the first of the topics that share records with this one
	thinned   bool     // compaction may have removed records
	version   int      // grows when producers' sequences may no longer fit the logs
	deletion  int      // its place among the deletions; 0: a restore has made that uncertain
	returns   int      // how often it has come back
	names     []string // that it may have while it is deleted
	mayBeGone bool     // it is deleted, and a restore need not have known it

	uploadedHidden int64 // uploadedOffsets at its last undelete
}

type partition struct {
	entries []entry
	end     int64 // as a client has seen it last
	// The log begins in [minStart, maxStart]. Records below optional were removed on purpose once,
	// and need not be there.
	minStart, maxStart, optional int64
	uploaded                     int64              // the bucket has had all that is below
	shipped                      int64              // the same with tail objects
	inherited                    int64              // a fork has the records below from its original
	restorable                   int64              // removed records from here on can be restored
	groups                       map[string][]int64 // the offsets of which each group has one
	queue                        *queue             // of the share group; nil: it has no state
}

// A record is what a consumer gets. An empty value stands for a tombstone.
type record struct {
	offset     int64
	key, value string
}

type entry struct {
	record
	erased   bool
	replayed bool         // it has come back from a tail object, which does not tell how its transaction ends
	txn      *transaction // nil: none
	// The marker of txn is in [markerFrom, markerTo). Each is none until it is known.
	markerFrom, markerTo int64
}

type outcome int

const (
	open outcome = iota
	committed
	aborted
	undecided // in a fork, which may or may not have its marker
)

type transaction struct {
	outcome outcome
	group   string
	offsets map[*partition]int64   // that the group gets with the commit
	before  map[*partition][]int64 // that it had until then
	number  int                    // its place among the commits, from 1
}

func (e entry) outcome() outcome {
	if e.txn == nil {
		return committed
	}
	return e.txn.outcome
}

func (m *model) add(label, name, kind string) *topic {
	t := &topic{label: label, name: name, kind: kind}
	t.family = t
	for i := range t.partitions {
		t.partitions[i] = &partition{groups: map[string][]int64{}}
	}
	m.topics = append(m.topics, t)
	return t
}

// find returns the first topic for which is returns true, or nil.
func (m *model) find(is func(*topic) bool) *topic {
	if i := slices.IndexFunc(m.topics, is); i >= 0 {
		return m.topics[i]
	}
	return nil
}

func (m *model) named(name string) *topic {
	return m.find(func(t *topic) bool { return t.state == live && t.name == name })
}

func (m *model) in(state topicState) []*topic {
	return slices.DeleteFunc(slices.Clone(m.topics), func(t *topic) bool { return t.state != state })
}

// each calls f with all partitions of all topics.
func (m *model) each(f func(*partition)) {
	for _, t := range m.topics {
		for _, p := range t.partitions {
			f(p)
		}
	}
}

// append notes acknowledged records.
func (p *partition) append(records []record, txn *transaction) error {
	if first := records[0].offset; first < p.end {
		return fmt.Errorf("a write is acknowledged with offset %d, although the log has reached %d", first, p.end)
	}
	for _, r := range records {
		p.entries = append(p.entries, entry{record: r, txn: txn, markerFrom: none, markerTo: none})
		p.end = r.offset + 1
	}
	return nil
}

// end ends a transaction, also in topics that are deleted.
func (m *model) end(txn *transaction, how outcome) {
	if txn.outcome = how; how == committed {
		m.commits = append(m.commits, txn)
		txn.number, txn.before = len(m.commits), map[*partition][]int64{}
	}
	m.each(func(p *partition) {
		for i := range p.entries {
			if p.entries[i].txn == txn {
				p.entries[i].markerFrom = p.end
			}
		}
		if offset, ok := txn.offsets[p]; ok && how == committed {
			txn.before[p], p.groups[txn.group] = p.offsetsOf(txn.group), []int64{offset}
			m.mayRestoreTo(p, txn.group, offset) // if its commit record is shipped
		}
	})
}

// mayRestoreTo lets a restore of any backup so far give a group these offsets, too.
func (m *model) mayRestoreTo(p *partition, group string, offsets ...int64) {
	for _, b := range m.backups {
		then := b.partitions[p]
		if then.groups == nil {
			then.groups = map[string][]int64{}
		}
		then.groups[group] = slices.Concat(then.offsetsOf(group), offsets)
		b.partitions[p] = then
	}
}

// cutCommits returns the number from which on a restore may abort commits: that of the first with a lost marker, or
// with lost input.
func (m *model) cutCommits() int {
	first := len(m.commits) + 1
	m.each(func(p *partition) {
		for _, e := range p.entries {
			if e.txn != nil && e.txn.number > 0 && (e.markerTo == none || e.markerTo > p.shipped) {
				first = min(first, e.txn.number)
			}
		}
	})
	for _, txn := range m.commits {
		for p, offset := range txn.offsets {
			if offset > p.shipped {
				first = min(first, txn.number)
			}
		}
	}
	return first
}

// openFrom returns the first offset of each open transaction, ascending.
func (p *partition) openFrom() (offsets []int64) {
	seen := map[*transaction]bool{}
	for _, e := range p.entries {
		if e.outcome() == open && !seen[e.txn] {
			seen[e.txn] = true
			offsets = append(offsets, e.offset)
		}
	}
	return offsets
}

// stable returns up to where consumers of committed records read.
func (p *partition) stable() int64 {
	return max(slices.Min(append(p.openFrom(), p.end)), p.minStart)
}

func (t *topic) hasOpenTransaction() bool {
	return slices.ContainsFunc(t.partitions[:], func(p *partition) bool { return len(p.openFrom()) > 0 })
}

// removeBelow notes that the log begins at start from now on, on purpose.
func (p *partition) removeBelow(start int64) {
	p.minStart, p.maxStart, p.optional = start, start, max(p.optional, start)
}

// erase removes the records of a key. Their transactions stay.
func (p *partition) erase(key string) {
	for i := range p.entries {
		p.entries[i].erased = p.entries[i].erased || p.entries[i].key == key
	}
}

// values returns the values of a key that are not erased.
func (t *topic) values(key string) (values []string) {
	for _, p := range t.partitions {
		for _, e := range p.entries {
			if e.key == key && e.value != "" && !e.erased {
				values = append(values, e.value)
			}
		}
	}
	return values
}

// fork makes t a fork of the records of original below cuts.
func (t *topic) fork(original *topic, cuts [partitionsPerTopic]int64) {
	t.family, t.thinned = original.family, original.thinned
	for i, from := range original.partitions {
		p, cut := t.partitions[i], cuts[i]
		p.minStart, p.maxStart, p.optional = from.minStart, from.maxStart, min(from.optional, cut)
		p.end, p.uploaded, p.inherited, p.restorable = cut, cut, cut, from.maxStart

		// Each partition is cut by itself, so each has transactions of its own.
		own := map[*transaction]*transaction{}
		for _, e := range from.entries {
			if e.offset >= cut {
				break
			}
			if e.txn != nil {
				if own[e.txn] == nil {
					own[e.txn] = &transaction{outcome: e.outcomeBelow(cut)}
				}
				e.txn = own[e.txn]
				e.markerFrom, e.markerTo = 0, 0 // a fork has its markers from the start
			}
			p.entries = append(p.entries, e)
		}
	}
}

// outcomeBelow returns what the offsets below cut say of e's transaction.
func (e entry) outcomeBelow(cut int64) outcome {
	switch {
	case e.outcome() == open || e.outcome() == aborted || e.markerFrom >= cut:
		return aborted
	case e.markerTo != none && e.markerTo <= cut:
		return e.outcome()
	}
	return undecided
}

// shares reports whether t is a fork, or has one.
func (m *model) shares(t *topic) bool {
	return m.find(func(other *topic) bool { return other != t && other.family == t.family }) != nil
}

// An offsetRange is the offsets [First, End) of a partition, as commands print them.
type offsetRange struct {
	Partition int   `json:"partition"`
	First     int64 `json:"first_offset"`
	End       int64 `json:"end_offset"`
}

// restoreRecords gives p the records of from in ranges. With mayAbort, the command has said that
// transactions count as aborted.
func (p *partition) restoreRecords(from *partition, ranges []offsetRange, thinned, mayAbort bool) {
	own := map[*transaction]*transaction{}
	for _, r := range ranges {
		p.removeBelow(ranges[0].First)
		p.end, p.uploaded, p.restorable = r.End, r.End, p.minStart
		for _, e := range from.entries {
			if e.offset < r.First || e.offset >= r.End {
				continue
			}
			if e.txn != nil && e.outcome() != aborted && mayAbort {
				own[e.txn] = cmp.Or(own[e.txn], &transaction{outcome: undecided})
				e.txn = own[e.txn]
			}
			e.markerFrom, e.markerTo = min(e.markerFrom, r.End), min(e.markerTo, r.End)
			p.entries = append(p.entries, e)
		}
	}
	if thinned { // by records that do not come back
		p.optional = p.end
	}
}

// forgetRemoved notes that the records that were removed so far need not come back.
func (m *model) forgetRemoved() {
	m.each(func(p *partition) { p.restorable = max(p.restorable, p.maxStart) })
}

// clone returns the model of a cluster that has what is uploaded of the live topics. Open transactions
// are aborted there.
func (m *model) clone() (c model) {
	cut := m.commits[m.cutCommits()-1:]
	c.commits = m.commits[:len(m.commits)-len(cut)]
	for _, original := range m.in(live) {
		t := c.add(original.label, original.name, original.kind)
		t.id, t.thinned = original.id, original.thinned
		for i, p := range t.partitions {
			*p = *original.partitions[i]
			p.entries, p.groups = slices.Clone(p.entries), maps.Clone(p.groups)
			for _, txn := range cut {
				if before := txn.before[original.partitions[i]]; before != nil {
					p.groups[txn.group] = slices.Concat(p.offsetsOf(txn.group), before)
				}
			}
			for j, e := range p.entries {
				if e.outcome() == open {
					p.entries[j].txn = &transaction{outcome: aborted}
				}
			}
		}
	}
	c.loseDisks(false)
	return c
}

// loseDisks leaves of each partition what is uploaded or shipped. Transactions get the markers again that
// are lost. No group may skip the records that get the lost offsets.
func (m *model) loseDisks(producersGoOn bool) {
	m.forgetRemoved()
	for _, t := range m.topics {
		t.version++
	}
	cut := math.MaxInt
	if !producersGoOn {
		cut = m.cutCommits()
		for _, txn := range m.commits[cut-1:] {
			for p, before := range txn.before {
				m.mayRestoreTo(p, txn.group, before...)
			}
		}
	}
	m.each(func(p *partition) {
		p.entries = slices.DeleteFunc(p.entries, func(e entry) bool { return e.offset >= p.shipped })
		p.end = p.shipped
		p.doubtCommits(producersGoOn, cut)
		for i, e := range p.entries {
			if e.markerTo == none || e.markerTo > p.shipped {
				p.entries[i].markerFrom, p.entries[i].markerTo = min(e.markerFrom, p.shipped), none
			}
		}

		setBack(p.groups, p.shipped)
		p.queue = p.queue.below(p.shipped)
		for _, b := range m.backups {
			if then, ok := b.partitions[p]; ok {
				setBack(then.groups, p.shipped)
				then.queue = then.queue.below(p.shipped)
				b.partitions[p] = then
			}
		}
	})
}

// doubtCommits lets the transactions count as aborted of which only tail objects had records, and no marker,
// and the commits from number cut on. All others keep their outcomes.
func (p *partition) doubtCommits(producersGoOn bool, cut int) {
	own := map[*transaction]*transaction{}
	for i := range p.entries {
		e := &p.entries[i]
		if e.replayed = e.replayed || e.offset >= p.uploaded; e.txn == nil {
			continue
		}
		if own[e.txn] == nil {
			own[e.txn] = e.txn
			mayCommit := e.outcome() == committed || e.outcome() == open && producersGoOn
			if e.replayed && mayCommit && (e.markerTo == none || e.markerTo > p.shipped) || e.txn.number >= cut {
				own[e.txn] = &transaction{outcome: undecided}
			}
		}
		e.txn = own[e.txn]
	}
}

func setBack(groups map[string][]int64, end int64) {
	for group, offsets := range groups {
		groups[group] = nil
		for _, offset := range offsets {
			groups[group] = append(groups[group], min(offset, end))
		}
	}
}

// A backup has what Postgres knew at a moment.
type backup struct {
	topics     map[*topic]topic
	partitions map[*partition]partition
	open       []*transaction
}

func (m *model) backUp(open []*transaction) {
	b := backup{topics: map[*topic]topic{}, partitions: map[*partition]partition{}, open: open}
	for _, t := range m.topics {
		if t.state == gone {
			continue
		}
		b.topics[t] = *t
		for _, p := range t.partitions {
			b.partitions[p] = partition{minStart: p.minStart, groups: maps.Clone(p.groups), queue: p.queue}
		}
	}
	m.backups = append(m.backups, b)
}

// restore goes on from b. names has the topics that the restored cluster serves, by their ids.
func (m *model) restore(b backup, disksLost bool, names map[[16]byte]string) error {
	var errs []error
	for _, t := range m.topics {
		_, known := b.topics[t]
		for _, p := range t.partitions {
			then := b.partitions[p]
			if !known { // a fork needs Postgres to know what it shares
				p.optional = max(p.optional, p.inherited)
			}
			p.minStart, p.maxStart = min(p.minStart, then.minStart), max(p.maxStart, p.optional)

			// An earlier restore may have cut the log below the start in b. That must hide no newer record.
			hidden := func(e entry) bool { return e.offset >= p.maxStart && e.offset < then.minStart }
			if !slices.ContainsFunc(p.entries, hidden) {
				p.maxStart = max(p.maxStart, then.minStart)
			}
			p.groups = map[string][]int64{}
			maps.Copy(p.groups, then.groups)
			p.queue = then.queue

			// The logs may prove a commit of which the backup has only the beginning.
			for _, txn := range b.open {
				if offset, ok := txn.offsets[p]; ok && txn.outcome != open && txn.outcome != aborted {
					p.groups[txn.group] = append(slices.Clone(p.offsetsOf(txn.group)), min(offset, p.end))
				}
			}
		}
		errs = append(errs, t.restore(b, disksLost, names[t.id]))
	}
	m.forgetRemoved()
	return errors.Join(errs...)
}

// restore notes under which name the restored cluster serves t; "": it does not.
func (t *topic) restore(b backup, disksLost bool, name string) error {
	was := *t
	then, known := b.topics[t]
	t.version++
	t.deletion = 0

	if name != "" {
		t.state, t.name = live, name
		if was.state != live {
			t.returns++
		}
		if was.state == deleted && known && then.state == deleted && then.deletion == was.deletion &&
			then.returns == was.returns {
			return fmt.Errorf("%s is back, although it was deleted before the backup", t.label)
		}
		if was.state == live && known && then.state == live && then.name == was.name && name != was.name {
			return fmt.Errorf("%s has lost its name %s, and is called %s", t.label, was.name, name)
		}
		return nil
	}

	// Nothing that is left tells of an undelete without a later backup or upload.
	if was.state == live && !known && disksLost && t.hasUploadedRecords() && t.uploadedHidden == t.uploadedOffsets() {
		t.state, t.mayBeGone = deleted, false
		return nil
	}

	// A tail object may tell of the deletion, and none of the undelete.
	if was.state == live && disksLost && was.returns > then.returns && t.uploadedHidden == t.uploadedOffsets() {
		t.state, t.mayBeGone = deleted, !known
		t.names = slices.Concat(was.names, then.names, []string{was.name, then.name})
		return nil
	}

	// Only a deletion is a reason not to be served.
	if was.state == live && (!known || then.state == live) {
		t.state = gone
		if known || !disksLost || t.hasUploadedRecords() {
			return fmt.Errorf("%s is served under no name", t.label)
		}
	}
	if known {
		t.state = deleted
		t.names = slices.Concat(was.names, then.names, []string{was.name, then.name})
	}
	t.mayBeGone = !known || then.mayBeGone
	return nil
}

func (t *topic) hasUploadedRecords() bool {
	return slices.ContainsFunc(t.partitions[:], func(p *partition) bool {
		return slices.ContainsFunc(p.entries, func(e entry) bool {
			return e.offset >= p.optional && e.offset < p.shipped && !e.erased
		})
	})
}

func (t *topic) uploadedOffsets() (sum int64) {
	for _, p := range t.partitions {
		sum += p.shipped
	}
	return sum
}

// see takes in where a partition begins and ends, once it has the markers of all transactions that
// have ended.
func (p *partition) see(start, end int64) error {
	if start < p.minStart || start > p.maxStart {
		return fmt.Errorf("the log begins at %d, not in [%d, %d]", start, p.minStart, p.maxStart)
	}
	if end < p.end {
		return fmt.Errorf("the log ends at %d, not at %d", end, p.end)
	}

	p.end, p.optional = end, min(p.optional, end)
	p.removeBelow(start)
	for i, e := range p.entries {
		if e.txn != nil && e.outcome() != open && e.markerTo == none {
			p.entries[i].markerTo = end
		}
	}
	return nil
}

// seeRecords takes in all that a consumer of committed records has got.
func (p *partition) seeRecords(got []record, thinned bool) error {
	i := slices.IndexFunc(p.entries, func(e entry) bool { return e.outcome() == undecided })
	if i < 0 {
		return p.compare(got, thinned)
	}

	// An outcome that alone explains the records holds from now on.
	txn := p.entries[i].txn
	commit, abort := p.compareIf(txn, committed, got, thinned), p.compareIf(txn, aborted, got, thinned)
	switch {
	case commit != nil && abort != nil:
		return commit
	case commit != nil:
		txn.outcome = aborted
	case abort != nil:
		txn.outcome = committed
	default:
		txn.outcome = aborted // they tell nothing of it
		defer func() { txn.outcome = undecided }()
	}
	return p.seeRecords(got, thinned)
}

// compareIf returns nil if got is right with this outcome of txn, and some outcome of the others
// that are undecided.
func (p *partition) compareIf(txn *transaction, how outcome, got []record, thinned bool) error {
	txn.outcome = how
	defer func() { txn.outcome = undecided }()
	i := slices.IndexFunc(p.entries, func(e entry) bool { return e.outcome() == undecided })
	if i < 0 {
		return p.compare(got, thinned)
	}
	if p.compareIf(p.entries[i].txn, aborted, got, thinned) == nil {
		return nil
	}
	return p.compareIf(p.entries[i].txn, committed, got, thinned)
}

func (p *partition) compare(got []record, thinned bool) error {
	var want []record
	last := map[string]record{}
	for _, e := range p.entries {
		if e.offset >= p.minStart && e.offset < p.stable() && e.outcome() == committed && !e.erased {
			want = append(want, e.record)
			last[e.key] = e.record
		}
	}

	before := int64(none)
	lastGot := map[string]record{}
	for _, r := range got {
		if r.offset <= before || !slices.Contains(want, r) {
			return fmt.Errorf("consumers get a record that is %s: %v. They get %v of %v", p.whyNot(r), r, got, want)
		}
		before, lastGot[r.key] = r.offset, r
	}

	for _, r := range want {
		switch {
		case r.offset < p.optional || slices.Contains(got, r):
		case !thinned || r == last[r.key] && r.value != "":
			return fmt.Errorf("a record is missing: %v. Consumers get %v of %v", r, got, want)
		case r == last[r.key] && lastGot[r.key].value != "":
			return fmt.Errorf("a deleted key is back: %v. Consumers get %v of %v", lastGot[r.key], got, want)
		}
	}
	return nil
}

// whyNot says why consumers must not get r.
func (p *partition) whyNot(r record) string {
	i := slices.IndexFunc(p.entries, func(e entry) bool { return e.record == r })
	switch {
	case i < 0:
		return "of another history"
	case p.entries[i].erased:
		return "erased"
	case p.entries[i].outcome() == aborted:
		return "aborted"
	}
	return "out of place"
}

func (p *partition) offsetsOf(group string) []int64 {
	if offsets := p.groups[group]; offsets != nil {
		return offsets
	}
	return []int64{none}
}

// seeOffset takes in the offset of a group. Two offsets are as good as each other if no record is
// between them.
func (p *partition) seeOffset(group string, got int64) error {
	if !slices.ContainsFunc(p.offsetsOf(group), func(want int64) bool {
		return got == want || got != none && want != none && got <= p.end &&
			!slices.ContainsFunc(p.entries, func(e entry) bool {
				return e.offset >= min(got, want) && e.offset < max(got, want)
			})
	}) {
		return fmt.Errorf("group %s is at offset %d, not at one of %d", group, got, p.offsetsOf(group))
	}
	p.groups[group] = []int64{got}
	return nil
}
