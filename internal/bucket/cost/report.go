package cost

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"varve/internal/bucket/storageclass"
)

// The kinds of rows besides Tails, Backups, Schemas, Tables and Other.
const (
	Topic   = "topic"
	Deleted = "deleted" // all deleted topics
)

// A Report is the result of `varve tier cost`. In all its parts, nil is unknown.
type Report struct {
	Rows           []Row       `json:"rows"`
	Trend          []Point     `json:"trend"` // the sum of the rows: today, and after each month
	Savings        []SavingRow `json:"savings"`
	RequestSeconds float64     `json:"request_seconds"` // for how long the rows' requests were counted
	Prices         Prices      `json:"prices"`
	Notes          []string    `json:"notes"` // for people

	Replication []ReplicationRow `json:"replication,omitempty"` // not a part of Trend

	provider   *storageclass.Table
	tailLimits TailLimits
}

// A Row is one account.
type Row struct {
	Kind              string    `json:"kind"`
	Topic             string    `json:"topic"`
	Classes           []string  `json:"classes"`
	Bytes             *int64    `json:"bytes"`
	UncompressedBytes *int64    `json:"uncompressed_bytes"`
	RemovedBytes      int64     `json:"removed_bytes"` // the part of Bytes that stays for undelete and forks
	Requests          *Requests `json:"requests"`
	Replay            *Replay   `json:"replay"`
	StoragePrice      *float64  `json:"storage_price"`
	RequestPrice      *float64  `json:"request_price"`
	Price             *float64  `json:"price_a_month"`
	PriceInAYear      *float64  `json:"price_in_a_year"`
}

// Name returns the topic, or the kind in a form that no topic's name has.
func (r Row) Name() string { return cmp.Or(r.Topic, "("+r.Kind+")") }

// A Point is the size and the monthly price after some months.
type Point struct {
	Month int      `json:"month"`
	Bytes *int64   `json:"bytes"`
	Price *float64 `json:"price_a_month"`
}

// A SavingRow is the Saving of settings on a topic.
type SavingRow struct {
	Topic     string   `json:"topic"`
	Settings  string   `json:"settings"`
	Now       *float64 `json:"now"`
	InAYear   *float64 `json:"in_a_year"`
	Rewritten *float64 `json:"in_a_year_rewritten"`
	FullRead  *float64 `json:"full_read"`
}

func known[T int64 | float64](value float64) *T {
	if math.IsNaN(value) {
		return nil
	}
	return new(T(value))
}

func plus[T int64 | float64](sum *T, value float64) *T {
	if sum == nil {
		return nil
	}
	return known[T](float64(*sum) + value)
}

// NewReport returns a report without rows. period is that of the accounts' requests.
func NewReport(provider *storageclass.Table, p Prices, period time.Duration) *Report {
	r := &Report{Rows: []Row{}, Savings: []SavingRow{}, RequestSeconds: period.Seconds(), Prices: p,
		provider: provider}
	for month := range Months + 1 {
		r.Trend = append(r.Trend, Point{month, new(int64), new(float64)})
	}
	if maps.Equal(p, ListPrices(provider)) {
		r.Note("Prices are US dollars a month, by " + provider.PriceList + ". Set varve.tier.prices to use yours.")
	} else {
		r.Note("Prices are per month. Those that you have not set are US dollars, by " + provider.PriceList + ".")
	}
	switch {
	case period == 0:
		r.Note("Requests are unknown: brokers report them once a minute, and none has yet.")
	case period < 24*time.Hour:
		r.Note(fmt.Sprintf("Requests were counted for only %v, and are priced as one day's: a steady load costs more.",
			period.Round(time.Second)))
	default:
		r.Note(fmt.Sprintf("Requests are those of %.1f days.", period.Hours()/24))
	}
	r.Note("The forecast continues the last week. A topic of less than a day counts as one day's records.")
	return r
}

