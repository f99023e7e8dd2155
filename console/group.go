package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
	"varve/internal/protocol/kafkaerr"
)

type groupPage struct {
	*kafkaops.Group
	Topics       []string // that the person may describe
	Rows         []progressRow
	Pager        pager
	Lag, Expired int64
	History      lagChart
	Queue        *queueView // nil unless it is a share group
}

type progressRow struct {
	kafkaops.Progress
	Age       time.Duration // of the next record; unknown if that is not cheap to find out
	MayBeMore bool          // Age is that of the newest record in the next record's segment
}

func (v *visit) group() error {
	page, progress, err := v.chosenGroup()
	if err != nil {
		return err
	}
	page.Lag, page.Expired = kafkaops.TotalLag(progress)
	page.History = chartOf(v.noteLag(page.Name, page.Lag))
	v.readShareStats([]*kafkaops.Group{page.Group}, [][]kafkaops.Progress{progress})
	shown, pages := paged(v, progress, rowsPerPage)
	page.Rows, page.Pager = v.withAges(shown), pages
	if page.IsShare {
		page.Queue = v.queueOf(page.Name, progress, page.Rows)
	}
	return v.show("group", "groups", page.Name, page)
}

// chosenGroup describes the group that the field name has, and returns its progress.
func (v *visit) chosenGroup() (groupPage, []kafkaops.Progress, error) {
	g := &kafkaops.Group{Name: v.r.Form.Get("name")}
	if err := v.require(toDescribe, onGroup(g.Name)); err != nil {
		return groupPage{}, nil, err
	}

	admin := kadm.NewClient(v.client)
	kafkaops.DescribeGroups(v.ctx, admin, g)
	kafkaops.FetchOffsets(v.ctx, admin, g)
	if errors.Is(g.Err, kerr.GroupIDNotFound) {
		g.Err = &problem{http.StatusNotFound, fmt.Sprintf("There is no group %q.", kafkaerr.Shorten(g.Name))}
	}
	if g.Err != nil {
		return groupPage{}, nil, g.Err
	}
	progress, err := v.progressOf(g)
	if err != nil {
		return groupPage{}, nil, err
	}
	return groupPage{Group: g, Topics: topicsOf(progress[0])}, progress[0], nil
}

// withAges adds how old the next record of each partition is. That needs the permission to read it.
func (v *visit) withAges(all []kafkaops.Progress) []progressRow {
	var partitions []partition
	for _, p := range all {
		if p.Lag() > p.Expired() && v.may(toRead, onTopic(p.Topic)) {
			partitions = append(partitions, p.PartitionInfo)
		}
	}
	local := v.listOffsets(partitions, kafkaops.EarliestLocal, false)

	rows := make([]progressRow, len(all))
	var requests errgroup.Group
	requests.SetLimit(requestsAtOnce)
	for i, p := range all {
		rows[i] = progressRow{Progress: p, Age: unknown}
		requests.Go(func() error {
			switch localStart := local.At(p.PartitionName); {
			case p.Lag() != unknown && p.Lag() <= p.Expired(): // there is no record to read
				rows[i].Age = 0
			case localStart == unknown:
			case p.Next() >= localStart:
				rows[i].Age = p.Age(v.ctx, v.broker(p.Leader), v.limits())
			default:
				rows[i].Age = v.ageInBucket(p)
				rows[i].MayBeMore = rows[i].Age != unknown
			}
			return nil
		})
	}
	_ = requests.Wait() // an age that cannot be found stays unknown
	return rows
}

// ageInBucket returns how old the newest record is in the segment of a group's next record, or
// unknown. The record's own time would cost a read of the bucket each time the page is renewed.
func (v *visit) ageInBucket(p kafkaops.Progress) time.Duration {
	tier := v.console.cfg.Tier
	if tier == nil {
		return unknown
	}

	ctx, cancel := context.WithTimeout(v.ctx, brokerTime)
	defer cancel()
	segments, err := tier.Segments(ctx, topicPartition(p.PartitionInfo), p.Next(), 1)
	if err != nil || len(segments) == 0 || segments[0].MaxTimestamp < 0 {
		return unknown
	}
	return max(time.Since(time.UnixMilli(segments[0].MaxTimestamp)), 0)
}
