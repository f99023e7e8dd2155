package console

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/share/sharestats"
)

// A queueView is what only a share group has on its page.
type queueView struct {
	Total            *sharestats.Stats // nil: unknown
	Parts            []backlogPart     // nil: unknown
	Oldest           time.Duration
	MayBeOlder       bool
	DeadLetterErrors []string
	DeadLetterTopic  string
	Settings         []groupSetting
	SettingsNote     string // why there are none
}

type groupSetting struct {
	Name, Value string
	IsOwn       bool
}

// A backlogPart is the records of a backlog that have one state. X and Width are percentages.
type backlogPart struct {
	Class, Label string
	Records      int64
	X, Width     float64
}

// readShareStats completes the progress of the share groups among groups, within one timeout.
func (v *visit) readShareStats(groups []*kafkaops.Group, progress [][]kafkaops.Progress) {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	var requests errgroup.Group
	requests.SetLimit(requestsAtOnce)
	for i, g := range groups {
		requests.Go(func() error {
			g.ReadShareStats(ctx, v.broker, progress[i])
			return nil
		})
	}
	_ = requests.Wait() // what cannot be read stays unknown
}

// queueOf sums up a share group. all has every partition, and rows those on this page.
func (v *visit) queueOf(group string, all []kafkaops.Progress, rows []progressRow) *queueView {
	q := &queueView{Total: kafkaops.TotalShareStats(all), Oldest: unknown, MayBeOlder: len(rows) < len(all)}
	if lag, expired := kafkaops.TotalLag(all); lag != unknown && q.Total != nil {
		q.Parts = backlogParts(lag-expired, *q.Total)
	}
	for _, row := range rows {
		q.Oldest = max(q.Oldest, row.Age)
		q.MayBeOlder = q.MayBeOlder || row.MayBeMore || row.Age == unknown
	}
	if q.MayBeOlder && q.Oldest <= 0 {
		q.Oldest, q.MayBeOlder = unknown, false
	}
	for _, p := range all {
		s := p.Share
		if s != nil && s.DeadLetterError != "" && !slices.Contains(q.DeadLetterErrors, s.DeadLetterError) {
			q.DeadLetterErrors = append(q.DeadLetterErrors, s.DeadLetterError)
		}
	}

	if !v.may(kmsg.ACLOperationDescribeConfigs, onGroup(group)) {
		q.SettingsNote = "They need the permission DescribeConfigs on the group."
		return q
	}
	configs, err := kafkaops.GroupConfigs(v.ctx, v.here, group)
	if err != nil {
		q.SettingsNote = problemOf(err).text
	}
	for _, c := range configs {
		if c.Value == nil || !config.IsShareSetting(c.Name) {
			continue
		}
		q.Settings = append(q.Settings, groupSetting{c.Name, *c.Value, c.Source == kmsg.ConfigSourceGroupConfig})
		if c.Name == config.DeadLetterTopic {
			q.DeadLetterTopic = *c.Value
		}
	}
	return q
}

// backlogParts divides a bar among the states. A single record stays visible beside millions.
func backlogParts(backlog int64, s sharestats.Stats) []backlogPart {
	const minShare = 0.01
	delivered := s.AwaitingDeadLetter + s.AwaitingRedelivery + s.InFlight
	backlog = max(backlog, delivered) // they were not read at the same moment
	parts := []backlogPart{
		{Class: "damaged", Label: "awaiting a dead letter", Records: s.AwaitingDeadLetter},
		{Class: "cached", Label: "awaiting redelivery", Records: s.AwaitingRedelivery},
		{Class: "disk", Label: "in flight", Records: s.InFlight},
		{Class: "restorable", Label: "not yet delivered", Records: backlog - delivered},
	}
	var sum float64
	for i, p := range parts {
		if p.Records > 0 {
			parts[i].X, parts[i].Width = sum, max(float64(p.Records)/float64(backlog), minShare)
			sum += parts[i].Width
		}
	}
	for i, p := range parts {
		if p.Records > 0 {
			parts[i].X, parts[i].Width = 100*p.X/sum, 100*p.Width/sum
		}
	}
	return parts
}
