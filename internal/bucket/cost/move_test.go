package cost

import (
	"fmt"
	"testing"
)

func TestPriceOfAMove(t *testing.T) {
	t.Parallel()
	p := DefaultPrices().OfMove(1e6, 1000<<30,
		[]Cohort{{Class: "GLACIER_IR", StoredBytes: 100 << 30}, {Class: "COOL", StoredBytes: 5}, {StoredBytes: 7}})
	got := fmt.Sprintf("%.2f %.2f %.2f %d", p.Requests, p.Retrieval, p.Egress, p.UnpricedBytes)
	if got != "7.40 3.00 90.00 5" {
		t.Errorf("%+v", p)
	}
}
