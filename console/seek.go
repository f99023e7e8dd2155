package console

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/base/plan"
	"varve/internal/client/kafkaops"
)

type seekPage struct {
	groupPage
	Moves   []move
	Notes   []string
	Plan    plan.Plan
	Offsets string // of the moves, for the form that makes them
	Again   int64  // records that the group reads once more
	Skipped int64  // records that it never reads
}

// A move is what a seek does in one partition.
type move struct{ kafkaops.Seek }

// Change returns by how many offsets the group moves, with a sign.
func (m move) Change() string {
	switch {
	case m.To == unknown || m.Committed == unknown:
		return "–"
	case m.To < m.Committed:
		return "−" + count(m.Committed-m.To)
	case m.To > m.Committed:
		return "+" + count(m.To-m.Committed)
	}
	return "0"
}

// Remark says why the partition does not go to the wanted offset.
func (m move) Remark() string {
	switch {
	case m.Err != nil:
		return "stays: " + kafkaops.Reason(m.Err)
	case m.To == unknown:
		return "stays: no offset was found for it"
	}
	return m.Seek.Remark()
}

// previewSeek shows what a seek would do. The form on that page has the very offsets that it shows.
func (v *visit) previewSeek() error {
	group, progress, err := v.chosenGroup()
	if err != nil {
		return err
	}
	page := seekPage{groupPage: group}
	if v.text("to") == "" && v.text("offsets") == "" {
		return v.show("seek", "groups", page.Name, page)
	}

	number, err := v.number("partition", unknown)
	if err != nil {
		return err
	}
	topic := v.text("topic")
	chosen := slices.DeleteFunc(progress, func(p kafkaops.Progress) bool {
		return topic != "" && p.Topic != topic || number != unknown && int64(p.Partition) != number
	})
	target, err := v.seekTarget()
	if err != nil {
		return err
	}

	seeks, _ := kafkaops.PlanSeeks(v.ctx, v.broker, chosen, target) // each row shows its own error
	for _, k := range seeks {
		page.Moves = append(page.Moves, move{k})
		if k.To != unknown && k.Committed != unknown {
			page.Again += max(k.Committed-k.To, 0)
			page.Skipped += max(k.To-k.Committed, 0)
		}
	}
	var partitions []partition
	for _, p := range chosen {
		partitions = append(partitions, p.PartitionInfo)
	}
	page.Notes = kafkaops.SeekWarnings(v.ctx, v.broker, v.index(), partitions, target, seeks)
	page.Plan = group.PlanOfSeeks(seeks)
	_, after := kafkaops.SeekOffsets(seeks)
	page.Offsets = writeOffsets(after)
	return v.show("seek", "groups", page.Name, page)
}

// seekTarget returns where the address wants the group to be.
func (v *visit) seekTarget() (target kafkaops.SeekTarget, err error) {
	to := v.text("to")
	if to == "" {
		target.Offsets, err = parseOffsets(v.text("offsets"))
	} else if target, err = kafkaops.ParseSeekTarget(to, time.Now()); err != nil {
		err = badInput("%q is no place to go to. Write start, end, an offset, a shift such as -100, a time such as "+
			"2026-01-31 14:00, or how long ago, such as -15m.", to)
	}
	return target, err
}

// writeOffsets writes offsets for an address or a form, as in orders:0:120,orders:1:98.
func writeOffsets(offsets kafkaops.Offsets) string {
	var parts []string
	for at, offset := range offsets {
		parts = append(parts, fmt.Sprintf("%s:%d:%d", at.Topic, at.Partition, offset))
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// parseOffsets reads what writeOffsets has written.
func parseOffsets(text string) (kafkaops.Offsets, error) {
	offsets := kafkaops.Offsets{}
	for part := range strings.SplitSeq(text, ",") {
		topic, numbers, _ := strings.Cut(part, ":")
		at := kafkaops.PartitionName{Topic: topic}
		var offset int64
		if _, err := fmt.Sscanf(numbers, "%d:%d", &at.Partition, &offset); err != nil || offset < 0 {
			return nil, badInput("The offsets cannot be read. Begin again at the page of the group.")
		}
		offsets[at] = offset
	}
	return offsets, nil
}

// seek commits the offsets of the form. The page that follows has the link that undoes this.
func (v *visit) seek() error {
	name := v.r.Form.Get("name")
	if err := v.require(toRead, onGroup(name)); err != nil {
		return err
	}
	offsets, err := parseOffsets(v.text("offsets"))
	if err != nil {
		return err
	}

	for at := range offsets {
		if err := v.require(toRead, onTopic(at.Topic)); err != nil {
			return err
		}
	}

	admin := kadm.NewClient(v.client)
	g, err := kafkaops.FindOffsets(v.ctx, admin, name)
	if err != nil {
		return err
	}
	before := g.Committed
	maps.DeleteFunc(before, func(at kafkaops.PartitionName, _ int64) bool { return offsets.At(at) == unknown })

	err = g.SetOffsets(v.ctx, admin, offsets)
	if errors.Is(err, kafkaops.ErrGroupHasMembers) {
		return &problem{http.StatusConflict, "Nothing was changed, because the group has members. Stop its " +
			"consumers, and try again when they have left."}
	}
	if errors.Is(err, kafkaops.ErrDeadLetters) {
		return &problem{http.StatusConflict, "Nothing was changed, because " + err.Error() + "."}
	}
	if err != nil {
		return fmt.Errorf("%w. Some offsets may be set. Before, they were %s", err, writeOffsets(before))
	}
	return v.redirect(link("group", "name", name, "moved", len(offsets), "undo", writeOffsets(before)))
}
