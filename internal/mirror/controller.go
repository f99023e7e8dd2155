package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"varve/internal/base/jobs"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/registry/client"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

const (
	settingsInterval = 20 * time.Second // also of ACLs and late writes
	syncTimeout      = time.Minute
	maxSamples       = 1440 // one a minute
	maxProblems      = 20
)

// A Controller copies the metadata of all links, and has their metrics.
type Controller struct {
	Cluster
	Image    func() *metadata.Image
	Registry *client.Client // this cluster's

	links    map[uuid.UUID]*linkSync
	statuses atomic.Pointer[[]Status]
}

// A linkSync is what the controller remembers of a link.
type linkSync struct {
	connection
	full, sampled time.Time
	problems      []error         // of the last full pass
	unrelated     map[string]bool // the source's groups that had no offsets of the link's topics since that pass
}

// Jobs returns the work of the controller.
func (c *Controller) Jobs() []jobs.Job {
	return []jobs.Job{
		{Name: "mirror-sync", Every: reportInterval, Scope: jobs.Controller, RunOnce: c.syncAll, Standby: c.Close},
		{Name: "mirror-schemas", Every: schemaInterval, Scope: jobs.Controller, RunOnce: c.syncSchemas}}
}

// Close ends all connections. The job mirror-sync must not run meanwhile.
func (c *Controller) Close() {
	c.keep(nil)
	c.statuses.Store(nil)
}

func (c *Controller) keep(links map[uuid.UUID]*linkSync) {
	for id, s := range c.links {
		if links[id] == nil {
			s.close()
		}
	}
	c.links = links
}

func (c *Controller) syncAll(ctx context.Context) error {
	im, links := c.Image(), map[uuid.UUID]*linkSync{}
	names := slices.Sorted(maps.Keys(im.BrokerConfigs[mirrorstate.StoreID]))
	statuses := make([]Status, len(names))
	var work errgroup.Group
	for i, name := range names {
		link := mirrorstate.LinkOf(im, name)
		s := cmp.Or(c.links[link.ID], &linkSync{connection: connection{dir: c.Config.MirrorSources, name: name}})
		links[link.ID] = s
		work.Go(func() (err error) {
			statuses[i], err = c.syncLink(ctx, s, im, link)
			return err
		})
	}
	err := work.Wait()
	c.keep(links)
	c.statuses.Store(&statuses)
	return err
}

func (c *Controller) syncLink(ctx context.Context, s *linkSync, im *metadata.Image,
	link *mirrorstate.Link) (Status, error) {
	report := mirrorstate.Report{}
	err := c.Store.LoadMirrorState(ctx, link.ID, mirrors.Report, &report)
	report.At, report.Problems = time.Now(), nil
	if err == nil && (!link.Paused || len(watched(mirrorstate.Topics(im)[link.Name])) > 0) {
		for _, err := range c.copyMetadata(ctx, s, im, link, &report) {
			if text := ProblemOf(err); err != nil && len(report.Problems) < maxProblems &&
				!slices.Contains(report.Problems, text) {
				report.Problems = append(report.Problems, text)
			}
		}
		err = c.Store.SaveMirrorState(ctx, link.ID, mirrors.Report, report)
	}
	status, statusErr := c.Status(ctx, c.Image(), link.Name)
	if err = cmp.Or(err, statusErr); err != nil {
		return Status{Name: link.Name, Problems: []string{ProblemOf(err)}}, err
	} else if time.Since(s.sampled) < time.Minute {
		return status, nil
	}
	history, err := c.History(ctx, link)
	if s.sampled = time.Now(); err != nil {
		return status, err
	}
	history = append(history[max(len(history)+1-maxSamples, 0):],
		mirrorstate.Sample{At: s.sampled.UTC().Truncate(time.Second), Lag: status.Lag})
	return status, c.Store.SaveMirrorState(ctx, link.ID, mirrors.History, history)
}

