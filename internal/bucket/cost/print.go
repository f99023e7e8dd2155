package cost

import (
	"fmt"
	"io"
	"math"
	"strings"

	"varve/internal/base/textfmt"
)

const unknown = "unknown"

// FormatAmount writes an amount for people.
func FormatAmount(amount *float64) string {
	switch {
	case amount == nil:
		return unknown
	case *amount == 0 || math.Abs(*amount) >= 0.005:
		return fmt.Sprintf("%.2f", *amount)
	}
	return "<0.01"
}

// FormatBytes writes a size for people.
func FormatBytes(bytes *int64) string {
	if bytes == nil {
		return unknown
	}
	return textfmt.Bytes(*bytes)
}

// Percent returns the price of p as a percentage of the highest in the trend, and 0 if it is unknown.
func (r *Report) Percent(p Point) int {
	if p.Price == nil || *p.Price == 0 {
		return 0
	}
	var highest float64
	for _, other := range r.Trend {
		if other.Price != nil {
			highest = max(highest, *other.Price)
		}
	}
	return int(math.Round(100 * *p.Price / highest))
}

// Print writes the report as tables.
func (r *Report) Print(out io.Writer) error {
	rows := textfmt.Table{Header: []string{"TOPIC", "SIZE", "UNCOMPRESSED", "PUTS", "GETS", "STORAGE", "REQUESTS",
		"A MONTH", "IN A YEAR", "CLASS"}}
	for _, row := range r.Rows {
		puts, gets := unknown, unknown
		if row.Requests != nil {
			puts, gets = fmt.Sprint(row.Requests.Puts), fmt.Sprint(row.Requests.Gets)
		}
		rows.Add(row.Name(), FormatBytes(row.Bytes), FormatBytes(row.UncompressedBytes), puts, gets,
			FormatAmount(row.StoragePrice), FormatAmount(row.RequestPrice), FormatAmount(row.Price),
			FormatAmount(row.PriceInAYear), strings.Join(row.Classes, ","))
	}

	trend := textfmt.Table{Header: []string{"TOTAL", "SIZE", "A MONTH", "TREND"}}
	for month := 0; month <= Months; month += 3 {
		p, when := r.Trend[month], "now"
		if month > 0 {
			when = fmt.Sprintf("in %d months", month)
		}
		trend.Add(when, FormatBytes(p.Bytes), FormatAmount(p.Price), strings.Repeat("█", r.Percent(p)/3))
	}

	savings := textfmt.Table{Header: []string{"TOPIC", "WITH", "SAVES NOW", "IN A YEAR", "WITH OLD OBJECTS",
		"ONE FULL READ"}}
	for _, s := range r.Savings {
		savings.Add(s.Topic, s.Settings, FormatAmount(s.Now), FormatAmount(s.InAYear), FormatAmount(s.Rewritten),
			FormatAmount(s.FullRead))
	}

	paths := textfmt.Table{Header: []string{"TOPIC", "PATH", "BETWEEN ZONES", "DIRECT", "BUCKET", "SWITCHING"}}
	for _, row := range r.Replication {
		paths.Add(row.Name(), row.Path, FormatBytes(row.Bytes), FormatAmount(row.Direct), FormatAmount(row.Bucket),
			row.Verdict())
	}

	for _, table := range []textfmt.Table{rows, trend, savings, r.replayTable(), paths} {
		if len(table.Rows) == 0 {
			continue
		}
		if err := table.Print(out, false); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
	_, err := fmt.Fprintln(out, strings.Join(r.Notes, "\n"))
	return err
}
