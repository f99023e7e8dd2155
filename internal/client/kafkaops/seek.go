package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A Seek says what becomes of a group's offset in one partition.
type Seek struct {
	PartitionName
	Committed int64 // Unknown: the group has no offset
	Wanted    int64 // where the target is, also outside of the log
	To        int64 // Unknown: the offset stays, because of Err or because the target has none here
	Err       error
}

// Remark says why To is not the wanted offset. It is empty if it is, or if the offset stays.
func (k Seek) Remark() string {
	switch {
	case k.To == Unknown || k.To == k.Wanted:
		return ""
	case k.To > k.Wanted:
		return fmt.Sprintf("not %d: the log begins here", k.Wanted)
	}
	return fmt.Sprintf("not %d: the log ends here", k.Wanted)
}

// PlanSeeks returns a seek to the target for each partition, in the same order. It changes nothing.
// The error is the first Err among the seeks: the others can still be committed.
func PlanSeeks(ctx context.Context, leaders Leaders, partitions []Progress, target SeekTarget) ([]Seek, error) {
	var infos []PartitionInfo
	for _, p := range partitions {
		infos = append(infos, p.PartitionInfo)
	}
	byTime := target.lookUp(ctx, leaders, infos, false)

	var seeks []Seek
	var first error
	for _, p := range partitions {
		k := Seek{PartitionName: p.PartitionName, Committed: p.Committed, Wanted: Unknown, To: Unknown}
		if _, isNamed := target.Offsets[k.PartitionName]; isNamed || target.Offsets == nil {
			if k.Err = cmp.Or(p.Err, byTime[k.PartitionName].Err); k.Err == nil {
				k.Wanted, k.Err = target.offsetIn(p, byTime.At(k.PartitionName))
			}
			if k.Err == nil {
				// A consumer that finds no record at its offset would begin at either end of the log.
				k.To = min(max(k.Wanted, p.Start), p.End)
			} else if first == nil {
				first = partitionError(k.PartitionName, k.Err)
			}
		}
		seeks = append(seeks, k)
	}
	return seeks, first
}

// SeekWarnings returns a line if seeks to a time make the group read older records, and one if that is not known.
// partitions has those of the seeks. leaders and index are as for CheckTimeOrder.
func SeekWarnings(ctx context.Context, leaders Leaders, index Index, partitions []PartitionInfo, target SeekTarget,
	seeks []Seek) []string {
	if target.Anchor != AtTime {
		return nil
	}
	_, offsets := SeekOffsets(seeks)
	var cuts []Cut
	for _, p := range partitions {
		if offset, moves := offsets[p.PartitionName]; moves {
			cuts = append(cuts, Cut{PartitionInfo: p, Offset: offset})
		}
	}
	return CheckTimeOrder(ctx, leaders, index, target.Time, cuts).Warnings("the group reads them too")
}

// SeekOffsets returns the offsets that seeks replace, and the new ones.
func SeekOffsets(seeks []Seek) (before, after Offsets) {
	before, after = Offsets{}, Offsets{}
	for _, k := range seeks {
		if k.To == Unknown {
			continue
		}
		after[k.PartitionName] = k.To
		if k.Committed != Unknown {
			before[k.PartitionName] = k.Committed
		}
	}
	return before, after
}

// ErrGroupHasMembers means that no offset was changed. The coordinator takes offsets from outside
// of a group only while the group is empty.
var ErrGroupHasMembers = errors.New("the group has members")

// SetOffsets sets offsets of the group, and creates it if it does not exist. After an error other than
// ErrGroupHasMembers and ErrDeadLetters, some of them may be set.
func (g *Group) SetOffsets(ctx context.Context, admin *kadm.Client, offsets Offsets) error {
	commit := kadm.Offsets{}
	for p, offset := range offsets {
		commit.AddOffset(p.Topic, p.Partition, offset, -1)
	}
	if g.IsShare {
		return alterShareOffsets(ctx, admin, g.Name, commit)
	}
	err := admin.CommitAllOffsets(ctx, g.Name, commit)
	if errors.Is(err, kerr.UnknownMemberID) {
		return ErrGroupHasMembers
	}
	return err
}
