package server

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topicResource  = kmsg.ConfigResourceTypeTopic
	brokerResource = kmsg.ConfigResourceTypeBroker
)

type configEntry = kmsg.DescribeConfigsResponseResourceConfig

func describeConfigs(p *peer, kind kmsg.ConfigResourceType, name string, names ...string) (map[string]configEntry,
	int16) {
	p.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = true
	req.IncludeDocumentation = true
	res := kmsg.NewDescribeConfigsRequestResource()
	res.ResourceType = kind
	res.ResourceName = name
	res.ConfigNames = names
	req.Resources = append(req.Resources, res)

	got := ask[*kmsg.DescribeConfigsResponse](p, req, 4).Resources[0]
	entries := map[string]configEntry{}
	for _, c := range got.Configs {
		entries[c.Name] = c
	}
	return entries, got.ErrorCode
}

type configOp struct {
	name  string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

const (
	opSet      = kmsg.IncrementalAlterConfigOpSet
	opDelete   = kmsg.IncrementalAlterConfigOpDelete
	opAppend   = kmsg.IncrementalAlterConfigOpAppend
	opSubtract = kmsg.IncrementalAlterConfigOpSubtract
)

func alterConfigs(p *peer, kind kmsg.ConfigResourceType, name string, ops ...configOp) int16 {
	p.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType = kind
	res.ResourceName = name

	for _, o := range ops {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name = o.name
		c.Op = o.op
		c.Value = o.value
		res.Configs = append(res.Configs, c)
	}
	req.Resources = append(req.Resources, res)
	return ask[*kmsg.IncrementalAlterConfigsResponse](p, req, 1).Resources[0].ErrorCode
}

func ptr(s string) *string { return &s }

// TestTopicConfigs follows one topic's configuration through set, append, subtract, delete and
// replacement, with the sources that tools show.
func TestTopicConfigs(t *testing.T) {
	c := startCluster(t, map[string]string{"log.segment.bytes": "104857600"})
	p := dial(t, c.addr)
	create(p, false, topicRequest("wire", 1, 1))

	all, code := describeConfigs(p, topicResource, "wire")
	checkCode(t, "describe", code, nil, nil)
	if e := all["segment.bytes"]; *e.Value != "104857600" || e.Source != kmsg.ConfigSourceStaticBrokerConfig ||
		e.ConfigSynonyms[0].Name != "log.segment.bytes" {
		t.Errorf("segment.bytes from the broker's file: %+v", e)
	}
	if e := all["cleanup.policy"]; *e.Value != "delete" || e.Source != kmsg.ConfigSourceDefaultConfig ||
		e.ConfigType != kmsg.ConfigTypeList || *e.Documentation == "" {
		t.Errorf("cleanup.policy by default: %+v", e)
	}

	for _, step := range []struct {
		what  string
		op    configOp
		code  error
		name  string
		value string
	}{
		{"set", configOp{"retention.bytes", opSet, ptr("1000000")}, nil, "retention.bytes", "1000000"},
		{"append", configOp{"cleanup.policy", opAppend, ptr("compact")}, nil, "cleanup.policy", "delete,compact"},
		{"append again", configOp{"cleanup.policy", opAppend, ptr("compact")}, nil, "cleanup.policy", "delete,compact"},
		{"subtract", configOp{"cleanup.policy", opSubtract, ptr("compact")}, nil, "cleanup.policy", "delete"},
		{"append to a number", configOp{"retention.ms", opAppend, ptr("5")}, kerr.InvalidConfig, "retention.ms",
			*all["retention.ms"].Value},
		{"no number", configOp{"retention.ms", opSet, ptr("soon")}, kerr.InvalidConfig, "retention.ms",
			*all["retention.ms"].Value},
		{"null", configOp{"retention.ms", opSet, nil}, kerr.InvalidRequest, "retention.ms", *all["retention.ms"].Value},
		{"unknown operation", configOp{"retention.ms", 9, ptr("1")}, kerr.InvalidRequest, "retention.ms",
			*all["retention.ms"].Value},
		{"unknown config", configOp{"no.such.config", opSet, ptr("1")}, kerr.InvalidConfig, "retention.ms",
			*all["retention.ms"].Value},
		{"delete", configOp{"retention.bytes", opDelete, nil}, nil, "retention.bytes", "-1"},
	} {
		checkCode(t, step.what, alterConfigs(p, topicResource, "wire", step.op), step.code, nil)
		now, _ := describeConfigs(p, topicResource, "wire", step.name)
		if len(now) != 1 || *now[step.name].Value != step.value {
			t.Errorf("after %s: %+v, want %s", step.what, now, step.value)
		}
	}

	both := []configOp{{"retention.ms", opSet, ptr("1")}, {"retention.ms", opDelete, nil}}
	checkCode(t, "one config twice", alterConfigs(p, topicResource, "wire", both...), kerr.InvalidRequest, nil)
	checkCode(t, "unknown topic", alterConfigs(p, topicResource, "nowhere", both[0]), kerr.UnknownTopicOrPartition, nil)
	_, code = describeConfigs(p, topicResource, "nowhere")
	checkCode(t, "describe an unknown topic", code, kerr.UnknownTopicOrPartition, nil)
	_, code = describeConfigs(p, 99, "x")
	checkCode(t, "unknown resource type", code, kerr.InvalidRequest, nil)

	// AlterConfigs replaces all that is set.
	replace := kmsg.NewPtrAlterConfigsRequest()
	res := kmsg.NewAlterConfigsRequestResource()
	res.ResourceType = topicResource
	res.ResourceName = "wire"
	rc := kmsg.NewAlterConfigsRequestResourceConfig()
	rc.Name = "retention.ms"
	rc.Value = ptr("1234")
	res.Configs = append(res.Configs, rc)
	replace.Resources = append(replace.Resources, res)
	checkCode(t, "replace", ask[*kmsg.AlterConfigsResponse](p, replace, 2).Resources[0].ErrorCode, nil, nil)
	now, _ := describeConfigs(p, topicResource, "wire")
	if e := now["retention.ms"]; *e.Value != "1234" || e.Source != kmsg.ConfigSourceDynamicTopicConfig {
		t.Errorf("after the replacement: %+v", e)
	}
	if e := now["cleanup.policy"]; e.Source != kmsg.ConfigSourceDefaultConfig {
		t.Errorf("what the replacement does not name is still set: %+v", e)
	}
}

// TestGroupSettings are taken as those of topics are: only lists have items, and blanks around a
// value do not count.
func TestGroupSettings(t *testing.T) {
	p := dial(t, startCluster(t, nil).addr)
	const session = "consumer.session.timeout.ms"
	checkCode(t, "append to a number", alterConfigs(p, groupConfigResource, "g",
		configOp{session, opAppend, ptr("50000")}), kerr.InvalidConfig, nil)
	checkCode(t, "subtract from a number", alterConfigs(p, groupConfigResource, "g",
		configOp{session, opSubtract, ptr("45000")}), kerr.InvalidConfig, nil)

	checkCode(t, "set with blanks", alterConfigs(p, groupConfigResource, "g", configOp{session, opSet, ptr(" 50000 ")}),
		nil, nil)
	now, _ := describeConfigs(p, groupConfigResource, "g")
	if got := *now[session].Value; got != "50000" {
		t.Errorf("%s is %q after it was set to 50000", session, got)
	}
}

// TestSettingsThatMirrorMakerCopies are those that can be written and have been set: Kafka, where
// they go, must know them all. Varve's own can be set all the same.
func TestSettingsThatMirrorMakerCopies(t *testing.T) {
	p := dial(t, startCluster(t, nil).addr)
	made := create(p, false, topicRequest("orders", 1, 1, "retention.ms=-1", "varve.upload.max.age.ms=60000"))[0]
	for _, c := range made.Configs {
		prefix, _, _ := strings.Cut(c.Name, ".")
		if own := prefix == "varve" || prefix == "errors" || prefix == "confluent"; c.ReadOnly != own {
			t.Errorf("CreateTopics: %s is read-only: %v", c.Name, c.ReadOnly)
		}
	}

	checkCode(t, "set", alterConfigs(p, topicResource, "orders",
		configOp{"varve.upload.max.age.ms", opSet, ptr("70000")}), nil, nil)
	all, _ := describeConfigs(p, topicResource, "orders")
	if got := *all["varve.upload.max.age.ms"].Value; got != "70000" {
		t.Errorf("varve.upload.max.age.ms is %s after it was set", got)
	}

	var copied []string
	for name, c := range all {
		if !c.ReadOnly && c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			copied = append(copied, name)
		}
	}
	if len(copied) != 1 || copied[0] != "retention.ms" {
		t.Errorf("copied: %v", copied)
	}
}

