// Package txn stores Kafka transactions and their pending offsets, and keeps the latest writes in
// memory, to replay them after a failover of Postgres.
package txn
