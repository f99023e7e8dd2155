package cost

import "math"

// ReplayGetBytes is how many uncompressed bytes of a segment a replay reads with one GET.
const ReplayGetBytes = 4 << 20

// Read returns the price of reading objects of a class once, in so many requests, or NaN if the class is unknown. Where
// storage gets cheaper while nobody reads, it includes the 90 days until the objects are back in the cheapest tier.
func (p Prices) Read(class string, gets, bytes int64) float64 {
	c := p.of(class)
	retiering := math.Max(c.storage[0]+2*c.storage[1]-3*c.storage[2], 0)
	return float64(gets)*c.get + float64(bytes)*(c.retrieval+retiering)
}

// readAll is Read for the live ones of cohorts, as a replay reads them.
func (p Prices) readAll(cohorts []Cohort) (price float64) {
	for _, c := range cohorts {
		if c.State == Live {
			gets := max(c.LogBytes/ReplayGetBytes, c.Segments)
			price += p.Read(c.Class, int64(gets), int64(c.StoredBytes))
		}
	}
	return price
}
