package cost

import "math"

// Egress names the price of a GiB that leaves the store's cloud.
const Egress = "INTERNET.transfer"

// A MovePrice is what copying a bucket costs, once.
type MovePrice struct {
	Requests  float64 `json:"requests"`
	Retrieval float64 `json:"retrieval"` // from cold classes
	Egress    float64 `json:"egress"`    // only if the bytes leave the cloud
	// UnpricedBytes are in classes that the price table lacks. Their retrieval comes on top.
	UnpricedBytes int64 `json:"unpriced_bytes"`
}

// OfMove prices a move of a bucket with these segments, at the same prices in both stores.
func (p Prices) OfMove(objects, bytes int64, segments []Cohort) MovePrice {
	const readsPerObject, gib = 6, 1 << 30
	standard := p.of(Standard)
	price := MovePrice{Requests: float64(objects) * (standard.put + readsPerObject*standard.get),
		Egress: float64(bytes) / gib * p[Egress]}
	for _, c := range segments {
		class := p.of(c.Class)
		price.Retrieval += c.StoredBytes * class.retrieval
		if class.retrieval == 0 && math.IsNaN(class.storage[0]) {
			price.UnpricedBytes += int64(c.StoredBytes)
		}
	}
	return price
}
