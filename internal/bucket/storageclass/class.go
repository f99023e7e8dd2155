// Package storageclass has one table for each provider of object stores: its storage classes, their list prices, and
// how it counts requests. Everything that knows the name or the price of a class takes it from here.
package storageclass

import (
	"cmp"
	"slices"
)

// Standard names the hot class of every provider. Azure calls it Hot.
const Standard = "STANDARD"

// A Tier is what classes of different providers have in common.
type Tier int

// The tiers.
const (
	Hot       Tier = iota // reads have no fee
	Cool                  // for objects that are read about once a month
	Cold                  // for objects that are read about once a quarter
	Archive               // colder than that; Varve never writes it
	Automatic             // the store makes an object cheaper while nobody reads it
)

// A Class is a storage class. Prices are US dollars. Storage is 0 if the table has no prices for the class.
type Class struct {
	Name string
	Tier Tier
	// Offline says that an object has to be restored before it can be read.
	Offline bool

	Storage              float64 // of a GiB for a month
	Storage30, Storage90 float64 // the same, once unread for so many days; 0: no less
	Monitoring           float64 // of 1,000 objects for a month
	Put, Get             float64 // of 1,000 requests
	Retrieval            float64 // of a GiB that is read

	MinDays  int64 // for which an object is billed, even if it is deleted earlier
	MinBytes int64 // as which a smaller object is billed
}

// A Table describes one provider. Tables are shared, and must not be changed.
type Table struct {
	Provider string
	// PriceList says for people which prices these are.
	PriceList string
	// Classes has the usual class of a tier before the others of that tier.
	Classes []Class
	// HasBucketDefault says that an object which was written without a class may be in any.
	HasBucketDefault bool

	ZoneTransfer, Egress float64 // US dollars for a GiB between two zones, and for one that leaves the cloud

	// SendsParts says that the driver uploads a large object in parts. PartsOverhead requests then begin and end that.
	SendsParts    bool
	PartsOverhead int64
	// HasChecksums says that the store tells the CRC-32C of an object that was uploaded in one request.
	HasChecksums bool
	KeysPerPage  int64 // of a listing
}

// Class returns the class with a name. The empty name means Standard.
func (t *Table) Class(name string) (Class, bool) {
	i := slices.IndexFunc(t.Classes, func(c Class) bool { return c.Name == cmp.Or(name, Standard) })
	if i < 0 {
		return Class{}, false
	}
	return t.Classes[i], true
}

// OfTier returns the name of the usual class of a tier, or "" if the provider has none.
func (t *Table) OfTier(tier Tier) string {
	i := slices.IndexFunc(t.Classes, func(c Class) bool { return c.Tier == tier })
	if i < 0 {
		return ""
	}
	return t.Classes[i].Name
}

// Counterpart returns the class in which t keeps what another store keeps in the class name. That is the same class if
// t has it, and never an archive. It returns Standard and false if t has nothing like it.
func (t *Table) Counterpart(name string) (string, bool) {
	if own, ok := t.Class(name); ok && own.Tier != Archive {
		return own.Name, true
	}
	class, known := Find(name)
	if class.Tier == Archive {
		class.Tier = Cold
	}
	if other := t.OfTier(class.Tier); known && other != "" {
		return other, true
	}
	return Standard, false
}

// Suggestions returns the classes that are worth trying for history: one that adapts by itself, or else the cool one,
// and the cold one.
func (t *Table) Suggestions() []string {
	return []string{cmp.Or(t.OfTier(Automatic), t.OfTier(Cool)), t.OfTier(Cold)}
}

// Writable returns the names of the classes in which Varve writes objects.
func (t *Table) Writable() []string {
	return namesOf([]*Table{t}, func(c Class) bool { return c.Tier != Archive })
}

// ListRequests returns how many requests list so many keys.
func (t *Table) ListRequests(keys int64) int64 { return max(1, (keys+t.KeysPerPage-1)/t.KeysPerPage) }

// Find returns the class with a name at any provider. The empty name means Standard. It is for questions about tiers
// and minimums: providers that share a name have different prices.
func Find(name string) (Class, bool) {
	for _, t := range tables {
		if class, ok := t.Class(name); ok {
			return class, true
		}
	}
	return Class{}, false
}

// Names returns those of the classes of all providers that match, each once.
func Names(match func(Class) bool) []string { return namesOf(tables, match) }

func namesOf(tables []*Table, match func(Class) bool) (names []string) {
	for _, t := range tables {
		for _, c := range t.Classes {
			if match(c) && !slices.Contains(names, c.Name) {
				names = append(names, c.Name)
			}
		}
	}
	return names
}
