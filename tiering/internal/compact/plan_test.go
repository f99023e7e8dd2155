package compact

import (
	"fmt"
	"math"
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/compaction"
	"varve/internal/config"
	"varve/metadata"
)

var noon = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)

// rowsOf returns adjacent segments of ten offsets with these sizes, an hour apart. The last is of noon.
func rowsOf(sizes ...int64) (rows []metadata.RemoteSegment) {
	for i, size := range sizes {
		at := noon.Add(time.Duration(i+1-len(sizes)) * time.Hour)
		rows = append(rows, metadata.RemoteSegment{BaseOffset: int64(10 * i), EndOffset: int64(10*i + 10),
			LogBytes:     size,
			MaxTimestamp: at.UnixMilli(), CreatedAt: at})
	}
	return rows
}

func TestAPassIsDueByKafkasSettings(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	for name, c := range map[string]struct {
		clean          int64
		dirty          []metadata.RemoteSegment
		minLag, maxLag int64
		unfinished     bool
		want           int // how many dirty segments the pass takes; 0: it is not due
	}{
		"nothing new":                 {clean: 100, maxLag: 1, unfinished: true},
		"at the ratio":                {clean: 100, dirty: rowsOf(50, 50)},
		"above the ratio":             {clean: 100, dirty: rowsOf(50, 51), want: 2},
		"young segments do not count": {clean: 100, dirty: rowsOf(50, 500), minLag: hour},
		"nor against the ratio":       {clean: 100, dirty: rowsOf(101, 500), minLag: hour, want: 1},
		"before the maximum lag":      {clean: 100, dirty: rowsOf(1), maxLag: 3 * hour},
		"at the maximum lag":          {clean: 100, dirty: rowsOf(1), maxLag: 2 * hour, want: 1},
		"many segments":               {clean: 100, dirty: rowsOf(make([]int64, manySegments)...), want: manySegments},
		"many behind a large state":   {clean: 1 << 30, dirty: rowsOf(make([]int64, manySegments)...)},
		"after an unfinished pass":    {clean: 100, dirty: rowsOf(1), unfinished: true, want: 1},
	} {
		cfg := &config.Topic{MinCleanableDirtyRatio: .5, MinCompactionLagMs: c.minLag,
			MaxCompactionLagMs: math.MaxInt64}
		if c.maxLag > 0 {
			cfg.MaxCompactionLagMs = c.maxLag
		}
		b := backlog{now: noon, config: cfg, size: c.clean + bytesOf(c.dirty), dirty: c.dirty, unfinished: c.unfinished,
			before: &rowsOf(1, 1, 1)[0]}

		n, _ := b.oldEnough()
		if !b.isDue(n) {
			n = 0
		}
		if n != c.want {
			t.Errorf("%s: the pass takes %d segments, want %d", name, n, c.want)
		}
	}
}

// The clean segment was uploaded at ten, and the dirty one at eleven.
func TestTimestampsPostponeNoPassAndMakeNoneOverdue(t *testing.T) {
	t.Parallel()
	future, past := noon.AddDate(73, 0, 0).UnixMilli(), noon.AddDate(-1, 0, 0).UnixMilli()
	for name, c := range map[string]struct {
		timestamp      int64
		isFirst        bool
		minLag, maxLag time.Duration
		due, late      bool
		next           time.Duration // from noon until the next look; 0: none
	}{
		"future":                {timestamp: future, maxLag: 2 * time.Hour, due: true, late: true},
		"future, in time":       {timestamp: future, maxLag: 3 * time.Hour, next: time.Hour},
		"future, first segment": {timestamp: future, isFirst: true, maxLag: time.Hour, due: true, late: true},
		"future, minimum lag":   {timestamp: future, minLag: time.Hour, maxLag: time.Hour, due: true, late: true},
		"future, too young": {timestamp: future, minLag: 2 * time.Hour, maxLag: 5 * time.Hour,
			next: time.Hour},
		"none":            {timestamp: -1, maxLag: 2 * time.Hour, due: true, late: true},
		"none, too young": {timestamp: -1, minLag: 2 * time.Hour, maxLag: 2 * time.Hour, late: true, next: time.Hour},
		"past":            {timestamp: past, maxLag: 3 * time.Hour, due: true, next: time.Hour},
	} {
		rows := rowsOf(100, 1, 0)
		rows[0].MaxTimestamp, rows[1].MaxTimestamp = c.timestamp, c.timestamp
		b := backlog{now: noon, size: 101, before: &rows[0], dirty: rows[1:2], config: &config.Topic{
			MinCleanableDirtyRatio: .5, MinCompactionLagMs: c.minLag.Milliseconds(),
			MaxCompactionLagMs: c.maxLag.Milliseconds()}}
		if c.isFirst {
			b.before = nil
		}

		n, retry := b.oldEnough()
		retry = earliest(retry, b.nextByLag())
		var next time.Duration
		if !retry.IsZero() {
			next = retry.Sub(noon)
		}
		if b.isDue(n) != c.due || b.isLate() != c.late || next != c.next || b.heldBackBy() != "" {
			t.Errorf("%s: due %v, late %v, next in %v, held back by %q", name, b.isDue(n), b.isLate(), next,
				b.heldBackBy())
		}
	}
}

