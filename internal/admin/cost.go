package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/storageclass"
	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering"
)

// costBucketTimeout bounds all that a cost report asks of the bucket. What is missing then is unknown.
const costBucketTimeout = 8 * time.Second

// A CostRequest asks what the bucket costs.
type CostRequest struct {
	Topics []string          `json:"topics"` // none: all
	Prices string            `json:"prices"` // entries as in varve.tier.prices, which they override
	Set    map[string]string `json:"set"`    // topic settings to compare; none: suggest some
}

// costing is the state of one cost report.
type costing struct {
	*Service
	who      Caller
	image    *metadata.Image
	settings *config.Broker // with the cluster's dynamic defaults
	provider *storageclass.Table
	prices   cost.Prices
	counts   cost.Counts
	cohorts  map[metadata.TopicID][]cost.Cohort
	loads    map[metadata.BrokerID]metadata.BrokerLoad
	bucket   tiering.Bucket
	partial  bool // the caller may not see all topics
	samples  int  // how many topics' compression was tried
	report   *cost.Report

	tableBytes int64
}

// Cost prices the bucket by topic, forecasts that, and says what settings would save. It has the
// topics on which the caller has DESCRIBE and DESCRIBE_CONFIGS, since a forecast gives retention
// away. What belongs to no existing topic needs DESCRIBE on the cluster.
func (s *Service) Cost(ctx context.Context, who Caller, req CostRequest, progress Progress) (*cost.Report, error) {
	if s.Config.BucketURL == "" {
		return nil, errNoBucket
	}
	im, err := s.Store.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	c := costing{Service: s, who: who, image: im,
		settings: clusterconfig.Of(s.Config, im)}
	if c.provider, c.prices, err = buckets.CurrentPrices(ctx, s.Store, c.settings); err != nil {
		return nil, err
	}
	if c.prices, err = c.prices.With(req.Prices); err != nil {
		return nil, err
	}
	change, err := c.checkChange(req.Set)
	if err != nil {
		return nil, err
	}
	topics, err := c.topics(req.Topics)
	if err != nil {
		return nil, err
	}
	if c.counts, err = s.Store.BucketRequests(ctx); err != nil {
		return nil, err
	}
	if c.cohorts, err = s.Store.SegmentCohorts(ctx); err != nil {
		return nil, err
	}
	for _, cohorts := range c.cohorts {
		for i := range cohorts {
			cohorts[i].Class = cost.ClassAt(c.provider, cohorts[i].Class)
		}
	}
	if c.tableBytes, err = s.Store.Tables().StoredBytes(ctx); err != nil {
		return nil, err
	}
	if c.loads, err = s.Store.BrokerLoads(ctx); err != nil {
		return nil, err
	}
	if c.bucket, err = s.openBucket(ctx); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, costBucketTimeout)
	defer cancel()
	c.report = cost.NewReport(c.provider, c.prices, c.counts.Period)
	if len(req.Topics) == 0 {
		c.addRest(ctx)
	}
	delete(change, config.ReplicationPath) // it has a table of its own
	c.addTopics(ctx, topics, change)
	c.addReplication(topics, req.Set[config.ReplicationPath] != "")
	c.report.Sort()
	return c.report, c.report.Print(progress.Lines())
}

// topics returns those that are named, or all that the caller may see.
func (c *costing) topics(names []string) (topics []*metadata.Topic, err error) {
	if len(names) == 0 {
		for _, t := range c.image.Topics {
			switch {
			case !t.IsVisible() || t.IsInternal():
			case maySee(c.who, t.Name) && c.who.May(kmsg.ACLOperationDescribeConfigs, TopicResource(t.Name)):
				topics = append(topics, t)
			default:
				c.partial = true
			}
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if err := requireOnTopic(c.who, name, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs); err != nil {
			return nil, err
		}
		if !c.image.ByName[name].IsVisible() {
			return nil, fmt.Errorf("there is no topic %q", name)
		}
		topics = append(topics, c.image.ByName[name])
	}
	return topics, nil
}

// addTopics adds the largest topics first, which therefore get the samples.
func (c *costing) addTopics(ctx context.Context, topics []*metadata.Topic, change map[string]string) {
	size := func(t *metadata.Topic) (bytes float64) {
		for _, cohort := range c.cohorts[t.ID] {
			bytes += cohort.StoredBytes
		}
		return bytes
	}
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return cmp.Compare(size(b), size(a)) })
	for _, t := range topics {
		account := c.account(t.ID.String(), c.cohorts[t.ID]...)
		account.Replay = c.counts.Replay(t.ID.String())
		account.Settings = c.settingsOf(t, nil)
		account.Compacts = c.settings.Topic(t.Configs).CompactsInBucket()
		if account.Settings != nil && c.image.CheckLevel(feature.CompressedSegments) != nil {
			account.Settings.Compress = false
		}
		c.report.Add(cost.Topic, t.Name, account)
		c.addSavings(ctx, t, account, change)
	}
}

