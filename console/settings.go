package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/topicdefaults"
)

type settingsPage struct {
	Settings []setting
	CanAlter bool
}

type settingValue struct{ Name, Value string }

type setting struct {
	settingValue
	Doc       string
	Sensitive bool
	source    kmsg.ConfigSource
}

var origins = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "this topic",
	kmsg.ConfigSourceDynamicBrokerConfig:        "this broker, set at run time",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "all brokers, set at run time",
	kmsg.ConfigSourceStaticBrokerConfig:         "the broker's file or environment",
}

// Origin says where a value comes from that is not the default.
func (s setting) Origin() string { return origins[s.source] }

// IsDefault reports whether nobody has set the value.
func (s setting) IsDefault() bool { return s.source == kmsg.ConfigSourceDefaultConfig }

// IsOverride reports whether the value is set on the topic.
func (s setting) IsOverride() bool { return s.source == kmsg.ConfigSourceDynamicTopicConfig }

// describeConfigs returns the settings of a resource that match the field q: its own first, and
// the defaults last.
func (v *visit) describeConfigs(broker kmsg.Requestor, kind kmsg.ConfigResourceType, name string) ([]setting, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeDocumentation = true
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	response, err := request.RequestWith(v.ctx, broker)
	if err != nil {
		return nil, err
	}

	var all []setting
	for _, resource := range response.Resources {
		if err := errorOf(resource.ErrorCode, resource.ErrorMessage); err != nil {
			return nil, err
		}
		for _, c := range resource.Configs {
			s := setting{settingValue: settingValue{c.Name, orEmpty(c.Value)}, Doc: orEmpty(c.Documentation),
				Sensitive: c.IsSensitive, source: c.Source}
			if v.matches(c.Name) {
				all = append(all, s)
			}
		}
	}
	slices.SortFunc(all, func(a, b setting) int {
		return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.Name, b.Name))
	})
	return all, nil
}

// settings lists the settings of a topic.
func (v *visit) settings() error {
	partitions, err := v.topic(toDescribeConfigs)
	if err != nil {
		return err
	}
	topic := partitions[0].Topic
	all, err := v.describeConfigs(v.here, kmsg.ConfigResourceTypeTopic, topic)
	if err != nil {
		return err
	}
	return v.show("settings", "topics", topic, settingsPage{all, v.may(toAlterConfigs, onTopic(topic))})
}

