package console

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/client/kafkaops"
	"varve/internal/share/sharestats"
)

// mostMeasured is how many groups can be sorted or filtered by lag. The lag of each costs a query
// in Postgres.
const mostMeasured = 1000

type groupsPage struct {
	Groups []groupRow
	Pager  pager
	States []string
	Notes  []string
}

type groupRow struct {
	Name, State  string
	Topics       int
	Lag, Expired int64
	IsShare      bool
	Share        *sharestats.Stats // nil: unknown
}

// groups lists the groups. The field lag leaves out those that are known to lag less.
func (v *visit) groups() error {
	least, err := v.number("lag", 0)
	if err != nil {
		return err
	}

	rows, notes, err := v.listGroups()
	if err != nil {
		return err
	}
	page := groupsPage{Notes: notes, States: []string{"Stable", "Empty", "PreparingRebalance", "CompletingRebalance",
		"Assigning", "Reconciling"}}

	byLag := v.text("sort") == "lag"
	needsAllLags := byLag || least > 0
	if needsAllLags && len(rows) > mostMeasured {
		return badInput("At most %s groups can be sorted or filtered by lag. Filter them by name or state first.",
			count(mostMeasured))
	}
	if needsAllLags {
		err = v.measure(rows)
		page.Groups, page.Pager = paged(v, lagging(rows, least, byLag), rowsPerPage)
	} else {
		page.Groups, page.Pager = paged(v, rows, rowsPerPage)
		err = v.measure(page.Groups)
	}
	if err != nil {
		return err
	}
	return v.show("groups", "groups", "Groups", page)
}

// listGroups returns the names and states of the groups that the person may describe, filtered by
// the fields q and state. notes says what may be missing.
func (v *visit) listGroups() (rows []groupRow, notes []string, err error) {
	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	all, err := kadm.NewClient(v.client).ListGroups(ctx)
	var partial *kadm.ShardErrors
	if errors.As(err, &partial) && !partial.AllFailed {
		notes = append(notes, "Some groups may be missing. "+problemOf(err).text)
	} else if err != nil {
		return nil, nil, err
	}

	state := v.text("state")
	for _, g := range all.Sorted() {
		if v.may(toDescribe, onGroup(g.Group)) && v.matches(g.Group) && (state == "" || state == g.State) {
			rows = append(rows, groupRow{Name: g.Group, State: g.State, IsShare: kafkaops.IsShareGroup(g)})
		}
	}
	return rows, notes, nil
}

// describeGroups returns the members and offsets of each row's group.
func (v *visit) describeGroups(rows []groupRow) []*kafkaops.Group {
	var groups, withMembers []*kafkaops.Group
	for i, row := range rows {
		groups = append(groups, &kafkaops.Group{Name: row.Name, IsShare: row.IsShare})
		if row.State != "Empty" {
			withMembers = append(withMembers, groups[i])
		}
	}
	admin := kadm.NewClient(v.client)
	kafkaops.DescribeGroups(v.ctx, admin, withMembers...)
	kafkaops.FetchOffsets(v.ctx, admin, groups...)
	return groups
}

// lagging removes the rows with less than a lag, and with byLag puts the highest lag first. A row
// whose lag is unknown stays: its group may be the one that the person looks for.
func lagging(rows []groupRow, least int64, byLag bool) []groupRow {
	rows = slices.DeleteFunc(rows, func(row groupRow) bool { return row.Lag != unknown && row.Lag < least })
	if byLag {
		slices.SortStableFunc(rows, func(a, b groupRow) int { return cmp.Compare(b.Lag, a.Lag) })
	}
	return rows
}

// measure enters the lag of groups, and notes it in their histories.
func (v *visit) measure(rows []groupRow) error {
	if len(rows) == 0 {
		return nil
	}
	groups := v.describeGroups(rows)
	progress, err := v.progressOf(groups...)
	if err != nil {
		return err
	}
	v.readShareStats(groups, progress)
	for i, g := range groups {
		rows[i].Topics = len(topicsOf(progress[i]))
		rows[i].Lag, rows[i].Expired = kafkaops.TotalLag(progress[i])
		if g.Err != nil {
			rows[i].Topics, rows[i].Lag, rows[i].Expired = unknown, unknown, unknown
			continue
		}
		rows[i].Share = kafkaops.TotalShareStats(progress[i])
		v.noteLag(g.Name, rows[i].Lag)
	}
	return nil
}

// progressOf returns the progress of each group in all partitions of its topics. It leaves out the
// topics that the person may not describe.
func (v *visit) progressOf(groups ...*kafkaops.Group) ([][]kafkaops.Progress, error) {
	names := []string{}
	for _, g := range groups {
		names = append(names, g.Topics()...)
	}
	slices.Sort(names)
	// A broker would write to the audit log that the person has asked for a hidden topic.
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return !v.may(toDescribe, onTopic(name))
	})
	topics, err := v.askForTopics(names)
	if err != nil {
		return nil, err
	}

	byTopic := map[string][]partition{}
	var partitions []partition
	for _, t := range topics {
		byTopic[*t.Topic] = partitionsOf(&t)
		partitions = append(partitions, byTopic[*t.Topic]...)
	}
	logs := v.logRanges(partitions, false)
	all := make([][]kafkaops.Progress, len(groups))
	for i, g := range groups {
		for _, topic := range g.Topics() {
			all[i] = append(all[i], g.Progress(byTopic[topic], logs)...)
		}
	}
	return all, nil
}

func topicsOf(progress []kafkaops.Progress) (names []string) {
	for _, p := range progress {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}
