// Package differential sends the same sequences of requests to Varve and to the reference Kafka and
// compares the answers field by field. It is a test package: `go test -tags e2e ./e2e/differential`
// starts one broker of each.
//
// A sequence is made from its seed: some valid requests, built from what Kafka answered before,
// some hostile ones, on topics and groups of its own, in every version that both brokers advertise.
// Every fourth sequence is about transactions, of clients with one epoch for all of them and with
// one for each (KIP-890). TestSequencesOfPrincipals plays some hundred of them on brokers with
// logins and ACLs, each as a user that its seed picks. Seeds from 1,000,000,000 on are about share groups.
//
// What Varve answers otherwise on purpose stands in differences.txt and refusals.txt. Any other
// difference is printed with its seed, the request and both answers:
//
//	go test -tags e2e ./e2e/differential -seed 1234     that sequence alone, every request printed
//	go test -tags e2e ./e2e/differential -sequences 10000 -from 1000000     as many others
//	go test -tags e2e ./e2e/differential -sequences 500 -transactions       only those about transactions
//	go test -tags e2e ./e2e/differential -sequences 0 -shares 2000          only those about share groups
//	go test -tags e2e ./e2e/differential -run Principals -guarded 2000      more under several principals
//
// Kafka's metadata reaches its own partitions some time after the answer that it has changed, so
// the sequences that failed are played again when all others are done: only what comes back counts.
package differential
