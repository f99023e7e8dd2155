// Package authorization asks Varve and the reference Kafka the same requests as the same users, and
// compares what they may do. It is a test package: `go test -tags e2e ./e2e/authorization`.
// e2e/differential starts such brokers, too.
//
// The users are all there can be: for each type of resource and each operation that ACLs can name,
// one who is allowed it by name, one by prefix, and one who is allowed all but that; those without
// any right; and a super user. Each of them sends every API that Varve advertises, and names what
// it may use, what it may not, and what is not there. Error codes, which resources are answered
// for, authorized operations, and the messages of refusals have to be Kafka's. What differs on
// purpose stands in differences.txt.
//
// TestAStrangerGetsNothing needs no Kafka. It shows that a user without rights changes nothing in a
// cluster that is in use, and learns nothing of it.
//
//	go test -tags e2e ./e2e/authorization -as topic-read     the users with that in their names
//	go test -tags e2e ./e2e/authorization -all-versions     of each API, not only the newest or the oldest
package authorization