// TestBrokerConfigs: what kafka-ui asks is there; dynamic settings show with their source; fixed
// ones cannot be changed.
func TestBrokerConfigs(t *testing.T) {
	t.Parallel()
	const secret = "hunter2"
	c := startCluster(t, map[string]string{"varve.metadata.url": "postgres://varve:" + secret + "@db/varve",
		"varve.bucket.url": "s3://key:" + secret + "@logs", "log.retention.ms": "5000"})
	p := dial(t, c.addr)

	all, code := describeConfigs(p, brokerResource, "1")
	checkCode(t, "describe", code, nil, nil)
	for _, name := range []string{"inter.broker.protocol.version", "delete.topic.enable", "node.id", "log.retention.ms",
		"min.insync.replicas"} {
		if _, ok := all[name]; !ok {
			t.Errorf("no %s", name)
		}
	}
	if e := all["node.id"]; *e.Value != "1" || !e.ReadOnly || e.Source != kmsg.ConfigSourceStaticBrokerConfig {
		t.Errorf("node.id: %+v", e)
	}

	for name, want := range map[string]error{"9": kerr.InvalidRequest, "nine": kerr.InvalidRequest, "": nil} {
		_, code = describeConfigs(p, brokerResource, name)
		checkCode(t, "broker "+name, code, want, nil)
	}

	// A setting for one broker goes before one for all, and that before the file.
	checkCode(t, "set for all", alterConfigs(p, brokerResource, "", configOp{"log.retention.ms", opSet, ptr("1000")}),
		nil, nil)
	now, _ := describeConfigs(p, brokerResource, "1", "log.retention.ms")
	if e := now["log.retention.ms"]; *e.Value != "1000" || e.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig {
		t.Errorf("set for all: %+v", e)
	}

	checkCode(t, "set for one", alterConfigs(p, brokerResource, "1", configOp{"log.retention.ms", opSet, ptr("2000")}),
		nil, nil)
	now, _ = describeConfigs(p, brokerResource, "1", "log.retention.ms")
	if e := now["log.retention.ms"]; *e.Value != "2000" || e.Source != kmsg.ConfigSourceDynamicBrokerConfig ||
		len(e.ConfigSynonyms) != 3 ||
		*e.ConfigSynonyms[2].Value != "5000" || e.ConfigSynonyms[2].Source != kmsg.ConfigSourceStaticBrokerConfig {
		t.Errorf("set for one: %+v", e)
	}

	checkCode(t, "fixed", alterConfigs(p, brokerResource, "1", configOp{"node.id", opSet, ptr("2")}),
		kerr.InvalidRequest, nil)
	checkCode(t, "unknown", alterConfigs(p, brokerResource, "1", configOp{"no.such", opSet, ptr("2")}),
		kerr.InvalidConfig, nil)

	group, code := describeConfigs(p, groupConfigResource, "g")
	if e := group["consumer.session.timeout.ms"]; code != 0 || e.Value == nil || *e.Value != "45000" || e.ReadOnly {
		t.Errorf("of a group: %+v, %d", group, code)
	}
	checkCode(t, "set for a group", alterConfigs(p, groupConfigResource, "g",
		configOp{"consumer.session.timeout.ms", opSet, ptr("50000")}), nil, nil)
	group, _ = describeConfigs(p, groupConfigResource, "g")
	if e := group["consumer.session.timeout.ms"]; *e.Value != "50000" || e.Source != groupConfigSource ||
		len(e.ConfigSynonyms) != 2 {
		t.Errorf("set for a group: %+v", e)
	}
	checkCode(t, "a session shorter than a heartbeat", alterConfigs(p, groupConfigResource, "g",
		configOp{"consumer.session.timeout.ms", opSet, ptr("5000")}), kerr.InvalidConfig, nil)
	checkCode(t, "unknown of a group", alterConfigs(p, groupConfigResource, "g",
		configOp{"retention.ms", opSet, ptr("5000")}), kerr.InvalidConfig, nil)

	// No value that is a secret shows, nor does a synonym of one.
	for name, e := range all {
		shown := []*string{e.Value}
		for _, s := range e.ConfigSynonyms {
			shown = append(shown, s.Value)
		}
		for _, v := range shown {
			if v != nil && (e.ConfigType == kmsg.ConfigTypePassword || strings.Contains(*v, secret)) {
				t.Errorf("%s shows a secret: %s", name, *v)
			}
		}
	}
}

