package group

import (
	"cmp"

	"varve/internal/base/textfmt"
	"varve/internal/share/sharestats"
)

// A shareReport is what only a share group has in a GroupReport.
type shareReport struct {
	Total   *sharestats.Stats `json:"total"` // nil: unknown
	Members []shareMember     `json:"members"`
}

type shareMember struct {
	owner
	Partitions int `json:"partitions"`
}

var statsHeader = []string{"IN-FLIGHT", "TO-REDELIVER", "TO-DEAD-LETTER", "REDELIVERIES"}

// statsCells returns the values of statsHeader.
func statsCells(s *sharestats.Stats) []any {
	if s == nil {
		return []any{"-", "-", "-", "-"}
	}
	return []any{s.InFlight, s.AwaitingRedelivery, s.AwaitingDeadLetter, s.Redeliveries}
}

// shareTables completes the summary of a share group, and adds its partitions and members.
func (r *GroupReport) shareTables(summary *textfmt.Table, onlySummary bool) []*textfmt.Table {
	partitions := &textfmt.Table{Wide: []string{"EXPIRED", "ERROR"},
		Header: []string{"TOPIC", "PARTITION", "START-OFFSET", "LOG-END-OFFSET", "BACKLOG", "OLDEST-SECONDS"}}
	partitions.Header = append(append(partitions.Header, statsHeader...), partitions.Wide...)
	var deadLetterError string
	for _, p := range r.Partitions {
		if p.Share != nil {
			deadLetterError = cmp.Or(deadLetterError, p.Share.DeadLetterError)
			p.Error = cmp.Or(p.Error, p.Share.DeadLetterError)
		}
		cells := append([]any{p.Topic, p.Partition, textfmt.OrDash(p.Current), textfmt.OrDash(p.End),
			textfmt.OrDash(p.Lag), textfmt.OrDash(p.Seconds)}, statsCells(p.Share)...)
		partitions.Add(append(cells, textfmt.OrDash(p.Expired), p.Error)...)
	}

	summary.Add("TYPE", "share")
	summary.Add("MEMBERS", r.Members)
	summary.Add("BACKLOG", textfmt.OrDash(r.TotalLag))
	if r.TotalExpired != nil && *r.TotalExpired > 0 {
		summary.Add("EXPIRED", *r.TotalExpired)
	}
	for i, cell := range statsCells(r.Share.Total) {
		summary.Add(statsHeader[i], cell)
	}
	if deadLetterError != "" {
		summary.Add("DEAD-LETTER-ERROR", deadLetterError)
	}

	tables := []*textfmt.Table{summary}
	if !onlySummary && len(r.Partitions) > 0 {
		tables = append(tables, partitions)
	}
	if !onlySummary && r.Members > 0 {
		members := &textfmt.Table{Header: []string{"MEMBER-ID", "CLIENT-ID", "HOST", "PARTITIONS"}}
		for _, m := range r.Share.Members {
			members.Add(m.Member, m.Client, m.Host, m.Partitions)
		}
		tables = append(tables, members)
	}
	return tables
}
