package scenario

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/test/testcluster"
)

var askKafka = flag.Bool("kafka", false, "ask the reference Kafka anew which topic settings it takes "+
	"(testdata/kafka/kafka.sh install)")

// A kafkaCluster is a kind of cluster, and the file with what its Kafka says to topicCases: the
// settings, a tab, and true if it takes them.
type kafkaCluster struct {
	name, file string
	properties []string // of the reference Kafka
	varve      map[string]string
}

var kafkaClusters = []kafkaCluster{
	{"without a tier", "testdata/kafka-topics.txt", nil, nil},
	{"with a tier", "testdata/kafka-topics-tiered.txt", []string{"--tiered"},
		map[string]string{"varve.bucket.url": "file:///bucket"}},
}

// TestTopicSettingsAreKafkas: a topic that Kafka would make is made here with the same settings,
// and the other way round. A tool that copies topics (MirrorMaker) goes on without them when they
// are refused: the copy then has the default retention, which deletes what was to be kept for ever.
func TestTopicSettingsAreKafkas(t *testing.T) {
	for _, cluster := range kafkaClusters {
		t.Run(cluster.name, func(t *testing.T) {
			if *askKafka {
				cluster.saveAnswers(t)
			}
			cluster.compareAnswers(t)
		})
	}
}

// takenByVarve are settings that Kafka refuses and that topics have had here: they stay valid.
var takenByVarve = []string{
	`compression.gzip.level="0"`,
	`remote.storage.enable="true" remote.log.copy.disable="true" local.retention.ms="1000"`,
}

// compareAnswers holds what Varve says to topicCases against the answers of Kafka in c.file.
func (c kafkaCluster) compareAnswers(t *testing.T) {
	text, err := os.ReadFile(c.file)
	if err != nil {
		t.Fatal(err)
	}
	b, err := config.NewBroker(c.varve)
	if err != nil {
		t.Fatal(err)
	}

	answers := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range answers {
		quoted, answer, _ := strings.Cut(line, "\t")
		set := parseCase(t, quoted)
		for name, value := range set { // the server cleans what clients give
			if d, ok := config.TopicDef(name); ok {
				set[name] = d.Clean(value)
			}
		}

		err := b.CheckTopic(set)
		if taken := err == nil; taken != (answer == "true") && !(taken && slices.Contains(takenByVarve, quoted)) {
			t.Errorf("%s: Kafka takes it: %s, Varve: %v", quoted, answer, err)
		}
	}
	if len(answers) != len(topicCases()) {
		t.Errorf("%s has %d answers, and there are %d cases: "+
			"go test ./internal/test/scenario -run TestTopicSettingsAreKafkas -kafka", c.file, len(answers),
			len(topicCases()))
	}
}

// TestWhatKafkaRefusesIsNotCopied: Foreign names all settings of a topic that Kafka refuses. Kafka
// accepts the rest.
func TestWhatKafkaRefusesIsNotCopied(t *testing.T) {
	text, err := os.ReadFile("testdata/kafka-topics-tiered.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, quoted := range takenByVarve {
		set := parseCase(t, quoted)
		var copied []string
		for _, setting := range strings.Fields(quoted) {
			if name, _, _ := strings.Cut(setting, "="); !config.Foreign(set, name) {
				copied = append(copied, setting)
			}
		}
		rest := strings.Join(copied, " ")
		if rest == quoted || rest != "" && !strings.Contains(string(text), "\n"+rest+"\ttrue\n") {
			t.Errorf("of %s this is copied, which Kafka refuses: %s", quoted, rest)
		}
	}
	if config.Foreign(map[string]string{"retention.ms": "-1"}, "retention.ms") ||
		!config.Foreign(nil, "varve.upload.max.age.ms") {
		t.Error("a setting of Kafka's is foreign, or one of Varve's is not")
	}
}

// topicCases are settings of a topic as parseCase reads them: every name with values that are
// usual, extreme or odd, and some names together.
func topicCases() []string {
	numbers := []string{"", "-9223372036854775809", "-9223372036854775808", "-2147483649", "-2147483648", "-131073",
		"-131072", "-3", "-2", "-1", "0", "1", "3", "4", "9", "10", "17", "18",
		"22", "23", "1000", "1048575", "1048576", "604800000", "2147483647", "2147483648", "9223372036854775807",
		"9223372036854775808", "+5", " 7 ", "007", "1e3", "1_000", "0x10", "5L", "1.0"}
	doubles := []string{"", "0", "1", "0.5", "-0.1", "1.1", "NaN", "Infinity", "inf", "1e-3", "0.5f", "0.5d", " .5 ",
		"0x1p-1", "0,5", "1e400", "1e-400", "5_0e-2"}
	words := []string{"", " ", ",", "true", "false", "TRUE", " False ", "yes", "1", "none", "delete", "compact",
		"compact,delete", "delete, compact", "delete,delete", "delete,", ",delete", "Delete",
		"delete,none", "producer", "Producer", "uncompressed", "gzip", "zstd", "lz4", "snappy", "CreateTime",
		"LogAppendTime", "createtime", "*", "0:1", "0:1,1:1", "0:1,", "0:1,0:1", "0", "a:b"}
	var out []string
	for _, d := range append(slices.Clone(config.TopicDefs()),
		config.Def{Name: "internal.segment.bytes", Type: config.Int},
		config.Def{Name: "no.such.setting", Type: config.String}) {
		values := numbers
		switch {
		case config.Foreign(nil, d.Name):
			continue
		case d.Type == config.Double:
			values = doubles
		case d.Type == config.Boolean || d.Type == config.String || d.Type == config.List:
			values = words
		}
		for _, value := range values {
			out = append(out, d.Name+"="+strconv.Quote(value))
		}
	}
	return append(out, topicsTogether...)
}

