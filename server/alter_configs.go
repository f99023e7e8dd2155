package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/protocol"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

// maxConfigValue is the longest value of a configuration, in bytes: a Kafka string of the older
// versions.
const maxConfigValue = protocol.MaxString

// ConfigStore changes configurations: one resource in one transaction.
type ConfigStore interface {
	// AlterConfigs applies edits, all or none. With replaceAll, what they do not name is removed.
	AlterConfigs(ctx context.Context, res metadata.ConfigResource, edits []metadata.ConfigEdit, replaceAll bool) error
}

// A resourceName names what a request wants to configure.
type resourceName struct {
	kind kmsg.ConfigResourceType
	name string
}

// alterEach has alter change each of the resources that a request names, and returns the outcomes
// in their order. One that is named twice is not changed.
func (s *Server) alterEach(ctx context.Context, r *request, names []resourceName, validateOnly bool,
	alter func(ctx context.Context, i int) error) []kmsg.AlterConfigsResponseResource {
	ctx, cancel := adminContext(ctx, 0)
	defer cancel()

	count := map[resourceName]int{}
	for _, name := range names {
		count[name]++
	}

	// A resource that is refused does not keep the others from being changed.
	outcomes := make([]kmsg.AlterConfigsResponseResource, len(names))
	for i, name := range names {
		err := s.authorizeConfigs(r, toAlterConfigs, name)
		if err == nil && count[name] > 1 {
			err = kafkaerr.New(kerr.InvalidRequest, "Each resource must appear at most once.")
		}
		if err == nil {
			err = alter(ctx, i)
		}

		outcomes[i].ResourceType = name.kind
		outcomes[i].ResourceName = name.name
		outcomes[i].ErrorCode = s.code(err)
		outcomes[i].ErrorMessage = explain(err)
	}

	if !validateOnly && !altersOnlyLoggers(r.Request) {
		s.refresh(ctx)
	}
	return outcomes
}

// authorizeConfigs refuses a client that has no right to the configuration of a resource. The
// configuration of brokers belongs to the cluster.
func (s *Server) authorizeConfigs(r *request, operation kmsg.ACLOperation, name resourceName) error {
	switch {
	case name.kind == kmsg.ConfigResourceTypeTopic && !s.enforce(r, operation, aTopic(name.name)):
		return forbid(r, operation, aTopic(name.name))
	case name.kind == groupConfigResource && !s.enforce(r, operation, aGroup(name.name)):
		return forbid(r, operation, aGroup(name.name))
	case name.kind != kmsg.ConfigResourceTypeTopic && name.kind != groupConfigResource &&
		!s.enforce(r, operation, theCluster):
		return forbid(r, operation, theCluster)
	}
	return nil
}

// alterable resolves a resource whose configuration may be changed. current is what is set on it
// now.
func (s *Server) alterable(name resourceName) (res metadata.ConfigResource, current map[string]string, err error) {
	im := s.clientImage()
	res.Broker = metadata.NoBroker
	switch name.kind {
	case kmsg.ConfigResourceTypeTopic:
		if err := CheckTopicName(name.name); err != nil {
			return res, nil, err
		}

		t := im.ByName[name.name]
		if t == nil {
			return res, nil, kafkaerr.New(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", name.name)
		}
		res.Topic = t.Name
		return res, t.Configs, nil

	case kmsg.ConfigResourceTypeBroker:
		res.Broker, err = s.brokerResource(name.name)
		return res, im.BrokerConfigs[res.Broker], err

	case groupConfigResource:
		if name.name == "" {
			return res, nil, kafkaerr.New(kerr.InvalidRequest, "Group name must not be empty")
		}
		res.Group = name.name
		return res, im.GroupConfigs[name.name], nil

	case kmsg.ConfigResourceTypeClientMetrics:
		return res, nil, kafkaerr.New(kerr.InvalidRequest, "Client metrics subscriptions are not supported: brokers "+
			"collect no metrics from clients. /metrics at varve.http.listen has what brokers measure of them.")
	}
	return res, nil, kafkaerr.New(kerr.InvalidRequest, "Configurations of resource type %d cannot be changed.",
		name.kind)
}

// A configChange takes a resource from the configuration current to next.
type configChange struct {
	res           metadata.ConfigResource
	current, next map[string]string
	edits         []metadata.ConfigEdit // that make next
	replaceAll    bool                  // what edits do not name is removed
}

// set makes value the result for a setting, whatever the request says of it.
func (c *configChange) set(name, value string) {
	c.next[name] = value
	c.edits = slices.DeleteFunc(c.edits, func(e metadata.ConfigEdit) bool { return e.Name == name })
	c.edits = append(c.edits, metadata.ConfigEdit{Name: name, Value: &value})
}

// commitConfigs checks a change and stores it. A topic gets the cluster's defaults for the path and fallback.
func (s *Server) commitConfigs(ctx context.Context, c configChange, validateOnly bool) error {
	if c.res.Topic != "" {
		result := topicdefaults.For(s.cfg.Broker(), c.current).Apply(c.current, c.next)
		for name, value := range result {
			if value != c.next[name] {
				c.set(name, value)
			}
		}
	}

	if err := s.checkConfigs(c.res, c.current, c.next); err != nil || validateOnly {
		return err
	}
	return s.store.AlterConfigs(ctx, c.res, c.edits, c.replaceAll)
}

// checkConfigs checks what a resource's configuration would be.
func (s *Server) checkConfigs(res metadata.ConfigResource, current, next map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if len(next[name]) > maxConfigValue {
			return errTooLongValue(name)
		}
	}

	if err := checkFlush(s.cfg.Broker(), current, next); err != nil {
		return err
	}

	var err error
	switch {
	case res.Group != "":
		err = s.cfg.Broker().CheckGroup(next)
	case res.Topic != "":
		if err := checkInternalConfigs(s.cfg.Image().ByName[res.Topic], next); err != nil {
			return err
		}
		err = checkTopicConfigs(s.cfg.Image(), s.cfg.Broker(), next)
	default:
		if err := checkBrokerConfigs(s.cfg.Broker(), current, next); err != nil {
			return err
		}
		if err := s.checkCordoned(res.Broker, current, next); err != nil {
			return err
		}
		if err := s.checkConnectionLimits(res.Broker, next); err != nil {
			return kafkaerr.New(kerr.InvalidRequest, "%w", err)
		}
		return s.checkCertificates(res.Broker, current, next)
	}
	if err != nil {
		return kafkaerr.New(kerr.InvalidConfig, "%w", err)
	}
	return nil
}

