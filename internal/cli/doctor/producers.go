package doctor

import (
	"context"
	"slices"
	"strings"

	"varve/internal/admin"
	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
)

// checkProducers asks the brokers whom replication through the bucket holds back. Without such topics it says nothing.
func (d *doctor) checkProducers(ctx context.Context) []Diagnosis {
	im, err := d.image()
	if err != nil || health.CountViaBucket(im) == 0 { // checkTopics reports the error
		return nil
	}
	return diagnoseProducers(admin.ReplicationFacts(ctx, d.config(), im))
}

// diagnoseProducers returns a diagnosis for each cause that brokers report. failed says why some broker is missing.
func diagnoseProducers(brokers []health.ReplicationFacts, failed error) (all []Diagnosis) {
	warn := func(found, why, do string) {
		all = append(all, Diagnosis{Subject: "producers", Status: DiagnosisWarning, Found: found, Why: why, Do: do,
			See: "docs/replication.md#set-up-producers"})
	}

	small, onePartition := slowProducers(brokers)
	if len(onePartition) > 0 {
		warn("five requests at a time wait for the bucket, with one partition each: "+strings.Join(onePartition, ", "),
			"such a producer, as librdkafka with idempotence, serves at most 20 partitions a second on a broker, "+
				"whatever its batches hold. With many partitions, records wait for seconds, or time out",
			"give it at most 4 partitions on each broker, or sticky.partitioning.linger.ms=1000 if its records have "+
				"no keys. Else use Java or franz-go, or set enable.idempotence=false if a retry may double or "+
				"reorder records")
	}
	if len(small) > 0 {
		warn("five small requests at a time wait for the bucket: "+strings.Join(small, ", "),
			"such a producer sends at most 20 requests a second to a broker, however many records it has",
			"give it the settings that docs/replication.md has for its client: larger batches, unless it is librdkafka")
	}

	switch {
	case len(all) > 0:
	case failed != nil:
		warn("not looked at: "+textfmt.OneLine(failed), "the bucket's latency may hold some back",
			"run this command again while all brokers run")
	default:
		all = []Diagnosis{{Subject: "producers", Status: DiagnosisOK, Found: "the bucket has held none back lately"}}
	}
	return all
}

// slowProducers returns in order the clients that are held back by small requests, and by one partition in each. If
// brokers differ, the second counts: those up to 0.5.0 know only the first.
func slowProducers(brokers []health.ReplicationFacts) (small, onePartition []string) {
	for _, facts := range brokers {
		small = append(small, facts.SlowProducers...)
		onePartition = append(onePartition, facts.OnePartitionProducers...)
	}
	small = slices.DeleteFunc(small, func(name string) bool { return slices.Contains(onePartition, name) })

	slices.Sort(small)
	slices.Sort(onePartition)
	return slices.Compact(small), slices.Compact(onePartition)
}