// copyMetadata returns the problems, among nils.
func (c *Controller) copyMetadata(ctx context.Context, s *linkSync, im *metadata.Image, link *mirrorstate.Link,
	report *mirrorstate.Report) []error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	full := jobs.IsManual(ctx) || time.Since(s.full) >= settingsInterval
	if link.Paused {
		return c.watchPaused(ctx, s, im, link, full)
	}

	v, err := c.look(ctx, &s.connection, im, link)
	if err != nil {
		return []error{err}
	}
	problems := v.SyncTopics(ctx, full)
	if v.SourceID != link.Cluster {
		return []error{fmt.Errorf("%s.properties leads to cluster %q, and the mirror is of %q: correct the file, or "+
			"delete the mirror and create it again", link.Name, v.SourceID, link.Cluster)}
	}
	if full {
		s.full = time.Now()
		s.problems = slices.Concat(problems, v.lateWrites(ctx), []error{v.SyncACLs(ctx)})
		s.unrelated = map[string]bool{}
	}
	return append(slices.Concat(problems, s.problems), s.syncOffsets(ctx, v, report))
}

// watchPaused only looks for late writes. A failover pauses its link, and the source may stay away for good, so that is
// no problem.
func (c *Controller) watchPaused(ctx context.Context, s *linkSync, im *metadata.Image, link *mirrorstate.Link,
	full bool) []error {
	if !full {
		return s.problems
	}

	// Other links wait for this pass.
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	s.full = time.Now()
	s.unrelated = map[string]bool{}

	v, err := c.look(ctx, &s.connection, im, link)
	if err == nil {
		s.problems = v.lateWrites(ctx)
	}
	s.problems = slices.DeleteFunc(s.problems,
		func(err error) bool { return !errors.Is(err, kafkasource.ErrLateWrites) })
	return s.problems
}

// syncOffsets copies the offsets of the groups that respond. It asks for unrelated groups only once in a full pass.
func (s *linkSync) syncOffsets(ctx context.Context, v *View, report *mirrorstate.Report) error {
	topics := v.In(mirrorstate.Following)
	if len(topics) == 0 {
		report.Capped, report.Local = nil, nil
		return nil
	}

	source := v.Source
	source.HasGroup = func(name string) bool { return !s.unrelated[name] && v.Source.HasGroup(name) }
	groups, failed := source.Groups(ctx, v.SourcesOf(topics))
	if groups == nil {
		return failed
	}
	for _, name := range groups.Unrelated {
		s.unrelated[name] = true
	}
	if len(groups.Denied) > 0 {
		failed = fmt.Errorf("the source's user may not read the offsets of the groups %s: give it Describe on them, "+
			"or leave them out with --groups", kafkasource.SomeOf(groups.Denied))
	}

	copied, err := v.CopyOffsets(ctx, topics, groups)
	report.Capped, report.Local = copied.Capped, copied.Local()
	return cmp.Or(err, failed)
}

var (
	topicLabels = []string{"mirror", "topic"}
	lagDesc     = prometheus.NewDesc("varve_mirror_lag_offsets",
		"Offsets of a mirror topic's source that are not copied yet. Absent if unknown.", topicLabels, nil)
	ageDesc = prometheus.NewDesc("varve_mirror_lag_seconds",
		"How old the oldest record is, or may be, that a mirror topic lacks.", topicLabels, nil)
	headroomDesc = prometheus.NewDesc("varve_mirror_headroom_seconds",
		"Estimated time until the source deletes records or tombstones that a mirror topic lacks.", topicLabels, nil)
	problemsDesc = prometheus.NewDesc("varve_mirror_problems",
		"Problems that varve mirror status names. The controller reports all mirrors.", []string{"mirror"}, nil)
)

// Describe implements prometheus.Collector.
func (c *Controller) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{lagDesc, ageDesc, headroomDesc, problemsDesc} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Controller) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value *int64, labels ...string) {
		if value != nil {
			metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(*value), labels...)
		}
	}
	for _, s := range *cmp.Or(c.statuses.Load(), new([]Status)) {
		gauge(problemsDesc, new(int64(s.CountProblems())), s.Name)
		for _, t := range s.Topics {
			gauge(lagDesc, t.Lag, s.Name, t.Topic)
			gauge(ageDesc, t.LagSeconds, s.Name, t.Topic)
			gauge(headroomDesc, t.HeadroomSeconds, s.Name, t.Topic)
		}
	}
}