// TestNoLimitIsKeptAsMinusOne: brokers of the first release take no other negative number, and
// would delete by their own default. They may run beside this one.
func TestNoLimitIsKeptAsMinusOne(t *testing.T) {
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	check := func(when string, kind kmsg.ConfigResourceType, resource, name string) {
		t.Helper()
		if now, _ := describeConfigs(p, kind, resource); *now[name].Value != "-1" {
			t.Errorf("%s: %s is kept as %s", when, name, *now[name].Value)
		}
	}

	req := topicRequest("endless", 1, 1)
	req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "retention.bytes", Value: ptr("-2")})
	made := create(p, false, req)[0]
	checkCode(t, "create", made.ErrorCode, nil, made.ErrorMessage)
	check("created", topicResource, "endless", "retention.bytes")

	for _, r := range []struct {
		kind           kmsg.ConfigResourceType
		resource, name string
	}{{topicResource, "endless", "retention.bytes"}, {brokerResource, "", "log.retention.bytes"}} {
		for _, value := range []string{"5", "-9223372036854775808"} {
			checkCode(t, r.name, alterConfigs(p, r.kind, r.resource, configOp{r.name, opSet, &value}), nil, nil)
		}
		check("altered", r.kind, r.resource, r.name)
	}
}

// TestBlanksInSettings: CreateTopics answers with what was written, as Kafka does; what is kept and
// described is clean.
func TestBlanksInSettings(t *testing.T) {
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	given := map[string]string{"retention.ms": " 1000 ", "cleanup.policy": " compact , delete ",
		"preallocate": " TRUE "}
	req := topicRequest("blanks", 1, 1)
	for name, value := range given {
		rc := kmsg.NewCreateTopicsRequestTopicConfig()
		rc.Name = name
		rc.Value = &value
		req.Configs = append(req.Configs, rc)
	}

	made := create(p, false, req)[0]
	checkCode(t, "create", made.ErrorCode, nil, made.ErrorMessage)
	for _, e := range made.Configs {
		if want, ok := given[e.Name]; ok && *e.Value != want {
			t.Errorf("created with %s=%q, want %q", e.Name, *e.Value, want)
		}
	}

	checkCode(t, "alter", alterConfigs(p, topicResource, "blanks", configOp{"retention.bytes", opSet, ptr(" 77 ")}),
		nil, nil)
	now, _ := describeConfigs(p, topicResource, "blanks")
	for name, want := range map[string]string{"retention.ms": "1000", "cleanup.policy": "compact,delete",
		"preallocate": "true", "retention.bytes": "77"} {
		if got := *now[name].Value; got != want {
			t.Errorf("described as %s=%q, want %q", name, got, want)
		}
	}
}

// TestAppendsAtTheSameTime: what several clients add to a list at the same time is all there.
func TestAppendsAtTheSameTime(t *testing.T) {
	t.Parallel()
	c := startCluster(t, nil)
	p := dial(t, c.addr)
	create(p, false, topicRequest("flights", 1, 1))

	const name = "leader.replication.throttled.replicas"
	var wg sync.WaitGroup
	for i := range 8 {
		other := dial(t, c.addr)
		wg.Go(func() {
			if code := alterConfigs(other, topicResource, "flights",
				configOp{name, opAppend, ptr(fmt.Sprintf("0:%d", i))}); code != 0 {
				t.Errorf("append %d: %v", i, kerr.ErrorForCode(code))
			}
		})
	}

	wg.Wait()
	entries, _ := describeConfigs(p, topicResource, "flights", name)
	if got := strings.Split(*entries[name].Value, ","); len(got) != 8 {
		t.Errorf("%v", got)
	}
}
