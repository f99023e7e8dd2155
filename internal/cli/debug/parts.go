package debug

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/health"
	"varve/internal/cli/connect"
	securitycmd "varve/internal/cli/security"
	"varve/internal/cli/topic"
	"varve/internal/client/aclprobe"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

// A bundlePart is a file of a debug bundle. read returns a text, or a value that becomes JSON.
type bundlePart struct {
	name string
	read func(context.Context) (any, error)
}

// clusterParts returns the parts that Postgres and the brokers tell. The caller calls done when it
// has read them.
func (b *bundleOptions) clusterParts(ctx context.Context) (parts []bundlePart, done func()) {
	if b.broker != nil && b.broker.MetadataURL != "" {
		parts = append(parts, bundlePart{"status-by-postgres.json", func(ctx context.Context) (any, error) {
			ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
			defer cancel()
			store, err := connect.OpenStore(ctx, b.broker)
			if err != nil {
				return nil, err
			}
			defer store.Close()
			return health.FromPostgres(ctx, b.broker, store)
		}})
	}

	client, err := b.connect(ctx)
	if err != nil {
		unreachable := bundlePart{"status.json", func(context.Context) (any, error) { return nil, err }}
		return append(parts, unreachable), func() {}
	}
	checking, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	if err := aclprobe.SeesAll(checking, client); err != nil {
		parts = append(parts, bundlePart{"what ACLs hide", func(context.Context) (any, error) { return nil, err }})
	}

	admin := kadm.NewClient(client)
	return append(parts, []bundlePart{
		{"status.json", func(ctx context.Context) (any, error) { return health.WithTransactions(ctx, client) }},
		{"brokers.json", func(ctx context.Context) (any, error) { return bundleBrokers(ctx, admin) }},
		{"topics.json", func(ctx context.Context) (any, error) { return bundleTopics(ctx, client) }},
		{"groups.json", func(ctx context.Context) (any, error) { return bundleGroups(ctx, client) }},
		{"users.json", func(ctx context.Context) (any, error) {
			return securitycmd.ListUsers(ctx, kafkaops.Users{Admin: admin})
		}},
		{"acls.json", func(ctx context.Context) (any, error) {
			acls, err := kafkaops.FetchACLs(ctx, client)
			return securitycmd.ShowACLs(acls), err
		}},
		{"quotas.json", func(ctx context.Context) (any, error) {
			quotas, err := kafkaops.FetchQuotas(ctx, admin)
			return securitycmd.ShowQuotas(quotas, metadata.QuotaEntity{}), err
		}},
	}...), client.Close
}

// connect returns a client of the brokers. With nothing but --config, it logs in as that broker.
func (b *bundleOptions) connect(ctx context.Context) (*kgo.Client, error) {
	if b.broker == nil || b.HasFlags() {
		return b.connectAsClient(ctx)
	}
	if b.broker.InterBroker == nil {
		return nil, errors.New("the listeners of --config are wrong: varve config check FILE says how")
	}
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	client, _, err := connect.ClientAsBroker(ctx, b.broker)
	if err != nil {
		return nil, err
	}
	if err := client.Ping(ctx); err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// connectAsClient returns a client of the command's connection, and notes the hosts of its brokers.
func (b *bundleOptions) connectAsClient(ctx context.Context) (*kgo.Client, error) {
	client, err := b.Open(ctx, kgo.RequestRetries(connect.RequestRetries))
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()
	brokers, _ := kadm.NewClient(client).ListBrokers(ctx) // brokers.json reports a failure
	for _, broker := range brokers {
		b.hosts = append(b.hosts, broker.Host)
	}
	return client, nil
}

// errorText returns why something has failed, or nothing.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return kafkaops.Reason(err)
}

// settingsOf returns described settings for a bundle. Brokers tell no values of secret ones.
func settingsOf(described kadm.ResourceConfigs, keep func(kadm.Config) bool) map[string][]topic.SettingReport {
	all := map[string][]topic.SettingReport{}
	for _, resource := range described {
		for _, c := range resource.Configs {
			if keep(c) && !c.Sensitive {
				all[resource.Name] = append(all[resource.Name],
					topic.SettingReport{Key: c.Key, Value: c.Value, Source: c.Source.String()})
			}
		}
	}
	return all
}