// topicsTogether are settings that depend on each other.
var topicsTogether = []string{
	`remote.storage.enable="false" remote.log.delete.on.disable="true" retention.ms="-1"`, // tiering was switched off
	`remote.storage.enable="true" remote.log.delete.on.disable="true"`,
	`remote.storage.enable="true" remote.log.copy.disable="true"`,
	`remote.storage.enable="true" remote.log.copy.disable="true" local.retention.ms="1000"`,
	`remote.storage.enable="true" remote.log.copy.disable="true" local.retention.ms="-2" local.retention.bytes="-2"`,
	`remote.storage.enable="true" remote.log.copy.disable="true" local.retention.ms="604800000" ` +
		`local.retention.bytes="-1"`,
	`remote.storage.enable="false" remote.log.copy.disable="true"`,
	`remote.storage.enable="true" cleanup.policy="compact"`,
	`remote.storage.enable="true" cleanup.policy="compact,delete"`,
	`remote.storage.enable="true" cleanup.policy=""`,
	`remote.storage.enable="false" cleanup.policy="compact"`,
	`remote.storage.enable="true" retention.ms="-1" local.retention.ms="-1"`,
	`remote.storage.enable="true" retention.ms="1000" local.retention.ms="-1"`,
	`remote.storage.enable="true" retention.ms="1000" local.retention.ms="1000"`,
	`remote.storage.enable="true" retention.ms="1000" local.retention.ms="1001"`,
	`remote.storage.enable="true" retention.ms="1000" local.retention.ms="-2"`,
	`remote.storage.enable="true" retention.bytes="1000" local.retention.bytes="-1"`,
	`remote.storage.enable="true" retention.bytes="1000" local.retention.bytes="1001"`,
	`remote.storage.enable="true" retention.bytes="-1" local.retention.bytes="1001"`,
	`remote.storage.enable="true" local.retention.bytes="0" local.retention.ms="0"`,
	`remote.storage.enable="false" retention.ms="1000" local.retention.ms="1001"`,
	`remote.storage.enable="false" retention.bytes="1000" local.retention.bytes="-1"`,
	`retention.ms="1000" local.retention.ms="1001"`,
	`retention.ms="1000" local.retention.ms="-1"`,
	`retention.bytes="1000" local.retention.bytes="1001"`,
	`cleanup.policy="compact" retention.ms="1000" local.retention.ms="1001"`,
	`min.compaction.lag.ms="9" max.compaction.lag.ms="8"`,
	`min.compaction.lag.ms="9" max.compaction.lag.ms="9"`,
	`cleanup.policy="compact" min.compaction.lag.ms="9" max.compaction.lag.ms="8"`,
	`segment.bytes="1048576" max.message.bytes="2147483647"`,
	`segment.ms="1" segment.jitter.ms="1000"`,
	`segment.bytes="1048576" internal.segment.bytes="100"`,
	`retention.ms="0" retention.bytes="0"`,
	`message.timestamp.type="LogAppendTime" message.timestamp.before.max.ms="0" message.timestamp.after.max.ms="0"`,
	`min.insync.replicas="2147483647"`,
	`unclean.leader.election.enable="true" min.insync.replicas="3"`,
}

// parseCase reads name="value", as Go quotes it, with blanks between several.
func parseCase(t *testing.T, text string) map[string]string {
	t.Helper()
	set := map[string]string{}
	for rest := text; rest != ""; rest = strings.TrimPrefix(rest, " ") {
		name, after, _ := strings.Cut(rest, "=")
		quoted, err := strconv.QuotedPrefix(after)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		set[name], _ = strconv.Unquote(quoted)
		rest = after[len(quoted):]
	}
	return set
}

// saveAnswers has a reference Kafka say which of topicCases it would make a topic with, and writes
// the answers to c.file.
func (c kafkaCluster) saveAnswers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	kafka := testcluster.StartKafka(t, t.TempDir(), c.properties...)
	defer kafka.Kill(t) // nothing of it is kept
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	// One request has a topic for each case, none of which is made.
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	req.TimeoutMillis = 60_000
	cases := topicCases()
	for i, text := range cases {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic = fmt.Sprint("case-", i)
		topic.NumPartitions = 1
		topic.ReplicationFactor = 1
		for name, value := range parseCase(t, text) {
			setting := kmsg.NewCreateTopicsRequestTopicConfig()
			setting.Name = name
			setting.Value = kmsg.StringPtr(value)
			topic.Configs = append(topic.Configs, setting)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		t.Fatal(err)
	}

	// An error other than INVALID_CONFIG says nothing about the settings.
	takes := map[string]bool{}
	for _, topic := range resp.Topics {
		takes[topic.Topic] = topic.ErrorCode == 0
		if !takes[topic.Topic] && topic.ErrorCode != kerr.InvalidConfig.Code {
			t.Errorf("%s: %v: %v", topic.Topic, kerr.ErrorForCode(topic.ErrorCode), topic.ErrorMessage)
		}
	}

	var out strings.Builder
	for i, text := range cases {
		fmt.Fprintf(&out, "%s\t%t\n", text, takes[fmt.Sprint("case-", i)])
	}
	if err := os.WriteFile(c.file, []byte(out.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
