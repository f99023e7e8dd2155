// Package clients points unmodified Kafka clients at real broker processes. TestClients takes every
// library that has a program in testdata/clients through one story, against one broker and against
// three: it creates a topic, produces with every codec it has and idempotently, reads what all
// others produced, by assignment and by time, shares a topic in a group, goes on from its commits,
// writes and copies in transactions, goes on through the death of a broker, and cleans up.
// TestLogins has them log in by password, token and certificate. The other tests run Kafka's
// console and admin tools, and kcat.
//
// It is a test package: `make test-clients`, or `go test -tags e2e ./e2e/clients`, with `-against
// kafka` against the reference Kafka, which tests the tests. It needs what
// `testdata/clients/clients.sh install` and `testdata/kafka/kafka.sh install` install, and kcat.
package clients
