// Package group coordinates consumer groups of both protocols, the classic one and that of KIP-848:
// membership, generations or epochs, assignments and committed offsets. It also has the members of
// share groups. It is a room in the sense of package coordinator, whose shell runs its groups.
//
// # Layout
//
//	group.go    what all kinds of group have in common
//	event.go    what can happen to a group, and which of its methods that calls
//	effect.go   what a group can want to have done, and how that is done
//	migrate.go  how a group changes its kind
//	saves.go    responses that wait until a consumer or share group is written
//
// The group of the classic protocol:
//
//	classic.go            state, members, deadlines
//	classic_join.go       JoinGroup
//	classic_static.go     a static member in the place of its former process
//	classic_rebalance.go  the join phase, and how a generation begins
//	classic_sync.go       SyncGroup, Heartbeat, the leader's assignment
//	classic_leave.go      LeaveGroup, and how a group is deleted
//	classic_state.go      what is persisted, and what the next coordinator makes of it
//
// The group of the consumer protocol:
//
//	consumer.go              state, members, deadlines
//	consumer_beat.go         heartbeats
//	consumer_admit.go        which heartbeats are accepted, and of which member
//	consumer_subscribe.go    what members read
//	patterns.go              topics by regular expressions
//	consumer_reconcile.go    how members get what they shall have, step by step
//	consumer_assign.go       the assignors uniform and range
//	consumer_old_members.go  members that speak the classic protocol
//	consumer_save.go         answers that wait for a write, and how a group is deleted
//	consumer_state.go        what is persisted, and what the next coordinator makes of it
//
// The share group:
//
//	share.go         state, deadlines, what is persisted, and how a group is deleted
//	share_beat.go    heartbeats
//	share_assign.go  the assignor simple
//	share_event.go   its events, and how it refuses those of other kinds
//	share_api.go, share_offsets.go, share_lag.go  the Kafka requests
//
// Committed offsets:
//
//	offset_access.go       which members may commit and fetch
//	offset_commit.go, offset_fetch.go, offset_delete.go, offset_transaction.go  the Kafka requests
//	commits.go             commits of all shards, written together
//	open_commits.go        commits that are not answered yet, for those who fetch
//	retention.go           which offsets expire
//	expire.go              the search for them
//
// The coordinator:
//
//	coordinator.go  settings, and how it is wired to the shell
//	writes.go       writes other than commits
//	breaker.go      the circuit breaker that ends all waits for Postgres in an outage
//	classic_api.go, consumer_api.go, admin.go  the Kafka requests about groups
//
// # Invariants
//
//   - A group does no I/O, reads no clock and starts no goroutine: Step(event, at) returns effects.
//   - A reply that promises something durable (an assignment, a replaced static member, a committed
//     offset, a deleted group) leaves after the transaction of its effect was committed, fenced by
//     the shard's owner epoch.
//   - Membership and heartbeats live in memory. A generation is persisted when its leader's
//     assignment arrives, and when the group becomes empty, which is tried until it succeeds. A new
//     coordinator restores the last persisted generation as stable, and gives every member a full
//     session: members that went on as if nothing had happened need no rebalance.
//   - A consumer group is persisted as a whole whenever an epoch, a target or an assignment has
//     changed, before the answer that shows it. No partition is ever assigned to, or being revoked
//     by, two of its members.
//   - A member of a consumer group whose rack alone changes begins no epoch, as in Kafka: the next
//     assignment goes by its new rack.
//   - A share group never changes its kind and never expires. A partition has its state in Postgres
//     before a member hears of it.
//   - An offset commit that was accepted before the deletion of its group cannot bring the group
//     back, since the writes of a shard keep their order, and a deletion waits for offsets in
//     transactions, which are written beside them.
//   - While Postgres is away nobody's session ends, no rebalance begins, and heartbeats are
//     answered. What needs a write fails with COORDINATOR_NOT_AVAILABLE, offset commits with
//     COORDINATOR_LOAD_IN_PROGRESS. Requests wait only during the first offsets.commit.timeout.ms.
package group
