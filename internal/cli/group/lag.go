package group

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
)

const (
	// maxAges is for how many partitions of a group the age of the next record is found out. Each
	// costs a request.
	maxAges = 500
	// maxColdAges is for how many of them the bucket is read. Each costs a chunk of 4 MiB there.
	maxColdAges = 32
	// ageConcurrency is how many of these requests are under way at the same time.
	ageConcurrency = 8
)

// describeGroup returns the report about a group. With an error, it has what is known.
func describeGroup(ctx context.Context, client *kgo.Client, name string) (*GroupReport, error) {
	admin := kadm.NewClient(client)
	g := &kafkaops.Group{Name: name}
	kafkaops.DescribeGroups(ctx, admin, g)
	kafkaops.FetchOffsets(ctx, admin, g)
	r := &GroupReport{Name: name, Coordinator: g.Coordinator, State: g.State, Balancer: g.Balancer,
		Members: len(g.Members), Partitions: []groupLag{}}
	if g.IsShare {
		r.Share = &shareReport{Members: []shareMember{}}
		for _, m := range g.Members {
			r.Share.Members = append(r.Share.Members, shareMember{owner{m.ID, "", m.Client, m.Host}, m.Partitions})
		}
	}
	if g.Err != nil {
		return r, g.Err
	}

	progress, err := g.ReadProgress(ctx, client)
	lag, expired := kafkaops.TotalLag(progress)
	r.TotalLag, r.TotalExpired = kafkaops.OrNil(lag), kafkaops.OrNil(expired)
	if g.IsShare {
		r.Share.Total = kafkaops.TotalShareStats(progress)
		r.TotalExpired = cmp.Or(expiredOf(r.Share.Total), r.TotalExpired)
	}
	seconds := agesInSeconds(ctx, client, progress)
	for i, p := range progress {
		shown := groupLag{Topic: p.Topic, Partition: p.Partition, Current: kafkaops.OrNil(p.Committed),
			Start: kafkaops.OrNil(p.Start), End: kafkaops.OrNil(p.End), Lag: kafkaops.OrNil(p.Lag()),
			Expired: cmp.Or(expiredOf(p.Share), kafkaops.OrNil(p.Expired())), Seconds: seconds[i], Share: p.Share}
		if m := p.Member; m != nil && !g.IsShare {
			shown.owner = owner{m.ID, m.Instance, m.Client, m.Host}
		}
		if p.Err != nil {
			shown.Error = kafkaops.Reason(p.Err)
		}
		r.Partitions = append(r.Partitions, shown)
	}
	return r, err
}

// agesInSeconds returns how old the next record of each partition is, or nil where that is not
// cheap to find out.
func agesInSeconds(ctx context.Context, client *kgo.Client, progress []kafkaops.Progress) []*int64 {
	var lagging []kafkaops.PartitionInfo
	for _, p := range progress {
		if p.Lag() > 0 {
			lagging = append(lagging, p.PartitionInfo)
		}
	}
	local := kafkaops.ListOffsets(ctx, kafkaops.Retrying(client), lagging, kafkaops.EarliestLocal, false)

	seconds := make([]*int64, len(progress))
	var requests errgroup.Group
	requests.SetLimit(ageConcurrency)
	var asked, cold int
	for i, p := range progress {
		if p.Lag() == 0 {
			seconds[i] = new(int64)
		}
		localStart := local.At(p.PartitionName)
		isLocal := localStart != kafkaops.Unknown && localStart <= p.Next()
		if p.Lag() <= 0 || asked == maxAges || !isLocal && cold == maxColdAges {
			continue
		}
		asked++
		if !isLocal {
			cold++
		}
		requests.Go(func() error {
			if age := p.Age(ctx, client.Broker(int(p.Leader)), nil); age != kafkaops.Unknown {
				seconds[i] = new(int64(age.Seconds()))
			}
			return nil
		})
	}
	_ = requests.Wait() // an age that cannot be found stays nil
	return seconds
}
