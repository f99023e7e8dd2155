package console

import (
	"fmt"
	"slices"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

type consumersPage struct {
	Groups []groupRow
	Pager  pager
	Notes  []string // on groups that may be missing
	Rate   float64
}

// consumers lists the groups that have an offset or an assignment in a topic.
func (v *visit) consumers() error {
	partitions, err := v.topic()
	if err != nil {
		return err
	}
	topic := partitions[0].Topic
	rows, notes, err := v.listGroups()
	if err != nil {
		return err
	}
	if len(rows) > mostMeasured {
		notes = append(notes, fmt.Sprintf("Only the first %s of %s groups were checked. Filter them by name.",
			count(mostMeasured), count(len(rows))))
		rows = rows[:mostMeasured]
	}

	groups := v.describeGroups(rows)
	logs := v.logRanges(partitions, false)
	progress := make([][]kafkaops.Progress, len(groups))
	for i, g := range groups {
		if slices.Contains(g.Topics(), topic) {
			progress[i] = g.Progress(partitions, logs)
		}
	}
	v.readShareStats(groups, progress)

	var readers []groupRow
	var failed []string
	for i, g := range groups {
		if g.Err != nil {
			failed = append(failed, g.Name)
		} else if progress[i] != nil {
			rows[i].Lag, rows[i].Expired = kafkaops.TotalLag(progress[i])
			rows[i].Share = kafkaops.TotalShareStats(progress[i])
			readers = append(readers, rows[i])
		}
	}
	if len(failed) > 0 {
		notes = append(notes, "These groups could not be checked: "+textfmt.SomeNames(failed)+".")
	}

	page := consumersPage{Notes: notes, Rate: v.writeRate(partitions, logs)}
	page.Groups, page.Pager = paged(v, readers, rowsPerPage)
	return v.show("consumers", "topics", topic, page)
}
