// Package pipelines holds Varve to "exactly once" as users of Kafka get it: by programs that read
// one topic and write another, and keep their place and their state in the same transactions.
// Kafka's own copier for system tests, Kafka Streams and Flink run as they are published, in
// processes that are killed and started again, while brokers are killed, too.
// Streams and Connect also have to find their state again when a broker has lost its disk.
//
//	make test-pipelines
//	make test-pipelines FLAGS="-run TestCopiers -records 1000000 -timeout 2h"
//
// It needs what `testdata/clients/clients.sh install` and `testdata/kafka/kafka.sh install`
// install.
package pipelines