// bundleBrokers returns the settings and log directories of each broker that lives.
func bundleBrokers(ctx context.Context, admin *kadm.Client) (any, error) {
	brokers, err := admin.ListBrokers(ctx)
	all := []map[string]any{}
	for _, id := range brokers.NodeIDs() {
		settings, settingsErr := admin.DescribeBrokerConfigs(ctx, id)
		dirs, dirsErr := admin.DescribeBrokerLogDirs(ctx, id, nil)
		sizes := []map[string]any{}
		for _, dir := range dirs.Sorted() {
			sizes = append(sizes, map[string]any{"dir": dir.Dir, "bytes": dir.Size(), "error": errorText(dir.Err)})
		}
		all = append(all, map[string]any{"id": id, "log_dirs": sizes,
			"error":    errorText(errors.Join(settingsErr, dirsErr)),
			"settings": settingsOf(settings, func(kadm.Config) bool { return true })[fmt.Sprint(id)]})
	}
	return all, err
}

// bundleTopics returns the topics with their partitions and their own settings. It asks about all
// of them at once, because there may be thousands.
func bundleTopics(ctx context.Context, client *kgo.Client) (any, error) {
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	logs := kafkaops.LogRanges(ctx, kafkaops.Retrying(client), kafkaops.Partitions(topics), false)
	described, settingsErr := admin.DescribeTopicConfigs(ctx, topics.Names()...)
	isOwn := func(c kadm.Config) bool { return c.Source == kmsg.ConfigSourceDynamicTopicConfig }
	settings := settingsOf(described, isOwn)

	factors := kafkaops.ReplicationFactors(ctx, client, topics)
	reports := []topic.TopicReport{}
	for _, t := range topics.Sorted() {
		report := topic.TopicReport{Configs: settings[t.Topic],
			Summary: topic.TopicSummary{Name: t.Topic, ID: topic.TopicID(t.ID),
				Internal: t.IsInternal, Partitions: len(t.Partitions), Replicas: factors[t.Topic],
				Error: errorText(errors.Join(t.Err, settingsErr))}}
		for _, p := range t.Partitions.Sorted() {
			reported := topic.PartitionReport{Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch,
				Replicas: p.Replicas, ISR: p.ISR}
			log := logs[kafkaops.PartitionName{Topic: t.Topic, Partition: p.Partition}]
			reported.Start, reported.End = kafkaops.OrNil(log.Start), kafkaops.OrNil(log.End)
			reported.Error = errorText(log.Err)
			report.Partitions = append(report.Partitions, reported)
		}
		reports = append(reports, report)
	}
	return reports, nil
}

// bundleGroups returns the groups with their offsets. It leaves out the texts that clients commit
// with offsets, which may be anything.
func bundleGroups(ctx context.Context, client *kgo.Client) (any, error) {
	admin := kadm.NewClient(client)
	groups, listErr := admin.ListGroups(ctx)
	if len(groups) == 0 {
		return []any{}, listErr
	}
	var fetched []*kafkaops.Group
	for _, g := range groups.Sorted() {
		fetched = append(fetched, &kafkaops.Group{Name: g.Group, IsShare: kafkaops.IsShareGroup(g)})
	}
	kafkaops.FetchOffsets(ctx, admin, fetched...)

	all := []map[string]any{}
	for _, g := range fetched {
		offsets := map[string]int64{}
		for p, offset := range g.Committed {
			offsets[fmt.Sprintf("%s-%d", p.Topic, p.Partition)] = offset
		}
		listed := groups[g.Name]
		entry := map[string]any{"name": g.Name, "broker": listed.Coordinator, "state": listed.State,
			"type": listed.GroupType, "offsets": offsets, "error": errorText(errors.Join(g.Err, listErr))}
		if g.IsShare && g.Err == nil {
			progress, _ := g.ReadProgress(ctx, client) // after an error the total is null
			entry["share"] = kafkaops.TotalShareStats(progress)
		}
		all = append(all, entry)
	}
	return all, nil
}

// pagePart returns the part that has a page of a broker's HTTP port.
func (b *bundleOptions) pagePart(name, address, page string) bundlePart {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return bundlePart{name, func(ctx context.Context) (any, error) {
		response, err := b.client.Get(ctx, strings.TrimSuffix(address, "/")+page, b.hosts)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		if response.StatusCode == http.StatusUnauthorized {
			return nil, fmt.Errorf("the broker answers %s: the password goes only by https or to this machine, "+
				"and only to hosts of the brokers of --brokers or --profile", response.Status)
		}
		if response.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("the broker answers %s", response.Status)
		}
		text, err := io.ReadAll(io.LimitReader(response.Body, maxLogBytes))
		return string(text), err
	}}
}