func (c *costing) account(name string, cohorts ...cost.Cohort) cost.Account {
	return cost.Account{Cohorts: cohorts, Requests: c.counts.ByAccount[name], Period: c.counts.Period,
		IndexRequests: c.counts.ByAccount[cost.IndexAccount(name)]}
}

// settingsOf returns the settings of a topic after a change, or nil if it is not tiered, or is compacted.
func (c *costing) settingsOf(t *metadata.Topic, change map[string]string) *cost.Settings {
	overrides := map[string]string{}
	maps.Copy(overrides, t.Configs)
	maps.Copy(overrides, change)
	topic := c.settings.Topic(overrides)
	if !topic.RemoteStorage || topic.CleanupCompact {
		return nil
	}
	limit := func(n int64) float64 {
		if n < 0 || !topic.CleanupDelete {
			return math.Inf(1)
		}
		return float64(n)
	}

	class := topic.StorageClass
	if !topic.KeepsDays(config.MinStorageDays(class), 0) { // brokers do not use it then
		class = ""
	}
	return &cost.Settings{RetentionDays: limit(topic.RetentionMs) / float64(24*time.Hour/time.Millisecond),
		RetentionBytes: limit(topic.RetentionBytes) * float64(len(t.Partitions)),
		UndeleteDays:   c.settings.Undelete.Hours() / 24, Class: class, Compress: topic.TierCompression}
}

// storedOf returns what the bucket has of a kind of objects other than segments, by storage class.
func (c *costing) storedOf(ctx context.Context, k inventory.Kind) ([]cost.Cohort, error) {
	if k.Name == inventory.Tables { // they may have too many objects to list
		return []cost.Cohort{{LogBytes: float64(c.tableBytes), StoredBytes: float64(c.tableBytes)}}, nil
	}

	byClass := map[string]float64{}
	err := c.bucket.List(ctx, k.Prefix(), "", func(o tiering.ObjectInfo) bool {
		byClass[cost.ClassAt(c.provider, o.StorageClass)] += float64(o.Size)
		return true
	})
	if len(byClass) == 0 {
		return []cost.Cohort{{}}, err
	}

	var stored []cost.Cohort
	for _, class := range slices.Sorted(maps.Keys(byClass)) {
		stored = append(stored, cost.Cohort{Class: class, LogBytes: byClass[class], StoredBytes: byClass[class]})
	}
	return stored, err
}

// addRest adds what belongs to no existing topic.
func (c *costing) addRest(ctx context.Context) {
	seesCluster := c.who.May(kmsg.ACLOperationDescribe, ClusterResource)
	if !seesCluster || c.partial {
		c.report.Note("This is only the part of the bucket that you may describe.")
	}
	if !seesCluster {
		return
	}

	deleted := c.account(cost.Deleted)
	for id, cohorts := range c.cohorts {
		if c.image.Topics[id].IsVisible() {
			continue
		}
		for _, cohort := range cohorts {
			if cohort.State == cost.Live {
				cohort.State = cost.Removed
			}
			deleted.Cohorts = append(deleted.Cohorts, cohort)
		}
		deleted.Requests = deleted.Requests.Plus(c.counts.ByAccount[id.String()])
		deleted.IndexRequests = deleted.IndexRequests.Plus(c.counts.ByAccount[cost.IndexAccount(id.String())])
	}
	if len(deleted.Cohorts) > 0 {
		c.report.Add(cost.Deleted, "", deleted)
	}

	other := c.account(cost.Other)
	for _, k := range inventory.Kinds {
		if k.Prefix() == "" {
			continue
		}
		stored, err := c.storedOf(ctx, k)
		if err != nil {
			stored = []cost.Cohort{{LogBytes: math.NaN(), StoredBytes: math.NaN()}}
			c.report.Note(fmt.Sprintf("The size of the %s is unknown: %s", k.Name, textfmt.OneLine(err)))
		}
		isEmpty := !slices.ContainsFunc(stored, func(c cost.Cohort) bool { return c.StoredBytes != 0 })
		switch {
		case k.Account == "":
			other.Cohorts = append(other.Cohorts, stored...)
		case isEmpty && k.Name != inventory.Tails && k.Name != inventory.Backups: // an unused feature gets no row
			other.Requests = other.Requests.Plus(c.counts.ByAccount[k.Account])
		default:
			c.report.Add(k.Account, "", c.account(k.Account, stored...))
		}
	}
	if c.tableBytes > 0 {
		c.report.Note("The forecast leaves out the growth of tables. `varve table describe` prices each.")
	}
	c.report.Add(cost.Other, "", other)
}
