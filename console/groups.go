package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/kafkaops"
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
	Name, State string
	Topics      int
	Lag         int64
}

// A progress is how far a group has read a partition.
type progress struct {
	partition
	extent
	Committed int64         // unknown: the group has no offset
	Age       time.Duration // of the next record; unknown if that is not cheap to find out
	MayBeMore bool          // Age is that of the newest record in the next record's segment
	Member    string        // the client id of the member that reads it
}

// next returns the offset at which the group goes on. Nobody reads what retention has removed.
func (p progress) next() int64 { return max(p.Committed, p.Start) }

// Lag returns how far the group is behind the end, or unknown.
func (p progress) Lag() int64 {
	if p.err != nil || p.Committed == unknown {
		return unknown
	}
	return kafkaops.Lag(p.Committed, p.End)
}

// Expired returns how much of the lag retention has removed.
func (p progress) Expired() int64 {
	if p.Lag() == unknown {
		return 0
	}
	return p.next() - p.Committed
}

// totalLag returns the lag in all partitions in which a group has an offset, or unknown.
func totalLag(all []progress) (total int64) {
	for _, p := range all {
		if p.Committed != unknown {
			total = sumOfKnown(total, p.Lag())
		}
	}
	return total
}

// groups lists the groups. The field lag leaves out those that are known to lag less.
func (v *visit) groups() error {
	least, err := v.number("lag", 0)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	all, err := kadm.NewClient(v.client).ListGroups(ctx)

	page := groupsPage{States: []string{"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning",
		"Reconciling"}}
	var partial *kadm.ShardErrors
	if errors.As(err, &partial) && !partial.AllFailed {
		page.Notes = append(page.Notes, "Some groups may be missing. "+problemOf(err).text)
	} else if err != nil {
		return err
	}

	state := v.text("state")
	var rows []groupRow
	for _, g := range all.Sorted() {
		if v.may(toDescribe, onGroup(g.Group)) && v.matches(g.Group) && (state == "" || state == g.State) {
			rows = append(rows, groupRow{Name: g.Group, State: g.State})
		}
	}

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
	var names []string
	for _, row := range rows {
		names = append(names, row.Name)
	}
	offsets := kadm.NewClient(v.client).FetchManyOffsets(v.ctx, names...)

	known, err := v.surveyTopics(offsets.CommittedPartitions().Topics())
	if err != nil {
		return err
	}
	for i, row := range rows {
		fetched, answered := offsets[row.Name]
		if !answered || fetched.Err != nil {
			rows[i].Lag = unknown
			continue
		}

		topics := slices.DeleteFunc(slices.Sorted(maps.Keys(fetched.Fetched)),
			func(topic string) bool { return known[topic] == nil })
		rows[i].Topics = len(topics)
		rows[i].Lag = totalLag(known.progressOf(topics, fetched.Fetched))
		v.noteLag(row.Name, rows[i].Lag)
	}
	return nil
}

// A survey has the partitions of topics with their extents, by topic.
type survey map[string][]progress

// surveyTopics surveys those of some topics that exist, and that the person may describe.
func (v *visit) surveyTopics(names []string) (survey, error) {
	// A broker would write to the audit log that the person has asked for a hidden topic.
	allowed := []string{}
	for _, name := range names {
		if v.may(toDescribe, onTopic(name)) {
			allowed = append(allowed, name)
		}
	}
	topics, err := v.askForTopics(allowed)
	if err != nil {
		return nil, err
	}

	var partitions []partition
	for i := range topics {
		partitions = append(partitions, partitionsOf(&topics[i])...)
	}
	extents := v.extents(partitions, false)
	all := survey{}
	for _, p := range partitions {
		all[p.Topic] = append(all[p.Topic], progress{partition: p, extent: extents[p.place], Committed: unknown,
			Age: unknown})
	}
	return all, nil
}

// progressOf returns the progress of a group with these offsets in each partition of some topics.
func (s survey) progressOf(topics []string, offsets kadm.OffsetResponses) (all []progress) {
	for _, topic := range topics {
		for _, p := range s[topic] {
			if committed, found := offsets.Lookup(topic, p.Partition); found && committed.Err == nil {
				p.Committed = max(committed.At, unknown)
			}
			all = append(all, p)
		}
	}
	return all
}