// checkTopicConfigs refuses settings that a topic cannot have, or that some brokers would ignore.
func checkTopicConfigs(im *metadata.Image, b *config.Broker, configs map[string]string) error {
	if err := b.CheckTopic(configs); err != nil {
		return err
	}
	if err := im.CheckLevel(feature.Tables); err != nil && configs[config.TableEnable] == "true" {
		return fmt.Errorf("%s: %w", config.TableEnable, err)
	}
	for _, name := range []string{config.TableLatest, config.TableSubject, config.TableMessage, config.TableSortOrder} {
		if err := im.CheckLevel(feature.TableRebuilds); err != nil && configs[name] != "" {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := im.CheckLevel(feature.RetainUnfinished); err != nil && configs[config.RetainUnfinished] == "true" {
		return fmt.Errorf("%s: %w", config.RetainUnfinished, err)
	}
	if err := im.CheckLevel(feature.BucketReplication); err != nil && b.Topic(configs).Replication.ViaBucket {
		return fmt.Errorf("%s: %w", config.ReplicationPath, err)
	}
	if err := im.CheckLevel(feature.SchemaValidation); err != nil && b.Topic(configs).Schemas.Enabled() {
		return fmt.Errorf("schema validation: %w", err)
	}
	return nil
}

// checkFlush refuses new flush intervals that the broker would not honour.
func checkFlush(b *config.Broker, current, next map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if err := b.CheckFlush(name, next[name]); err != nil && current[name] != next[name] {
			return kafkaerr.New(kerr.InvalidConfig, "%w", err)
		}
	}
	return nil
}

// checkConnectionLimits checks the limits that this broker would have if next were the dynamic
// settings of id, which is this broker or NoBroker.
func (s *Server) checkConnectionLimits(id metadata.BrokerID, next map[string]string) error {
	stored := s.cfg.Image().BrokerConfigs
	if id == metadata.NoBroker {
		return s.cfg.Broker().CheckConnectionLimits(next, stored[s.cfg.Self])
	}
	return s.cfg.Broker().CheckConnectionLimits(stored[metadata.NoBroker], next)
}

// checkBrokerConfigs checks what changes: a setting that is stored and no longer known must not
// keep others from being set.
func checkBrokerConfigs(b *config.Broker, current, next map[string]string) error {
	var fixed []string
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if old, set := current[name]; set && old == next[name] {
			continue
		}

		d, known := config.BrokerDef(name)
		switch {
		case !known:
			return kafkaerr.New(kerr.InvalidConfig, "Unknown broker config name: %s", name)
		case d.Name != name: // it would be stored, and never read
			return kafkaerr.New(kerr.InvalidConfig, "Listener prefixes are in lower case: write %s", d.Name)
		case !d.Dynamic:
			fixed = append(fixed, name)
		case d.Check != nil:
			if err := cmp.Or(d.Check(next[name]), b.CheckShareDefault(name, next[name])); err != nil {
				return kafkaerr.New(kerr.InvalidConfig, "%w", err)
			}
		}
	}

	if len(fixed) > 0 {
		return kafkaerr.New(kerr.InvalidRequest, "Cannot update these configs dynamically: [%s]",
			strings.Join(fixed, ", "))
	}
	return nil
}

func errTooLongValue(name string) error {
	return kafkaerr.New(kerr.InvalidConfig, "The configuration value of %s is too long: at most %d bytes are allowed.",
		name, maxConfigValue)
}

// definitionOf finds a setting that a resource may have.
func definitionOf(res metadata.ConfigResource, name string) (d config.Def, known bool) {
	switch {
	case res.Topic != "":
		return config.TopicDef(name)
	case res.Group != "":
		return config.GroupDef(name)
	}
	return config.BrokerDef(name)
}

// cleanValue writes a resource's setting as it is kept. An unknown one is left for the check to
// refuse.
func cleanValue(res metadata.ConfigResource, name, value string) string {
	if d, known := definitionOf(res, name); known {
		return d.Clean(value)
	}
	return value
}
