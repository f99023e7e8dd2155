package doctor

import (
	"errors"
	"strings"
	"testing"

	"varve/internal/admin/health"
)

func TestEachSlowProducerGetsTheAdviceThatHelpsIt(t *testing.T) {
	t.Parallel()
	all := diagnoseProducers([]health.ReplicationFacts{
		{SlowProducers: []string{"java", "rdkafka"}, OnePartitionProducers: []string{"rdkafka"}},
		{SlowProducers: []string{"java", "rdkafka"}}, // an older broker
	}, nil)
	if len(all) != 2 {
		t.Fatalf("the diagnoses are %+v", all)
	}

	turns, small := all[0], all[1]
	if !strings.HasSuffix(turns.Found, ": rdkafka") || strings.Contains(turns.Do, "batches") {
		t.Errorf("the first is %+v", turns)
	}
	for _, choice := range []string{"4 partitions", "sticky.partitioning.linger.ms=1000", "enable.idempotence=false"} {
		if !strings.Contains(turns.Do, choice) {
			t.Errorf("%q lacks %q", turns.Do, choice)
		}
	}
	if !strings.HasSuffix(small.Found, ": java") || !strings.Contains(small.Do, "larger batches") {
		t.Errorf("the second is %+v", small)
	}
}

func TestProducersAreFineOnlyIfAllBrokersSaySo(t *testing.T) {
	t.Parallel()
	quiet := []health.ReplicationFacts{{}}
	all := diagnoseProducers(quiet, nil)
	if len(all) != 1 || all[0].Status != DiagnosisOK {
		t.Errorf("with all brokers: %+v", all)
	}
	all = diagnoseProducers(quiet, errors.New("broker 2: refused"))
	if len(all) != 1 || all[0].Status != DiagnosisWarning {
		t.Errorf("without one: %+v", all)
	}
}
