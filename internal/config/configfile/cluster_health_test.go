package configfile

import (
	"fmt"
	"testing"
)

// TestKafkaVariables: who comes with the environment of Kafka's images learns what to write.
func TestKafkaVariables(t *testing.T) {
	got := fmt.Sprint(KafkaVariables([]string{"KAFKA_CFG_LOG_RETENTION_MS=1", "KAFKA_BROKER_ID=1", "KAFKA_LOG_DIRS=/a",
		"VARVE_LOG_DIRS=/a", "KAFKA_PORT=tcp://10.0.0.1:9092", "KAFKA_HOME=/opt", "KAFKA_SSL_KEY_PASSWORD=hunter2",
		"KAFKA_ZOOKEEPER_CONNECT=z"}))
	want := "[KAFKA_BROKER_ID is not read; write VARVE_NODE_ID " +
		"KAFKA_CFG_LOG_RETENTION_MS is not read; write VARVE_LOG_RETENTION_MS " +
		"KAFKA_SSL_KEY_PASSWORD is not read; write VARVE_SSL_KEY_PASSWORD " +
		"KAFKA_ZOOKEEPER_CONNECT is not read; leave it out: the metadata is in Postgres (varve.metadata.url)]"
	if got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}