// Note adds a sentence, unless the report has it.
func (r *Report) Note(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

// Add adds a row. topic is empty unless kind is Topic.
func (r *Report) Add(kind, topic string, a Account) {
	bills := a.Forecast(r.Prices)
	for month, sum := range r.Trend {
		r.Trend[month] = Point{month, plus(sum.Bytes, bills[month].Bytes), plus(sum.Price, bills[month].Total())}
	}
	now := bills[0]
	row := Row{Kind: kind, Topic: topic, Classes: []string{}, Bytes: known[int64](now.Bytes),
		StoragePrice: known[float64](now.Storage), RequestPrice: known[float64](now.Requests),
		Price: known[float64](now.Total()), PriceInAYear: known[float64](bills[Months].Total())}
	if a.Period > 0 {
		row.Requests = new(a.Requests.Plus(a.IndexRequests))
	}
	if a.Replay != nil {
		row.Replay = a.Replay
		r.Note(replayNote)
	}
	var uncompressed float64
	for _, c := range a.Cohorts {
		uncompressed += c.LogBytes + c.IndexBytes
		if c.State != Live {
			row.RemovedBytes += int64(c.StoredBytes + c.IndexBytes)
		}
		if class := cmp.Or(c.Class, Standard); !slices.Contains(row.Classes, class) {
			row.Classes = append(row.Classes, class)
			r.NoteClass(class)
		}
	}
	if a.Settings != nil {
		r.NoteClass(a.Settings.Class)
	}
	if a.Compacts {
		r.Note("Compacted topics include the requests of passes, and the inputs that are held today. The forecast " +
			"keeps their size.")
	}
	row.UncompressedBytes = known[int64](uncompressed)
	r.Rows = append(r.Rows, row)
}

// NoteClass adds a note if the price of a storage class is unknown, or assumed.
func (r *Report) NoteClass(class string) {
	_, isOwn := r.provider.Class(class)
	_, isKnown := storageclass.Find(class)
	_, hasDefault := r.Prices[Default+".storage"]
	switch {
	case class == Default && !hasDefault:
		r.Note("Objects in " + Default + " were written without a class, and are priced as " + Standard + ". That is " +
			"wrong if the bucket's default is another class: `varve tier refresh-classes` asks the store.")
	case r.Prices.of(class).isKnown():
	case isKnown && !isOwn:
		counterpart, _ := r.provider.Counterpart(class)
		r.Note(fmt.Sprintf("The price of %s is unknown: %s has %s instead. If the bucket has moved, change "+
			"varve.tier.storage.class, and run `varve tier refresh-classes`. Otherwise add %[1]s.storage to "+
			"varve.tier.prices.", class, r.provider.Provider, counterpart))
	default:
		r.Note(fmt.Sprintf("The price of %s is unknown: add %[1]s.storage to varve.tier.prices.", class))
	}
}

// AddSaving adds what settings would save on a topic.
func (r *Report) AddSaving(topic, settings string, s Saving) {
	r.Savings = append(r.Savings, SavingRow{topic, settings, known[float64](s.Now), known[float64](s.InAYear),
		known[float64](s.Rewritten), known[float64](s.FullRead)})
}

// Sort puts the largest amounts first, and unknown ones before them.
func (r *Report) Sort() {
	unknown := new(math.Inf(1))
	descending := func(a, b *float64) int { return cmp.Compare(*cmp.Or(b, unknown), *cmp.Or(a, unknown)) }
	slices.SortFunc(r.Rows, func(a, b Row) int {
		return cmp.Or(descending(a.Price, b.Price), descending(a.StoragePrice, b.StoragePrice),
			cmp.Compare(a.Name(), b.Name()))
	})
	slices.SortStableFunc(r.Savings, func(a, b SavingRow) int {
		return cmp.Or(descending(a.InAYear, b.InAYear), cmp.Compare(a.Topic, b.Topic))
	})
}
