// Command bench measures Varve and a real Apache Kafka in turns on this machine. The method is in
// docs/benchmarks.md, and the other measures are in docs/internals/testing.md.
//
//	make bench        the measures of docs/benchmarks.md, which it writes
//	go run ./bench -list
//	go run ./bench -measures headline
//	go run ./bench -measures search -pairs 1
//	go run ./bench -compare OLD,NEW
//
// The client (client.go) speaks the protocol on plain sockets and sends frames that were built
// beforehand, so that a client library is never the limit. Broker CPU is read from /proc/PID/stat
// around the measured part only. Postgres, which no record passes through, is counted in sustained
// loads, and where a measure says so. Two sustained loads have real clients (sustained_clients.go).
//
// A sustained load has brokers of its own (sustained.go), and a quick form that compares binaries
// (compare.go). Shorter loads share brokers that stay warm (deployment.go). Other measures start a
// fresh broker for each run, or two side by side where a few percent have to show (turns.go).
//
// The measures of clusters (clustered.go) run three brokers of one system at a time: of Varve with
// a Postgres and a file:// bucket, of Kafka as brokers and controllers at once. Every topic's
// assignment is given, so that all systems lead and follow alike. Gaps are measured by a prober
// (prober.go, lane.go, view.go) whose pauses are the same for all. pgload needs psql.
//
// The measures of a long history (history.go) share one cluster, whose million segments are made up
// by internal/test/aged. They count the CPU of Postgres, too. aged.go compares two such clusters.
//
//	go run ./bench -measures restore,segments -history-partitions 200 -history-segments 20000
package main
