// Package replica holds the partitions of which this broker is a replica: leadership, in-sync
// replicas, high watermark.
//
// A [Manager] follows the metadata image. For every partition that names this broker as a replica
// it opens the log, and leads when the image says so. Slow work (recovering a log, Postgres, the
// bucket) runs on goroutines of the manager, one at a time per partition, so that one partition
// never holds back another.
//
// What a replica does (lead, follow, cut its log, begin it anew, rebuild it) is decided by a pure
// state machine (machine, in the role*.go files): an event and some facts go in, changes of the log
// and errands come out. The shell around it carries them out, and reports how that went as the next
// event (docs/internals/design/0006-replica-roles.md).
//
// The high watermark is the least durable end offset over the in-sync replicas; it stands still
// while there are fewer of them than min.insync.replicas. A leader's view of its followers is pure
// (inSync); it alters the in-sync set in Postgres itself, fenced by its leader epoch and the
// partition epoch (isrWriter).
//
// # Following
//
// A fetcher copies all partitions that follow one broker over one connection with one fetch
// session. It asks for each from where its log is durable: the request acknowledges what is below.
// It asks again when the disk has what came. Where histories part, the leader says so by epoch and
// end offset (KIP-595), and the follower cuts its log there; it never cuts at the high watermark. A
// log that ends below its leader's local start is begun anew there, with producer state and leader
// epochs from the bucket. Both happen beside the fetcher, which goes on with the other partitions.
// The leader's side of a session is package fetch: an append puts its partition into the queues of
// the sessions that follow it (Watch), so that a fetch costs work only for partitions with news.
//
// A connection that is refused, breaks or falls silent makes the other broker a suspect
// (Config.Suspect). Package membership investigates.
//
// Invariants:
//
//  1. A partition leads only after Postgres knows the directory of its log: a log that is lost can
//     then never be mistaken for one that is new. A log that should be here and is not makes the
//     partition fail, never start empty.
//  2. A leader that rebuilds after an unclean election leads only after Postgres knows that it is
//     done: a restart rebuilds again, and must not find anything acknowledged meanwhile.
//  3. Nothing slow happens under a partition's mutex. A follower's truncation, which syncs, is the
//     exception: only the follower writes to its log.
//  4. While the outcome of a change of the in-sync set is not known, the high watermark waits for
//     the members of the old set and of the new one.
//  5. A replica that is not in sync may be empty; one that is, may not.
//  6. A replica that lacks what it had acknowledged neither leads nor stays in sync or eligible,
//     while there are others in sync or eligible: they may have it.
//  7. A process that another one has replaced as this broker leads nothing until it is registered
//     again (Manager.Deposed).
//  8. A follower gets no records behind a tombstone or marker that it lacks and its leader has
//     removed, unless it has nothing that these were about (purge.go).
package replica
