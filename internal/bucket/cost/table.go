package cost

import "time"

// Table returns a month's bill of an Iceberg table whose topic gets records in every commit interval, on writers
// brokers. An idle table costs only Storage. Queries are not included.
func (p Prices) Table(storedBytes int64, commitInterval time.Duration, writers int) Bill {
	const (
		metadataObjects = 3        // a manifest, a manifest list and the metadata file
		withMerges      = 10.0 / 9 // ten files become one, again and again
		getsPerPut      = 3
	)
	commits := float64(monthDays*24*time.Hour) / float64(commitInterval)
	files := commits * float64(writers)
	puts := files*withMerges + metadataObjects*(commits+files*(withMerges-1))
	standard, bytes := p.of(Standard), float64(storedBytes)
	return Bill{bytes, bytes * standard.unreadFor(0), puts * (standard.put + getsPerPut*standard.get)}
}
