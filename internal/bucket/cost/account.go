package cost

import (
	"math"
	"time"
)

const monthDays = 30

// A State says why segments are in the bucket.
type State int

// The states of a Cohort.
const (
	Live    State = iota // part of a topic
	Removed              // removed or replaced, and kept for varve.undelete.ms
	Shared               // removed, and kept for as long as a fork has them
)

// A Cohort is segments of one topic that are alike in age and in how they are stored.
type Cohort struct {
	State      State
	Class      string // empty: Standard
	Compressed bool
	// The ages of the segments' newest records are taken as evenly spread from MinDays to MaxDays.
	MinDays, MaxDays float64
	ObjectDays       float64 // mean time since the upload
	Segments         float64
	LogBytes         float64 // before compression
	StoredBytes      float64
	IndexBytes       float64 // always in Standard
}

// times returns c with all its quantities scaled.
func (c Cohort) times(factor float64) Cohort {
	c.Segments *= factor
	c.LogBytes *= factor
	c.StoredBytes *= factor
	c.IndexBytes *= factor
	return c
}

// upTo returns the part of c that is at most days old.
func (c Cohort) upTo(days float64) Cohort {
	switch {
	case days >= c.MaxDays:
		return c
	case days <= c.MinDays:
		return c.times(0)
	}
	return c.times((days - c.MinDays) / (c.MaxDays - c.MinDays))
}

// Settings are those of a topic that decide its price.
type Settings struct {
	RetentionDays  float64 // +Inf: for ever
	RetentionBytes float64 // of all partitions together, before compression; +Inf: no limit
	UndeleteDays   float64
	Class          string
	Compress       bool
}

// An Account is a topic, or another use of the bucket, with what it keeps there and requests.
type Account struct {
	Cohorts  []Cohort // the youngest first
	Requests Requests
	// IndexRequests are further ones, for objects that are always in Standard.
	IndexRequests Requests
	Period        time.Duration // in which the requests were made; 0: they are unknown
	Replay        *Replay       // in Period; nil: none was counted
	// Settings is nil if the live cohorts neither grow nor expire, as those of a compacted topic.
	Settings *Settings
	// Compacts says that passes keep replacing the objects. So they get no older, and the held inputs recur.
	Compacts bool
	// Ratio is the share of its size to which a raw segment would be compressed; NaN: unknown.
	// It counts only for a Saving.
	Ratio float64
}

// A Bill is the size of an account at some time, and what a month like that costs.
type Bill struct{ Bytes, Storage, Requests float64 }

// Total returns the amount for storage and requests.
func (b Bill) Total() float64 { return b.Storage + b.Requests }

// Plus returns the sum of b and more.
func (b Bill) Plus(more Bill) Bill {
	return Bill{b.Bytes + more.Bytes, b.Storage + more.Storage, b.Requests + more.Requests}
}

// bill prices cohorts, and the requests of a. Those for records are taken as spread evenly over the bytes.
func (a Account) bill(p Prices, cohorts []Cohort) (b Bill) {
	periods := math.NaN() // in a month
	if a.Period > 0 {
		periods = monthDays * 24 / max(a.Period.Hours(), 24) // less would turn a single load into a rate
	}
	puts, gets := float64(a.Requests.Puts)*periods, float64(a.Requests.Gets)*periods
	read := float64(a.Requests.ReadBytes) * periods
	standard := p.of(Standard)
	b.Requests = periods * (float64(a.IndexRequests.Puts)*standard.put + float64(a.IndexRequests.Gets)*standard.get)

	var stored float64
	for _, c := range cohorts {
		stored += c.StoredBytes
	}
	if stored == 0 {
		return Bill{Requests: b.Requests + puts*standard.put + gets*standard.get}
	}
	var warm float64 // the share that is read each month, and so never gets cheaper
	if read > 0 {
		warm = min(read/stored, 1)
	}

	class, prices := "", standard
	for _, c := range cohorts {
		if c.StoredBytes == 0 {
			continue
		}
		if c.Class != class {
			class, prices = c.Class, p.of(c.Class)
		}
		perByte := warm*prices.unreadFor(0) + (1-warm)*prices.unreadFor(c.ObjectDays)
		if s := a.Settings; s != nil { // an object that is deleted early is billed for the min duration
			perByte *= max(1, prices.minDays/max(s.RetentionDays+s.UndeleteDays, 1))
		}
		billed := c.StoredBytes
		if billed > 0 { // a cohort can be negative for a while
			billed = max(billed, c.Segments*prices.minBytes)
		}
		b = b.Plus(Bill{Bytes: c.StoredBytes + c.IndexBytes,
			Storage:  billed*perByte + c.IndexBytes*standard.unreadFor(0) + c.Segments*prices.monitoring,
			Requests: c.StoredBytes / stored * (puts*prices.put + gets*prices.get + read*prices.retrieval)})
	}
	return b
}
