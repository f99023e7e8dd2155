package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaops"
)

type seekPage struct {
	groupPage
	Moves   []move
	Offsets string // of the moves, for the form that makes them
	Again   int64  // records that the group reads once more
	Skipped int64  // records that it never reads
}

// A move is what a seek does in one partition.
type move struct {
	progress
	To     int64 // unknown: the partition stays as it is
	Remark string
}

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

// previewSeek shows what a seek would do. The form on that page has the very offsets that it shows.
func (v *visit) previewSeek() error {
	group, err := v.chosenGroup()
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
	chosen := slices.DeleteFunc(group.Partitions, func(p progress) bool {
		return topic != "" && p.Topic != topic || number != unknown && int64(p.Partition) != number
	})
	target, err := v.seekTarget(chosen)
	if err != nil {
		return err
	}

	offsets := map[place]int64{}
	for _, p := range chosen {
		m := moveOf(p, target(p))
		page.Moves = append(page.Moves, m)
		if m.To != unknown {
			offsets[p.place] = m.To
		}
		if m.To != unknown && m.Committed != unknown {
			page.Again += max(m.Committed-m.To, 0)
			page.Skipped += max(m.To-m.Committed, 0)
		}
	}
	page.Offsets = writeOffsets(offsets)
	return v.show("seek", "groups", page.Name, page)
}

// seekTarget returns where the address wants the group to be in a partition, or unknown.
func (v *visit) seekTarget(chosen []progress) (func(progress) int64, error) {
	to := v.text("to")
	number, notNumber := strconv.ParseInt(to, 10, 62) // so that the sum with an offset fits
	since, notTime := kafkaops.ParseTime(to, time.Now())
	switch {
	case to == "":
		offsets, err := parseOffsets(v.text("offsets"))
		return func(p progress) int64 { return offsetOr(offsets, p.place, unknown) }, err
	case to == "start":
		return func(p progress) int64 { return p.Start }, nil
	case to == "end":
		return func(p progress) int64 { return p.End }, nil
	case notNumber == nil && strings.ContainsAny(to, "+-"):
		return func(p progress) int64 { return shifted(p.Committed, number) }, nil
	case notNumber == nil:
		return func(progress) int64 { return number }, nil
	case notTime == nil:
		return v.offsetsByTime(chosen, since), nil
	}
	return nil, badInput("%q is no place to go to. Write start, end, an offset, a shift such as -100, a time such as "+
		"2026-01-31 14:00, or how long ago, such as -15m.", to)
}

func offsetOr(offsets map[place]int64, at place, fallback int64) int64 {
	if offset, found := offsets[at]; found {
		return offset
	}
	return fallback
}

// shifted returns an offset that is moved by some records, or unknown if it was unknown.
func shifted(offset, by int64) int64 {
	if offset == unknown {
		return unknown
	}
	return max(offset+by, 0)
}

// offsetsByTime finds the first record from a time on. A partition without one goes to its end.
func (v *visit) offsetsByTime(chosen []progress, since time.Time) func(progress) int64 {
	var partitions []partition
	for _, p := range chosen {
		partitions = append(partitions, p.partition)
	}

	found := v.listOffsets(partitions, since.UnixMilli(), false)
	return func(p progress) int64 {
		if found[p.place].err == nil && found[p.place].offset == unknown {
			return p.End
		}
		return found.at(p.place)
	}
}

// moveOf keeps a move within the log. A consumer that finds no record at its offset would begin at
// either end, whichever its settings name.
func moveOf(p progress, wanted int64) move {
	switch {
	case p.err != nil:
		return move{p, unknown, "stays: its leader does not answer"}
	case wanted == unknown:
		return move{p, unknown, "stays: no offset was found for it"}
	case wanted < p.Start:
		return move{p, p.Start, "the log begins here"}
	case wanted > p.End:
		return move{p, p.End, "the log ends here"}
	}
	return move{p, wanted, ""}
}

// writeOffsets writes offsets for an address or a form, as in orders:0:120,orders:1:98.
func writeOffsets(offsets map[place]int64) string {
	var parts []string
	for at, offset := range offsets {
		parts = append(parts, fmt.Sprintf("%s:%d:%d", at.Topic, at.Partition, offset))
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// parseOffsets reads what writeOffsets has written.
func parseOffsets(text string) (map[place]int64, error) {
	offsets := map[place]int64{}
	for part := range strings.SplitSeq(text, ",") {
		topic, numbers, _ := strings.Cut(part, ":")
		at := place{Topic: topic}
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

	commit := kadm.Offsets{}
	for at, offset := range offsets {
		if err := v.require(toRead, onTopic(at.Topic)); err != nil {
			return err
		}
		commit.AddOffset(at.Topic, at.Partition, offset, -1)
	}

	admin := kadm.NewClient(v.client)
	present, err := admin.FetchOffsets(v.ctx, name)
	if err != nil {
		return err
	}
	before := map[place]int64{}
	for at := range offsets {
		if o, found := present.Lookup(at.Topic, at.Partition); found && o.Err == nil && o.At >= 0 {
			before[at] = o.At
		}
	}

	// The coordinator takes offsets from outside of a group only while the group has no members.
	err = admin.CommitAllOffsets(v.ctx, name, commit)
	if errors.Is(err, kerr.UnknownMemberID) {
		return &problem{http.StatusConflict, "Nothing was changed, because the group has members. Stop its " +
			"consumers, and try again when they have left."}
	}
	if err != nil {
		return fmt.Errorf("%w. Some offsets may be set. Before, they were %s", err, writeOffsets(before))
	}
	return v.redirect(link("group", "name", name, "moved", len(offsets), "undo", writeOffsets(before)))
}