// A state of 1 GiB gets 1 MiB of updates a minute, and a pass is due after each.
func TestEagerPassesStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	const size, update, minutes = 1 << 30, 1 << 20, 10 * 24 * 60
	var budget compaction.Budget
	var dirty []metadata.RemoteSegment
	spent := int64(0)
	for i := range int64(minutes) {
		dirty = append(dirty, metadata.RemoteSegment{BaseOffset: i, EndOffset: i + 1, LogBytes: update})
		budget = earn(budget, size, dirty, noon.Add(time.Duration(i)*time.Minute))
		if budget.Bytes > 0 {
			budget.Bytes -= size
			spent += size
			dirty = nil
		}
	}

	earned := int64(earnedPerByte*update*minutes + 11*(size+dailyBytes))
	if spent > earned+size || spent < earned-size {
		t.Errorf("passes have read %d bytes, and earned %d", spent, earned)
	}

	debt := compaction.Budget{Bytes: -size, At: noon}
	if later := earn(debt, size, nil, noon.Add(timeToEarn(debt, size)+time.Second)); later.Bytes <= 0 {
		t.Errorf("the budget is %d after the wait", later.Bytes)
	}
	if saved := earn(debt, size, nil, noon.AddDate(1, 0, 0)); saved.Bytes != size+dailyBytes {
		t.Errorf("a year has saved %d bytes", saved.Bytes)
	}
}

