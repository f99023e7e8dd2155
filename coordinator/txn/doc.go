// Package txn coordinates transactions: it fences producers with a transactional id, knows where
// their transactions write, and decides them. docs/internals/design/0008-transactions.md has the protocol.
//
// # Layout
//
//	transaction.go  the pure state machine of one transactional id, its effects and its writes
//	initialize.go   InitProducerId: a producer takes the id over
//	parts.go        what a transaction may write to: partitions, and offsets of groups
//	add.go          how partitions and offsets become a part of a transaction
//	end.go          EndTxn: the decision
//	deliver.go      markers on their way to the participants
//	deadline.go     transactions that last too long, ids that nobody uses
//	probe.go        whether a transaction is open somewhere, when only a former coordinator knew
//	restore.go      what a new coordinator makes of a former one's row
//	cut.go          what a restore decides of transactions whose markers are lost
//	retire.go       how a restore fences the producers of a backup
//	coordinator.go  the Kafka requests, and what is done about effects
//	write.go        rows on their way into Postgres, those of many ids together
//	markers.go      markers on their way to the leaders
//	router.go       questions of leaders to the coordinator, wherever it is
//	list.go         what tools are told of transactional ids
//	doubts.go       whether tools are told of a transaction that only a former coordinator knew
//	identity.go     which topic a request between brokers means, if two topics have had that name
//
// # Invariants
//
//   - A record of a transaction is acknowledged only after its partition is among the persisted
//     participants of the transactional id.
//   - A client hears of a decision only when it is in Postgres, with the offsets that belong to it.
//     From then on the decision is delivered until each participant has its marker.
//   - Two transactions of one producer never mix in a log: either their epochs differ, and the
//     leader keeps them apart, or a partition joins the second one only when it has the marker of
//     the first.
//   - A producer hears its epoch from InitProducerId only when no partition lacks a marker of the
//     id. From then on no leader acknowledges a batch of its predecessor.
//   - A loss of records aborts the undecided transactions of its partition. The store does that, and raises the
//     shard's epoch. While such a loss may yet be found, no commit is decided.
//   - A second after a transaction began, its start is on its way into Postgres.
//   - An id has one write under way. Requests that come meanwhile wait for it.
package txn
