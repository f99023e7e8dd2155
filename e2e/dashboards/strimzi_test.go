//go:build e2e

package dashboards

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
)

// These select what the queries of Strimzi's dashboards select, or group by. All but those on
// topic, partition and consumergroup are labels of the target.
const (
	ofCluster   = `namespace="prod", strimzi_io_cluster="shop"`
	ofBroker    = ofCluster + `, kubernetes_pod_name=~"shop-.*"`
	ofContainer = `namespace="prod", pod=~"shop-.*", container="kafka"`
	ofTopic     = ofBroker + `, topic="orders"`
	ofPartition = ofTopic + `, partition="2"`
)

// readByStrimzi has the metrics that strimzi-kafka.json and strimzi-kafka-exporter.json read, by
// their labels. Both are in examples/metrics/grafana-dashboards of strimzi/strimzi-kafka-operator:
// the first as of commit 53cadf82, the second as of 15585fc4.
var readByStrimzi = map[string][]string{
	ofCluster: {
		"kafka_broker_info",
		"kafka_controller_controllerstats_uncleanleaderelections_total",
		"kafka_controller_kafkacontroller_activecontrollercount",
		"kafka_controller_kafkacontroller_offlinepartitionscount",
		"kafka_server_replicamanager_leadercount",
		"kafka_server_replicamanager_partitioncount",
		"kafka_server_replicamanager_underreplicatedpartitions",
		"kubelet_volume_stats_available_bytes",
	},
	ofContainer: {"container_cpu_usage_seconds_total", "container_memory_usage_bytes", "process_open_fds"},
	ofBroker: {
		"jvm_gc_collection_seconds_count",
		"jvm_gc_collection_seconds_sum",
		"jvm_memory_bytes_used",
		"jvm_threads_current",
		"kafka_network_socketserver_networkprocessoravgidle_percent",
		"kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
		"kafka_server_kafkaserver_linux_disk_read_bytes",
		"kafka_server_kafkaserver_linux_disk_write_bytes",
		"kafka_server_socket_server_metrics_connection_count",
	},
	ofTopic: {
		"kafka_cluster_partition_atminisr",
		"kafka_cluster_partition_replicascount",
		"kafka_cluster_partition_underminisr",
		"kafka_server_brokertopicmetrics_bytesin_total",
		"kafka_server_brokertopicmetrics_bytesout_total",
		"kafka_server_brokertopicmetrics_failedfetchrequests_total",
		"kafka_server_brokertopicmetrics_failedproducerequests_total",
		"kafka_server_brokertopicmetrics_messagesin_total",
		"kafka_server_brokertopicmetrics_totalfetchrequests_total",
		"kafka_server_brokertopicmetrics_totalproducerequests_total",
		"kafka_topic_partition_in_sync_replica",
		"kafka_topic_partition_leader_is_preferred",
		"kafka_topic_partition_replicas",
		"kafka_topic_partition_under_replicated_partition",
		"kafka_topic_partitions",
	},
	ofPartition: {"kafka_log_log_size", "kafka_topic_partition_current_offset", "kafka_topic_partition_oldest_offset"},

	ofPartition + `, consumergroup="billing"`: {"kafka_consumergroup_current_offset", "kafka_consumergroup_lag"},
}

// quoted matches a name or a pattern in the docs.
var quoted = regexp.MustCompile("`([^`]+)`")

// lackedByTheDocs returns the patterns of the metrics that docs/metrics.md says Varve has not.
func lackedByTheDocs(t *testing.T) (patterns []string) {
	text, err := os.ReadFile(filepath.Join(testcluster.Root(t), "docs/metrics.md"))
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## Panels that stay empty\n")
	section, _, _ = strings.Cut(section, "\n## ")

	for line := range strings.Lines(section) {
		if cells := strings.Split(line, " | "); len(cells) == 3 {
			for _, found := range quoted.FindAllStringSubmatch(cells[1], -1) {
				patterns = append(patterns, found[1])
			}
		}
	}
	return patterns
}

// awaitStrimzi waits until each selector of Strimzi's has a series, unless the docs say that Varve
// lacks the metric. Then it must have none.
func (p prometheus) awaitStrimzi(t *testing.T) {
	t.Helper()
	lacked := lackedByTheDocs(t)
	want := map[string]string{}
	for labels, names := range readByStrimzi {
		for _, name := range names {
			isLacked := slices.ContainsFunc(lacked, func(pattern string) bool {
				matches, err := path.Match(pattern, name)
				must(t, err)
				return matches
			})
			if isLacked {
				want[name] = "[]"
				continue
			}
			want[fmt.Sprintf("group(%s{%s})", name, labels)] = "[1]"
		}
	}
	p.await(t, want)
}

// remote returns the sum over all brokers of one of KIP-405's metrics, for the topic history.
func remote(name string) string {
	return `sum(kafka_server_brokertopicmetrics_remote` + name + `{topic="history"})`
}

// historyBytes is the size of the batches that the shop has written to history's leader.
const historyBytes = `max(kafka_server_brokertopicmetrics_bytesin_total{topic="history"})`

// numbersOfTheArchive hold when only the bucket has history, and nobody has read it. They leave
// room for a busy machine, on which the ten records are several segments, or an upload is repeated.
var numbersOfTheArchive = map[string]string{
	// The size includes the small indexes of the segments.
	"count(0 < " + remote("logsizebytes") + " - " + historyBytes + " < 5000)": "[1]",
	"count(1 <= " + remote("logmetadatacount") + " <= 10)":                    "[1]",
	remote("copybytes_total") + " >= bool " + historyBytes:                    "[1]",
	remote("copyrequests_total") + " > bool " + remote("copyerrors_total"):    "[1]",
	remote("fetchrequests_total") + " - " + remote("fetcherrors_total"):       "[0]",

	remote("copylagbytes"):     "[0]",
	remote("copylagsegments"):  "[0]",
	remote("fetchbytes_total"): "[0]",

	// The series without a topic is the total.
	`sum(kafka_server_brokertopicmetrics_remotecopybytes_total{topic=""}) /
		sum(kafka_server_brokertopicmetrics_remotecopybytes_total{topic!=""})`: "[1]",
}

// numbersOfTheAudit hold when a consumer has read history from the bucket.
var numbersOfTheAudit = map[string]string{
	remote("fetchbytes_total") + " >= bool " + historyBytes:                  "[1]",
	remote("fetchrequests_total") + " > bool " + remote("fetcherrors_total"): "[1]",
}
