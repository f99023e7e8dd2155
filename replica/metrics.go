package replica

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

type metrics struct {
	recoveries prometheus.Counter
	unclean    prometheus.Counter // the same under Kafka's name

	isrShrinks, isrExpands prometheus.Counter
	replicationBytesIn     prometheus.Counter
	bucketBytesIn          prometheus.Counter
	fetcherFailures        prometheus.Counter
	bootstraps             prometheus.Counter
}

// newMetrics registers the metrics of the room; reg may be nil.
func newMetrics(reg prometheus.Registerer) *metrics {
	f := promauto.With(reg)
	return &metrics{
		recoveries: f.NewCounter(prometheus.CounterOpts{Name: "varve_replica_unclean_recoveries_total",
			Help: "Partitions rebuilt after an unclean election."}),
		unclean: f.NewCounter(prometheus.CounterOpts{
			Name: "kafka_controller_controllerstats_uncleanleaderelections_total",
			Help: "Unclean elections. The new leader counts each when it has rebuilt the partition."}),
		isrShrinks: f.NewCounter(prometheus.CounterOpts{Name: "kafka_server_replicamanager_isrshrinks_total",
			Help: "Changes of an in-sync set, made by its leader, that take a replica out."}),
		isrExpands: f.NewCounter(prometheus.CounterOpts{Name: "kafka_server_replicamanager_isrexpands_total",
			Help: "Changes of an in-sync set, made by its leader, that take a replica in."}),
		replicationBytesIn: f.NewCounter(prometheus.CounterOpts{
			Name: "kafka_server_brokertopicmetrics_replicationbytesin_total",
			Help: "Bytes of record batches fetched from leaders."}),
		bucketBytesIn: f.NewCounter(prometheus.CounterOpts{Name: "varve_replication_bucket_bytes_total",
			Help: "Bytes of record batches that followers have read from the bucket instead of their leaders."}),
		fetcherFailures: f.NewCounter(prometheus.CounterOpts{Name: "varve_replica_fetcher_failures_total",
			Help: "Connections to leaders that failed or broke."}),
		bootstraps: f.NewCounter(prometheus.CounterOpts{Name: "varve_replica_bootstraps_total",
			Help: "Replicas that were begun anew where the bucket ends, or where their leader's local log begins."}),
	}
}
