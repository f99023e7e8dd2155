// Package postgres keeps the cluster's metadata in Postgres. Only the packages of internal/store know
// SQL. Store opens the connections and embeds their Store types; what one needs in another's
// transaction is a function. Each imports only earlier ones: db, schema, (access, shares, schemas, losses,
// tables), groups, txn, image, deletions, cluster, topics, manifest, erase, clone, reconcile, restore.
//
// Postgres is the only authority for who may decide: every write carries an epoch (of the
// controller, the broker, the leader or the shard) in its WHERE clause, and all clocks are
// Postgres's. Transactions are READ COMMITTED with explicit row locks in one order: history,
// controller_epoch, broker (by id), kept_topic, topic, partition (topic id, partition),
// coordinator_shard, group rows, registry_head, meta_version last.
// A transaction that changes what an Image shows
// increments meta_version as its last statement and notifies with the number alone; offsets and
// leases do not. That statement refuses a database that may have forgotten something, until the
// brokers have said what they remember (see Testify).
//
// Nothing waits long: connecting, locks and statements have timeouts, so that a paused broker holds
// no lock and a broker without Postgres learns so at once. Serialization failures, deadlocks and
// lock timeouts are retried here; nothing else is, least of all a connection lost during COMMIT,
// whose outcome is unknown. When anything keeps the caller from Postgres, be it a wrong password, a
// method returns an UnavailableError, which is also the retriable Kafka error of its operation.
// COMMIT alone is never cancelled, for it may wait for a synchronous standby.
//
// Lease renewals have a connection of their own: they never queue behind work.
package postgres
