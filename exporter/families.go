package exporter

import "github.com/prometheus/client_golang/prometheus"

// A family is one metric with all its series.
type family int

// The families get room in this order when varve.metrics.max.series is too small for all of them.
// So those with few series come first, and those that repeat another one's facts last.
const (
	brokers family = iota
	brokerInfo
	topicPartitions
	groupMembers
	groupLagSum
	groupOffsetSum
	groupLagSeconds
	shareDeadLettersFailing
	shareLastLoss
	shareLost
	shareOldest
	shareBacklog

	remoteSize
	remoteSegments
	remoteCopyLagBytes
	remoteCopyLagSegments
	remoteCopyBytes
	remoteCopyRequests
	remoteCopyErrors
	remoteFetchBytes
	remoteFetchRequests
	remoteFetchErrors
	remoteDeleteRequests
	remoteDeleteErrors

	groupLag
	logSize
	partitionEnd
	partitionUnderReplicated
	partitionUnderMinISR
	partitionAtMinISR
	partitionReplicas
	partitionInSync
	partitionLeader
	partitionPreferred
	partitionStart
	groupOffset
	shareInFlight
	shareAwaitingDeadLetter
	shareRedeliveries
	shareAwaitingRedelivery
	shareWindowFull

	replicasCount
	inSyncCount
	underReplicated
	logEnd
	logStart
	logSegments

	familyCount
)

// The labels that families have.
var (
	byTopic          = []string{"topic"}
	byPartition      = []string{"topic", "partition"}
	byGroupTopic     = []string{"consumergroup", "topic"}
	byGroupPartition = []string{"consumergroup", "topic", "partition"}
)

const (
	// remote begins the names that the JMX exporter gives to the metrics of KIP-405.
	remote = "kafka_server_brokertopicmetrics_remote"
	// withTotal ends the help of these metrics.
	withTotal = " The series without the label topic is the total."
)

