package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/commitlog/record"
)

const (
	// orderTolerance is by how much a record may be too old: the batches of concurrent producers always interleave.
	orderTolerance = time.Second
	// orderTimeout and orderMaxBytes bound a check, which only leads to a warning.
	orderTimeout     = 15 * time.Second
	orderMaxBytes    = 64 << 20
	orderFetchBytes  = 1 << 20
	orderConcurrency = 4
	// maxNamedPartitions is how many partitions a warning names.
	maxNamedPartitions = 5
)

var errOrderLimit = errors.New("there is too much to read")

// A Cut is the offset that stands for a time in a partition.
type Cut struct {
	PartitionInfo
	Offset int64
	// IsLowerBound says that the cut is at the first record from Offset on that is not older than the time.
	IsLowerBound bool
}

// A TimeOrder says whether cuts divide partitions into the records before a time and the others.
type TimeOrder struct {
	At         time.Time
	OutOfOrder []PartitionName // have an older record after the cut
	Unchecked  []PartitionName // may have one
	Err        error           // why the first of Unchecked is
}

// Warnings returns no line if all partitions are in order. effect says what becomes of the older records, such as
// "the fork lacks them".
func (o TimeOrder) Warnings(effect string) (lines []string) {
	at := o.At.UTC().Format(time.RFC3339)
	if len(o.OutOfOrder) > 0 {
		lines = append(lines, fmt.Sprintf("warning: timestamps are out of order in %s: records from before %s "+
			"follow newer ones, and %s", nameSome(o.OutOfOrder), at, effect))
	}
	if len(o.Unchecked) > 0 {
		lines = append(lines, fmt.Sprintf("note: not all timestamps of %s were checked (%s): if records from before "+
			"%s follow newer ones, %s", nameSome(o.Unchecked), Reason(o.Err), at, effect))
	}
	return lines
}

func nameSome(partitions []PartitionName) string {
	var labels []string
	for _, p := range partitions[:min(len(partitions), maxNamedPartitions)] {
		labels = append(labels, p.Label())
	}
	text := strings.Join(labels, ", ")
	if more := len(partitions) - len(labels); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// CheckTimeOrder looks for records after the cuts that are older than at. It reads what the index does not decide, for
// a limited time and number of bytes. leaders must send each request to the broker itself.
func CheckTimeOrder(ctx context.Context, leaders Leaders, index Index, at time.Time, cuts []Cut) TimeOrder {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	var partitions []PartitionInfo
	for _, cut := range cuts {
		partitions = append(partitions, cut.PartitionInfo)
	}
	ends := ListOffsets(ctx, leaders, partitions, Latest, false)

	var checks []*orderCheck
	for _, cut := range cuts {
		end := ends[cut.PartitionName]
		checks = append(checks, &orderCheck{Cut: cut, at: at, lookedUp: cut.Offset, end: end.Offset, err: end.Err})
	}
	lookUpOlder(ctx, index, at, checks)

	// Partitions take turns, so that a large one does not use up the limits.
	var bytes atomic.Int64
	for open := slices.Clone(checks); len(open) > 0; {
		open = slices.DeleteFunc(open, func(c *orderCheck) bool { return c.found || c.err != nil || len(c.left) == 0 })
		var fetches errgroup.Group
		fetches.SetLimit(orderConcurrency)
		for _, c := range open {
			fetches.Go(func() error {
				c.err = c.read(ctx, leaders, &bytes)
				return nil
			})
		}
		_ = fetches.Wait() // the checks have the errors
	}

	order := TimeOrder{At: at}
	for _, c := range checks {
		if c.found {
			order.OutOfOrder = append(order.OutOfOrder, c.PartitionName)
		} else if c.err != nil {
			order.Unchecked, order.Err = append(order.Unchecked, c.PartitionName), cmp.Or(order.Err, c.err)
		}
	}
	return order
}

// An orderCheck is the state of CheckTimeOrder in one partition.
type orderCheck struct {
	Cut
	at            time.Time
	lookedUp, end int64
	left          []Candidate // still to be read
	found         bool
	err           error
}

// lookUpOlder finds out what the checks have to read. Where the index fails, that is everything.
func lookUpOlder(ctx context.Context, index Index, at time.Time, checks []*orderCheck) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout/2)
	defer cancel()
	search := Search{Times: TimeRange{Until: at.Add(-orderTolerance)}}
	isDone := func(c *orderCheck) bool { return c.found || c.err != nil || c.lookedUp >= c.end }
	for open := slices.DeleteFunc(slices.Clone(checks), isDone); len(open) > 0; open = slices.DeleteFunc(open, isDone) {
		var spans []Span
		for _, c := range open {
			spans = append(spans, Span{c.PartitionInfo, c.lookedUp, c.end})
		}
		found, err := index(ctx, search, spans)
		for i, c := range open {
			if err != nil {
				c.left, c.lookedUp = append(c.left, Candidate{First: c.lookedUp, End: c.end}), c.end
				continue
			}
			c.left, c.lookedUp = append(c.left, found[i].Ranges...), found[i].Next

			// The chunk that has the cut is a candidate for its records before the cut, too.
			c.found = !c.IsLowerBound && slices.ContainsFunc(found[i].Ranges, func(r Candidate) bool {
				return r.Indexed && r.First > c.Offset
			})
		}
	}
}

// read fetches once, and adds the size of the response to bytes.
func (c *orderCheck) read(ctx context.Context, leaders Leaders, bytes *atomic.Int64) error {
	if bytes.Load() >= orderMaxBytes || ctx.Err() != nil {
		return errOrderLimit
	}
	from := c.left[0].First
	raw, err := FetchBatches(ctx, leaders(c.Leader), c.PartitionInfo,
		FetchOptions{Offset: from, MaxBytes: orderFetchBytes})
	if err != nil {
		return err
	}
	bytes.Add(int64(len(raw.RecordBatches)))

	next := from
	for data := raw.RecordBatches; len(data) > 0 && !c.found && ctx.Err() == nil; {
		batch, rest, err := record.Split(data)
		if err != nil && next > from { // a response may end within a batch
			break
		}
		if err == nil && !batch.Control() && batch.Count() > 0 {
			err = batch.Times(from, c.visit)
		}
		if err != nil {
			return err
		}
		data, next = rest, max(next, batch.LastOffset()+1)
	}
	if c.left = slices.DeleteFunc(c.left, func(r Candidate) bool { return r.End <= next }); len(c.left) > 0 {
		c.left[0].First = max(c.left[0].First, next)
	}
	return nil
}

func (c *orderCheck) visit(timestamp, _ int64) (more bool) {
	c.IsLowerBound = c.IsLowerBound && timestamp < c.at.UnixMilli()
	c.found = !c.IsLowerBound && timestamp < c.at.Add(-orderTolerance).UnixMilli()
	return !c.found
}
