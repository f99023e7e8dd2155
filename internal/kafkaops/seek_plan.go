package kafkaops

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"

	"github.com/twmb/franz-go/pkg/kadm"

	"varve/backup"
)

// NoOffset stands for the offset of a group in a partition where it has none.
const NoOffset = -1

// A Seek says what becomes of a group's offset in one partition.
type Seek struct {
	Topic     string
	Partition int32
	Now, Then int64 // NoOffset: the group has none, or had none
	To        int64 // NoOffset: nothing is changed
}

// PlanSeeks returns a seek for each partition in which the group had an offset then or has one now,
// by topic and partition. starts and ends say which offsets the logs have.
func PlanSeeks(then []backup.GroupOffset, now, starts, ends kadm.Offsets) []Seek {
	var seeks []Seek
	for _, o := range then {
		k := Seek{Topic: o.Topic, Partition: o.Partition, Now: NoOffset, Then: o.Offset}
		if at, found := now.Lookup(o.Topic, o.Partition); found {
			k.Now = at.At
			now.Delete(o.Topic, o.Partition)
		}

		// A consumer that finds no record at its offset would begin at either end of the log,
		// whichever its settings name.
		start, _ := starts.Lookup(o.Topic, o.Partition)
		end, _ := ends.Lookup(o.Topic, o.Partition)
		k.To = min(max(o.Offset, start.At), end.At)
		seeks = append(seeks, k)
	}

	// What is left of now has no offset of then.
	now.Each(func(o kadm.Offset) {
		seeks = append(seeks, Seek{Topic: o.Topic, Partition: o.Partition, Now: o.At, Then: NoOffset, To: NoOffset})
	})
	slices.SortFunc(seeks, func(a, b Seek) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return seeks
}

// remark returns a column that says why the group does not go on from its offset of then. It is
// empty if the group does.
func (k Seek) remark() string {
	switch {
	case k.To == NoOffset:
		return "\tstays: there is no offset of then"
	case k.To > k.Then:
		return fmt.Sprintf("\tgoes to %d, where the log begins now: the records before it are gone", k.To)
	case k.To < k.Then:
		return fmt.Sprintf("\tgoes to %d, where the log ends now: it has no later records", k.To)
	}
	return ""
}

// PrintSeeks prints a table with a line for each partition.
func PrintSeeks(out io.Writer, seeks []Seek) error {
	if len(seeks) == 0 {
		return nil
	}

	offset := func(o int64) string {
		if o == NoOffset {
			return "-"
		}
		return strconv.FormatInt(o, 10)
	}

	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "TOPIC\tPARTITION\tNOW\tTHEN\tDIFFERENCE")
	for _, k := range seeks {
		difference := "-"
		if k.Now != NoOffset && k.To != NoOffset {
			difference = strconv.FormatInt(k.To-k.Now, 10)
		}
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s%s\n", k.Topic, k.Partition, offset(k.Now), offset(k.Then), difference,
			k.remark())
	}
	return table.Flush()
}