// brokerSettings lists the settings of a broker, which only that broker knows.
func (v *visit) brokerSettings() error {
	if err := v.require(toDescribeConfigs, theCluster); err != nil {
		return err
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all
	cluster, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	id := v.r.PathValue("id")
	i := slices.IndexFunc(cluster.Brokers,
		func(b kmsg.MetadataResponseBroker) bool { return fmt.Sprint(b.NodeID) == id })
	if i < 0 {
		return &problem{http.StatusNotFound, fmt.Sprintf("No broker %q is running.", kafkaerr.Shorten(id))}
	}
	all, err := v.describeConfigs(v.broker(cluster.Brokers[i].NodeID), kmsg.ConfigResourceTypeBroker, id)
	if err != nil {
		return err
	}
	return v.show("broker-settings", "cluster", "Settings of broker "+id, settingsPage{Settings: all})
}

type settingPage struct {
	setting
	New          *settingValue // nil: unknown
	Mistake      string
	Plan         plan.Plan
	Confirmation url.Values // nil: there is nothing to confirm
}

// HasSideEffects reports whether the person has to accept a loss that they have not asked for.
func (p settingPage) HasSideEffects() bool { return p.Plan.Check(false) != nil }

// A settingEdit is what the form does to one setting of a topic.
type settingEdit struct {
	topic string
	set   map[string]string // parsed
	unset []string
}

// chosenSetting returns the topic's setting that the field name has, if the person may change it.
// others has the topic's other overrides, on which a default may depend.
func (v *visit) chosenSetting() (chosen setting, others map[string]string, err error) {
	partitions, err := v.topic(toAlterConfigs, toDescribeConfigs)
	if err != nil {
		return chosen, nil, err
	}
	all, err := v.describeConfigs(v.here, kmsg.ConfigResourceTypeTopic, partitions[0].Topic)
	if err != nil {
		return chosen, nil, err
	}
	name := v.text("name")
	others = map[string]string{}
	for _, s := range all {
		if s.Name == name {
			chosen = s
		} else if s.IsOverride() {
			others[s.Name] = s.Value
		}
	}
	if chosen.Name == "" {
		err = &problem{http.StatusNotFound, fmt.Sprintf("Topics have no setting %q.", kafkaerr.Shorten(name))}
	}
	return chosen, others, err
}

// planSetting checks the form as varve topic alter-config checks its flags, and returns the preview. That has a
// Mistake if the change is refused.
func (v *visit) planSetting(s setting, others map[string]string) (settingPage, settingEdit, error) {
	page := settingPage{setting: s}
	edit := settingEdit{topic: v.r.PathValue("topic")}
	confirmation := url.Values{"name": {s.Name}}
	if v.text("reset") != "" {
		edit.unset = []string{s.Name}
		confirmation.Set("reset", "1")
		// The synonyms of DescribeConfigs lack defaults that depend on other settings.
		if settings := v.console.cfg.Settings; settings != nil {
			page.New = &settingValue{s.Name, valueAfterReset(settings(), s, others)}
		}
	} else {
		value, err := config.WithUnits(s.Name, v.text("value"))
		if err != nil {
			page.Mistake = err.Error()
			return page, edit, nil
		}
		edit.set = map[string]string{s.Name: value}
		confirmation.Set("value", value)
		page.New = &settingValue{s.Name, value}
	}

	err := kafkaops.AlterTopicConfigs(v.ctx, v.here, edit.topic, edit.set, edit.unset, true)
	if err != nil {
		page.Mistake = kafkaops.Reason(err)
		return page, edit, nil
	}
	page.Confirmation = confirmation
	page.Plan, err = kafkaops.PlanTopicConfigs(v.ctx, v.client, edit.topic, edit.set, edit.unset)
	return page, edit, err
}

// valueAfterReset returns the value that s has once it is removed from a topic whose other overrides are others.
func valueAfterReset(brokers *config.Broker, s setting, others map[string]string) string {
	own := maps.Clone(others)
	if s.IsOverride() {
		own[s.Name] = s.Value
	}
	after := topicdefaults.For(brokers, own).Apply(own, others)
	return brokers.TopicValue(after, s.Name)
}

// previewSetting asks for a value, and then shows what it means: 7 is not 7d.
func (v *visit) previewSetting() error {
	s, others, err := v.chosenSetting()
	if err != nil {
		return err
	}
	page := settingPage{setting: s}
	if v.r.Form.Has("value") || v.text("reset") != "" {
		if page, _, err = v.planSetting(s, others); err != nil {
			return err
		}
	}
	return v.show("setting", "topics", v.r.PathValue("topic"), page)
}

// alterSetting sets or resets one setting of a topic, and leaves the others.
func (v *visit) alterSetting() error {
	s, others, err := v.chosenSetting()
	if err != nil {
		return err
	}
	page, edit, err := v.planSetting(s, others)
	if err != nil {
		return err
	}
	if page.HasSideEffects() && v.text("allow-loss") == "" {
		page.Mistake = "Nothing was changed, because this also removes data. Accept that below."
	}
	if page.Mistake != "" {
		return v.show("setting", "topics", edit.topic, page)
	}

	if err := kafkaops.AlterTopicConfigs(v.ctx, v.here, edit.topic, edit.set, edit.unset, false); err != nil {
		return v.show("setting", "topics", edit.topic, settingPage{setting: s, Mistake: kafkaops.Reason(err)})
	}
	if s.Name == config.TableEnable && v.console.cfg.Admin != nil {
		return v.redirect(link("topics/" + edit.topic + "/table"))
	}
	return v.redirect(link("topics/"+edit.topic+"/settings", "done", "changed"))
}
