package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/time/rate"

	"varve/internal/base/wait"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
)

// A linkCopier finds the source's leaders for the cursors of one link, and starts their fetchers.
type linkCopier struct {
	*Copier
	link    *mirrorstate.Link
	stop    context.CancelFunc
	rate    *rate.Limiter // its burst bounds a fetch
	client  atomic.Pointer[kgo.Client]
	current atomic.Pointer[[]*cursor]
}

func (c *Copier) startLink(link *mirrorstate.Link) *linkCopier {
	ctx, stop := context.WithCancel(c.ctx)
	l := &linkCopier{Copier: c, link: link, stop: stop, rate: rate.NewLimiter(rate.Inf, maxFetchBytes)}
	if link.Rate > 0 {
		l.rate = rate.NewLimiter(rate.Limit(link.Rate), int(min(link.Rate, maxFetchBytes)))
	}
	l.current.Store(new([]*cursor))
	c.running.Go(func() { l.run(ctx) })
	return l
}

func (l *linkCopier) ownedBy(owner int32) (own []*cursor) {
	for _, c := range *l.current.Load() {
		if c.owner.Load() == owner {
			own = append(own, c)
		}
	}
	return own
}

func (l *linkCopier) run(ctx context.Context) {
	conn := connection{dir: l.cfg.Broker().MirrorSources, name: l.link.Name}
	defer conn.close()
	var active sync.Map // the brokers that have a fetcher
	for opened := time.Now(); wait.Sleep(ctx, tick); {
		if time.Since(opened) > reportInterval {
			_, opened = conn.open(ctx), time.Now() // the controller reports a broken file
			l.client.Store(conn.client)
		}
		l.assign(ctx, &conn)
		owners := map[int32]bool{}
		for _, c := range *l.current.Load() {
			owners[c.owner.Load()] = true
		}
		delete(owners, unassigned)
		for id := range owners {
			if _, runs := active.LoadOrStore(id, true); !runs {
				l.fetchers.Add(1)
				l.running.Go(func() {
					defer active.Delete(id)
					defer l.fetchers.Add(-1)
					(&fetcher{linkCopier: l, id: id}).run(ctx)
				})
			}
		}
	}
}

func (l *linkCopier) assign(ctx context.Context, conn *connection) {
	var due []*cursor
	var names []string
	for _, c := range l.ownedBy(unassigned) {
		if c.checked {
			c.owner.Store(c.near)
		} else if c.diverged.Load() == nil && time.Now().After(c.resumeAt) {
			due, names = append(due, c), append(names, c.topic.Source)
		}
	}
	if due == nil {
		return
	}
	cluster, topics, failed := conn.topics(ctx, slices.Compact(names))
	l.client.Store(conn.client)
	for _, c := range due {
		source, n := kafkasource.Find(topics, c.topic.Source), c.partition.Key().Partition
		err := cmp.Or(failed, CheckOrigin(c.topic, cluster, source))
		if isGone(err) && c.GoneAt.IsZero() {
			c.GoneAt = time.Now()
		}

		if err != nil {
			c.release(err)
		} else if c.source = new(*source.Partitions[n]); c.source.Leader < 0 {
			c.release(errors.New("the partition has no leader at the source"))
		} else {
			c.owner.Store(c.source.Leader)
		}
	}
}
