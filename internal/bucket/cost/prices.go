// Package cost prices what a cluster keeps in its bucket and requests from it, and forecasts that.
// Amounts are per month of 30 days, in the currency of the prices. NaN stands for an unknown amount,
// so that it spreads to every sum that it is part of.
package cost

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// Standard is the class whose prices count for objects that were written without one.
	Standard = "STANDARD"
	// StandardStorage is the list price of S3 Standard, in US dollars for a GiB and a month.
	StandardStorage = 0.023

	maxPrice = 1e9 // keeps every sum finite
)

// Prices is a price table. Its keys are CLASS.item.
type Prices map[string]float64

// items are what a class has prices for. docs/cost.md gives their units.
var items = []string{"storage", "storage.30d", "storage.90d", "monitoring", "put", "get", "retrieval", "min.days"}

var className = regexp.MustCompile(`^[A-Z_]{1,32}$`)

// DefaultPrices returns the list prices of S3 in us-east-1, in US dollars.
func DefaultPrices() Prices {
	return Prices{
		"STANDARD.storage": StandardStorage, "STANDARD.put": 0.005, "STANDARD.get": 0.0004,
		ZoneTransfer: 0.02, Egress: 0.09,

		"INTELLIGENT_TIERING.storage": StandardStorage, "INTELLIGENT_TIERING.storage.30d": 0.0125,
		"INTELLIGENT_TIERING.storage.90d": 0.004, "INTELLIGENT_TIERING.monitoring": 0.0025,

		"STANDARD_IA.storage": 0.0125, "STANDARD_IA.put": 0.01, "STANDARD_IA.get": 0.001,
		"STANDARD_IA.retrieval": 0.01, "STANDARD_IA.min.days": 30,

		"ONEZONE_IA.storage": 0.01, "ONEZONE_IA.put": 0.01, "ONEZONE_IA.get": 0.001,
		"ONEZONE_IA.retrieval": 0.01, "ONEZONE_IA.min.days": 30,

		"GLACIER_IR.storage": 0.004, "GLACIER_IR.put": 0.02, "GLACIER_IR.get": 0.01,
		"GLACIER_IR.retrieval": 0.03, "GLACIER_IR.min.days": 90,
	}
}

// With returns a copy of p with the entries of list, which are like STANDARD.storage=0.021 and are
// separated by commas or line breaks. Names may be in any case.
func (p Prices) With(list string) (Prices, error) {
	next := maps.Clone(p)
	for entry := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == '\n' }) {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		name, value, _ := strings.Cut(entry, "=")
		class, item, _ := strings.Cut(strings.TrimSpace(name), ".")
		class, item = strings.ToUpper(class), strings.ToLower(item)
		isTransfer := slices.Contains([]string{ZoneTransfer, Egress}, class+"."+item)
		if !className.MatchString(class) || !slices.Contains(items, item) && !isTransfer {
			return nil, fmt.Errorf("%.60q is not a price: write it like STANDARD.storage=0.021, with a decimal "+
				"point. A class has %s", entry, strings.Join(items, ", "))
		}
		price, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
		if err != nil || math.IsNaN(price) || price < 0 || price > maxPrice {
			return nil, fmt.Errorf("%.60q needs a number from 0 to %.0f, without a currency", entry, maxPrice)
		}
		next[class+"."+item] = price
	}
	return next, nil
}

// first returns the first of the named prices that p has, or NaN.
func (p Prices) first(names ...string) float64 {
	for _, name := range names {
		if price, has := p[name]; has {
			return price
		}
	}
	return math.NaN()
}

// classPrices are the prices of one class, per byte, object or request.
type classPrices struct {
	storage                                  [3]float64 // if unread for 0, 30 and 90 days
	monitoring, put, get, retrieval, minDays float64
}

func (p Prices) of(class string) classPrices {
	const gib, thousand = 1 << 30, 1000
	c := cmp.Or(class, Standard) + "."
	return classPrices{
		storage: [3]float64{p.first(c+"storage") / gib, p.first(c+"storage.30d", c+"storage") / gib,
			p.first(c+"storage.90d", c+"storage.30d", c+"storage") / gib},
		monitoring: p[c+"monitoring"] / thousand,
		put:        p.first(c+"put", Standard+".put") / thousand,
		get:        p.first(c+"get", Standard+".get") / thousand,
		retrieval:  p[c+"retrieval"] / gib,
		minDays:    p[c+"min.days"],
	}
}

// unreadFor returns the price of a byte that nobody has read for some days.
func (c classPrices) unreadFor(days float64) float64 {
	switch {
	case days >= 90:
		return c.storage[2]
	case days >= 30:
		return c.storage[1]
	}
	return c.storage[0]
}