func TestGroups(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sizes   []int64
		removed []int64 // of the ten records of each
		change  func([]input, *groupRules)
		want    string
	}{
		"nothing to lose":       {sizes: []int64{10, 10, 10}, removed: []int64{0, 0, 0}},
		"small neighbours join": {sizes: []int64{10, 10, 10}, removed: []int64{0, 1, 0}, want: "[0,30)"},
		"large ones stay":       {sizes: []int64{300, 10, 300}, removed: []int64{0, 1, 0}, want: "[10,20)"},
		"by what is left":       {sizes: []int64{900, 900, 900}, removed: []int64{10, 10, 1}, want: "[0,30)"},
		"too large together":    {sizes: []int64{600, 600}, removed: []int64{1, 1}, want: "[0,10)[10,20)"},
		"a gap": {sizes: []int64{10, 10}, removed: []int64{1, 1}, want: "[0,10)[15,20)",
			change: func(in []input, _ *groupRules) { in[1].BaseOffset = 15 }},
		"retention's window": {sizes: []int64{10, 10, 10}, removed: []int64{1, 1, 1}, want: "[0,20)[20,30)",
			change: func(_ []input, r *groupRules) { r.maxSpreadMs = time.Hour.Milliseconds() }},
		"partly deleted": {sizes: []int64{10, 10}, removed: []int64{1, 1}, want: "[0,10)[10,20)",
			change: func(_ []input, r *groupRules) { r.logStart = 5 }},
		"cold": {sizes: []int64{10, 10}, removed: []int64{0, 1}, want: "[10,20)",
			change: func(in []input, _ *groupRules) { in[0].StorageClass = "GLACIER_IR" }},
		"an old copy": {sizes: []int64{300}, removed: []int64{0}, want: "[0,10)",
			change: func(in []input, _ *groupRules) { in[0].Reason = metadata.CopyOfCompacted }},
		"many small ones": {sizes: make([]int64, manySegments), removed: make([]int64, manySegments), want: "[0,500)"},
	} {
		var inputs []input
		for i, row := range rowsOf(c.sizes...) {
			inputs = append(inputs, input{RemoteSegment: row, records: span{0, 10}, removed: c.removed[i], batches: 10,
				maxBatchBytes: row.LogBytes / 10})
		}
		rules := groupRules{maxBytes: 1000, maxSpreadMs: -1}
		if c.change != nil {
			c.change(inputs, &rules)
		}

		got := ""
		for _, group := range rules.groups(inputs) {
			got += fmt.Sprintf("[%d,%d)", group[0].BaseOffset, group[len(group)-1].EndOffset)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func markerAt(offset int64, commit bool) record.Batch {
	b := record.NewMarker(7, 0, record.Marker{Commit: commit}, noon.UnixMilli())
	b.SetBaseOffset(offset)
	return b
}

func TestAMarkerGoesOnlyIfItWasStampedBeforeTheHorizon(t *testing.T) {
	t.Parallel()
	horizon := compaction.Horizon{Offset: 100, At: noon}
	for name, c := range map[string]struct {
		offset  int64
		stamp   time.Time
		isEmpty bool
		want    markerAction
	}{
		"with records":                  {offset: 1, want: keepMarker},
		"without":                       {offset: 1, isEmpty: true, want: stampMarker},
		"a mirror's stamp":              {offset: 1, stamp: noon, want: unstampMarker},
		"stamped before":                {offset: 1, stamp: noon, isEmpty: true, want: removeMarker},
		"stamped after":                 {offset: 1, stamp: noon.Add(time.Second), isEmpty: true, want: keepMarker},
		"a stamp that no pass has seen": {offset: 100, stamp: noon, isEmpty: true, want: keepMarker},
	} {
		b := markerAt(c.offset, false)
		if !c.stamp.IsZero() {
			b, _ = record.WithDeleteHorizon(b, c.stamp.UnixMilli())
		}
		if got := actionFor(b, c.isEmpty, horizon); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
		if plain := withoutStamp(b, record.Marker{}); string(plain) != string(markerAt(c.offset, false)) {
			t.Errorf("%s: it is another marker without its stamp", name)
		}
	}
}

// Consumers go by the transaction indexes. Where a marker may be lost, the next one of its producer proves nothing.
func TestATransactionWhoseMarkerMayBeLostSupersedesNothing(t *testing.T) {
	t.Parallel()
	batch := record.NewBuilder()
	batch.ProducerID, batch.Transactional = 7, true
	data := batch.Add(0, []byte("key"), nil).Build()
	aborted := commitlog.EncodeAborted([]commitlog.AbortedTxn{{ProducerID: 7, FirstOffset: 0, LastOffset: 9}})

	for name, c := range map[string]struct {
		index           []byte
		gap             bool
		wantUncommitted bool
	}{"neither": {}, "a gap": {gap: true, wantUncommitted: true}, "listed": {index: aborted, wantUncommitted: true}} {
		f := newFlags((&disk{}).store(1, 0), 1<<10)
		txns := newTransactions(f)
		txns.beginSegment(0, 10, c.index)
		txns.addBatch(data, span{0, 1})
		txns.endSegment(10)
		if c.gap {
			txns.cutOff()
		}
		txns.beginSegment(20, 30, nil)
		isEmpty := txns.addMarker(markerAt(20, true), record.Marker{Commit: true})

		if got := f.has(0, uncommitted); got != c.wantUncommitted || isEmpty || f.has(0, removed) {
			t.Errorf("%s: uncommitted is %v, and the marker's transaction empty %v", name, got, isEmpty)
		}
	}
}

// An entry of the transaction index without its marker would hide the later records of the producer.
func TestAnAbortAndItsEntriesGoTogether(t *testing.T) {
	t.Parallel()
	entry := commitlog.AbortedTxn{ProducerID: 7, FirstOffset: 0, LastOffset: 15}
	for _, base := range []int64{0, 10} {
		flags := newFlags((&disk{}).store(1, 0), 1<<10)
		flags.set(0, emptyMarker)
		txns := newTransactions(flags)
		txns.beginSegment(base, base+10, commitlog.EncodeAborted([]commitlog.AbortedTxn{entry}))
		f := filter{flags: flags, horizon: compaction.Horizon{Offset: 100, At: noon}, lastOffset: 19,
			listedElsewhere: txns.listedElsewhere, goneMarkers: map[int64]int64{}}

		marker, _ := record.WithDeleteHorizon(markerAt(15, false), 0)
		out, err := f.apply(0, marker)
		if goes := base == 10; err != nil || (out == nil) != goes || f.dropsAbort(entry) != goes {
			t.Errorf("listed by the segment at %d: %d bytes stay, %v", base, len(out), err)
		}
	}
}
