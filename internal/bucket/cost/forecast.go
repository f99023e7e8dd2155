package cost

import "slices"

const (
	// Months is how far a forecast reaches.
	Months = 12
	// rateDays is the time of which the records are taken as typical.
	rateDays = 7
)

// Forecast returns the bill of today, and that after each month if the account is written and read
// as it was lately.
func (a Account) Forecast(p Prices) (bills [Months + 1]Bill) {
	bills[0] = a.bill(p, a.Cohorts)
	daily := a.daily()
	for month := 1; month <= Months; month++ {
		bills[month] = a.bill(p, a.after(month, daily))
	}
	return bills
}

// daily returns what a day adds. It goes by the records' times, so that neither a merge nor an
// import of old records counts as growth.
func (a Account) daily() []Cohort {
	if a.Settings == nil {
		return nil
	}
	var raw, compressed Cohort
	days := 1.0 // less would turn a single load into a rate
	for _, c := range a.Cohorts {
		if c.State != Live {
			continue
		}
		days = max(days, c.MaxDays)
		sum := &raw
		if c.Compressed {
			sum = &compressed
		}
		c = c.upTo(rateDays)
		*sum = Cohort{Compressed: c.Compressed, Segments: sum.Segments + c.Segments,
			LogBytes: sum.LogBytes + c.LogBytes, StoredBytes: sum.StoredBytes + c.StoredBytes,
			IndexBytes: sum.IndexBytes + c.IndexBytes}
	}
	days = min(days, rateDays, max(a.Settings.RetentionDays, 1.0/24))
	return []Cohort{raw.times(1 / days), compressed.times(1 / days)}
}

// after returns the cohorts after some months, the youngest first.
func (a Account) after(months int, daily []Cohort) (cohorts []Cohort) {
	if a.Compacts {
		return a.Cohorts
	}
	for month := range months {
		for _, c := range daily {
			c = c.times(monthDays)
			c.Class = a.Settings.Class
			c.MinDays = float64(month * monthDays)
			c.MaxDays, c.ObjectDays = c.MinDays+monthDays, c.MinDays
			cohorts = append(cohorts, c)
		}
	}
	passed := float64(months * monthDays)
	for _, c := range a.Cohorts {
		if c.State != Removed {
			c.MinDays, c.MaxDays, c.ObjectDays = c.MinDays+passed, c.MaxDays+passed, c.ObjectDays+passed
			cohorts = append(cohorts, c)
		}
	}
	if a.Settings != nil {
		a.Settings.retain(cohorts)
	}
	return cohorts
}

// retain cuts live cohorts, the youngest first, to what retention leaves of them.
func (s *Settings) retain(cohorts []Cohort) {
	room := s.RetentionBytes
	for i, c := range cohorts {
		if c.State != Live {
			continue
		}
		if c = c.upTo(s.RetentionDays + s.UndeleteDays); c.LogBytes > room {
			c = c.times(room / c.LogBytes)
		}
		room = max(room-c.LogBytes, 0)
		cohorts[i] = c
	}
}

// A Saving is how much less a month costs with other settings. It is negative if they cost more.
type Saving struct {
	Now, InAYear float64
	// Rewritten is InAYear if the objects that exist already had the new class and compression, too.
	Rewritten float64
	// FullRead is what reading all records once would then cost at most, in the store's fees.
	FullRead float64
}

// Saving compares the settings of a, which must not be nil, with next.
func (a Account) Saving(p Prices, next Settings) Saving {
	daily := a.daily()
	nextDaily := a.written(daily, next)
	changed := a
	changed.Settings = &next
	rewritten := changed
	rewritten.Cohorts = a.written(a.Cohorts, next)

	saves := func(b Account, months int) float64 {
		with, without := b.bill(p, b.after(months, nextDaily)), a.bill(p, a.after(months, daily))
		if a.Period == 0 {
			return without.Storage - with.Storage
		}
		return without.Total() - with.Total()
	}
	return Saving{Now: saves(changed, 0), InAYear: saves(changed, Months), Rewritten: saves(rewritten, Months),
		FullRead: p.readAll(rewritten.after(Months, nextDaily))}
}

// written returns cohorts as they would be with those settings of next that differ from today's.
func (a Account) written(cohorts []Cohort, next Settings) []Cohort {
	cohorts = slices.Clone(cohorts)
	for i := range cohorts {
		c := &cohorts[i]
		if next.Class != a.Settings.Class {
			c.Class = next.Class
		}
		switch {
		case next.Compress == a.Settings.Compress || c.LogBytes == 0:
		case !next.Compress:
			c.StoredBytes = c.LogBytes
		case !c.Compressed:
			c.StoredBytes = c.LogBytes * a.Ratio
		}
	}
	return cohorts
}
