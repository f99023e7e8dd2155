package group

import (
	"cmp"
	"fmt"
	"strings"

	"varve/internal/base/textfmt"
	"varve/internal/config"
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

// expiredOf returns how many records have expired unfinished; nil: unknown.
func expiredOf(s *sharestats.Stats) *int64 {
	if s == nil || s.Lost == nil {
		return nil
	}
	return &s.Lost.Expired
}

// describeLost returns the number of lost records, with their reasons.
func describeLost(s *sharestats.Stats) string {
	if s == nil || s.Lost == nil {
		return "-"
	}
	var reasons []string
	for reason, n := range s.Lost.ByReason() {
		if n > 0 {
			reasons = append(reasons, fmt.Sprint(n, " ", reason))
		}
	}
	if len(reasons) == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%s)", s.Lost.Total(), strings.Join(reasons, ", "))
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
	summary.Add("LOST", describeLost(r.Share.Total))
	for _, p := range r.Partitions {
		if p.Share != nil && p.Share.WindowFull {
			summary.Add("WINDOW-FULL", fmt.Sprintf("%s-%d: %s records are unfinished, the first at offset %v",
				p.Topic, p.Partition, config.ShareMaxRecordLocks, textfmt.OrDash(p.Current)))
		}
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