// definitions say what each family is. A name that ends in _total is a counter's.
var definitions = [familyCount]struct {
	name   string
	labels []string
	help   string
}{
	brokers:         {"kafka_brokers", nil, "Brokers that serve clients."},
	brokerInfo:      {"kafka_broker_info", []string{"id", "address"}, "1 for each broker that serves clients."},
	topicPartitions: {"kafka_topic_partitions", byTopic, "Partitions of a topic."},

	groupMembers: {"kafka_consumergroup_members", []string{"consumergroup"}, "Members of a group."},
	groupOffset:  {"kafka_consumergroup_current_offset", byGroupPartition, "Offset that a group has committed."},
	groupOffsetSum: {"kafka_consumergroup_current_offset_sum", byGroupTopic,
		"Sum of the offsets that a group has committed in a topic."},
	groupLag: {"kafka_consumergroup_lag", byGroupPartition,
		"Offsets between the one that a group has committed and the high watermark."},
	groupLagSum: {"kafka_consumergroup_lag_sum", byGroupTopic,
		"Lag of a group in those partitions of a topic whose leaders answer."},
	groupLagSeconds: {"varve_group_lag_seconds", byGroupPartition,
		"Age of the first batch of records that a group has not committed. 0: there is none."},

	shareBacklog: {"varve_share_group_backlog", byGroupPartition,
		"Offsets in the log that a share group has not finished."},
	shareOldest: {"varve_share_group_oldest_record_age_seconds", byGroupPartition,
		"Age of the first batch with a record that a share group has not finished. 0: there is none."},
	shareInFlight: {"varve_share_group_in_flight", byGroupPartition, "Records that members of a share group hold."},
	shareAwaitingRedelivery: {"varve_share_group_awaiting_redelivery", byGroupPartition,
		"Records that were released or timed out, and will be delivered again."},
	shareRedeliveries: {"varve_share_group_redeliveries_total", byGroupPartition,
		"Deliveries of records that were delivered before."},
	shareAwaitingDeadLetter: {"varve_share_group_awaiting_dead_letter", byGroupPartition,
		"Records whose dead letters are not written yet."},
	shareWindowFull: {"varve_share_group_window_full", byGroupPartition,
		"1 if no new record is delivered because share.partition.max.record.locks are unfinished."},
	shareLost: {"varve_share_group_lost_records_total", []string{"consumergroup", "topic", "partition", "reason"},
		"Records that ended neither accepted nor as dead letters. A reason has a series from its first loss on."},
	shareLastLoss: {"varve_share_group_last_loss_timestamp_seconds", byGroupPartition,
		"When records last expired, or reached the delivery limit without dead letters. No series: never."},
	shareDeadLettersFailing: {"varve_share_group_dead_letters_failing", byGroupPartition,
		"1 if the last attempt to write dead letters has failed."},

	partitionEnd:      {"kafka_topic_partition_current_offset", byPartition, "High watermark of a partition."},
	partitionStart:    {"kafka_topic_partition_oldest_offset", byPartition, "First offset, on disk or in the bucket."},
	partitionLeader:   {"kafka_topic_partition_leader", byPartition, "Id of the broker that leads a partition."},
	partitionReplicas: {"kafka_topic_partition_replicas", byPartition, "Replicas of a partition."},
	partitionInSync:   {"kafka_topic_partition_in_sync_replica", byPartition, "Replicas that are in sync."},
	partitionPreferred: {"kafka_topic_partition_leader_is_preferred", byPartition,
		"1 if the first replica of a partition leads it."},
	partitionUnderReplicated: {"kafka_topic_partition_under_replicated_partition", byPartition,
		"1 if some replica of a partition is not in sync."},

	replicasCount:   {"kafka_cluster_partition_replicascount", byPartition, "Replicas of a partition."},
	inSyncCount:     {"kafka_cluster_partition_insyncreplicascount", byPartition, "Replicas that are in sync."},
	underReplicated: {"kafka_cluster_partition_underreplicated", byPartition, "1 if some replica is not in sync."},
	partitionUnderMinISR: {"kafka_cluster_partition_underminisr", byPartition,
		"1 if fewer replicas are in sync than min.insync.replicas: acks=all is refused."},
	partitionAtMinISR: {"kafka_cluster_partition_atminisr", byPartition,
		"1 if exactly min.insync.replicas replicas are in sync."},

	logSize:     {"kafka_log_log_size", byPartition, "Bytes of a replica on this broker's disk."},
	logSegments: {"kafka_log_log_numlogsegments", byPartition, "Segments of a replica on this broker's disk."},
	logStart:    {"kafka_log_log_logstartoffset", byPartition, "First offset of this broker's replica."},
	logEnd:      {"kafka_log_log_logendoffset", byPartition, "Offset that this broker's replica appends next."},

	remoteSize: {remote + "logsizebytes", byTopic,
		"Bytes that the bucket has of the partitions led here." + withTotal},
	remoteSegments: {remote + "logmetadatacount", byTopic,
		"Live segments of the partitions led here." + withTotal},
	remoteCopyLagBytes: {remote + "copylagbytes", byTopic,
		"Bytes of sealed segments that are not in the bucket yet." + withTotal},
	remoteCopyLagSegments: {remote + "copylagsegments", byTopic,
		"Sealed segments that are not in the bucket yet." + withTotal},
	remoteCopyBytes:    {remote + "copybytes_total", byTopic, "Bytes of segments that were uploaded." + withTotal},
	remoteCopyRequests: {remote + "copyrequests_total", byTopic, "Uploads, failed ones included." + withTotal},
	remoteCopyErrors:   {remote + "copyerrors_total", byTopic, "Uploads that failed." + withTotal},
	remoteFetchBytes: {remote + "fetchbytes_total", byTopic,
		"Bytes of records that were served from the bucket's segments." + withTotal},
	remoteFetchRequests: {remote + "fetchrequests_total", byTopic,
		"Reads of the bucket's segments that were served, or failed." + withTotal},
	remoteFetchErrors: {remote + "fetcherrors_total", byTopic,
		"Reads from the bucket or the manifest that failed." + withTotal},
	remoteDeleteRequests: {remote + "deleterequests_total", byTopic,
		"Segments that this broker tried to delete from the bucket." + withTotal},
	remoteDeleteErrors: {remote + "deleteerrors_total", byTopic,
		"Segments that this broker could not delete from the bucket." + withTotal},
}

// descs are the definitions as Prometheus takes them.
var descs = func() (all [familyCount]*prometheus.Desc) {
	for f, d := range definitions {
		all[f] = prometheus.NewDesc(d.name, d.help, d.labels, nil)
	}
	return all
}()

// These two are about the exporter itself, and do not count towards the limit.
var (
	leftOutDesc = prometheus.NewDesc("varve_exporter_left_out_series",
		"Series of a metric that this scrape lacks because of varve.metrics.max.series.", []string{"metric"}, nil)
	surveyFailedDesc = prometheus.NewDesc("varve_exporter_lag_incomplete",
		"1 if the lag of some groups is not known, because Postgres, a leader or a disk did not answer.", nil, nil)
)
