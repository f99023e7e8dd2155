package mutants

// A testedMistake is one that an ordinary test has to find, because the simulation does not.
type testedMistake struct {
	dir  string // of the test's package
	test string
	mistake
}

var testedMistakes = append(generalMistakes, compactionMistakes...)

var generalMistakes = []testedMistake{
	// The simulation runs this code, but has not been seen to find these.
	{"replica", "TestAFetchOfAnEarlierLeaderEpochAcknowledgesNothing", mistake{
		"a fetch counts that was checked in an earlier leader epoch",
		[]edit{{"replica/role_leader.go",
			`if !m.leads() || m.epoch != leaderEpoch {`,
			`if !m.leads() {`}}}},
	{"server", "TestAMarkerOvertakesAFirstBatch", mistake{
		"a late batch begins a transaction that has ended",
		[]edit{{"replica/transactions.go",
			`gate.Begins() && current == pass`,
			`gate.Begins() && current >= pass`}}}},
	{"metadata", "TestStartReassignment", mistake{
		"the leader epoch stays when a reassignment takes a replica away",
		[]edit{{"metadata/reassign.go",
			`	if len(gone) > 0 {
		next.LeaderEpoch++
	}`,
			``}}}},
	{"metadata", "TestHearingIsOver", mistake{
		"a hearing ends with the first testimony",
		[]edit{{"metadata/hearing.go",
			`allHeard := len(h.Awaited) > 0 && len(minus(h.Awaited, h.Heard)) == 0`,
			`allHeard := len(h.Heard) > 0`}}}},
	{"metadata", "TestHearingIsOver", mistake{
		"a hearing waits for those who lived as the database has it, not as the latest memory has it",
		[]edit{{"metadata/hearing.go",
			`h.Awaited = liveOf(t.Memory.Brokers)`,
			``}}}},
	{"metadata", "TestRecallLate", mistake{
		"a broker that comes late is believed, whatever the others have committed",
		[]edit{{"metadata/settlement.go",
			`if movedAway || s.mayHaveCommitted(p) {`,
			`if movedAway {`}}}},
	{"replica", "TestAHighWatermarkThatFallsIsSavedAtOnce", mistake{
		"a high watermark that falls is not saved before the log grows",
		[]edit{{"replica/role_follower.go",
			"m.edit(save{})\n\t}\n\tif cured {",
			"}\n\tif cured {"}}}},
	{"replica", "TestLateAnswersChangeNothing", mistake{
		"a follower cuts its log as its last leader says",
		[]edit{{"replica/role.go",
			`return r.epoch == epoch && (`,
			`return (`}}}},
	{"replica", "TestAFollowerKeepsALogThatItsLeaderContinues", mistake{
		"a follower throws away a log that its leader continues",
		[]edit{{"replica/role_follower.go",
			`case own >= e.localStart:`,
			`case false:`}}}},
	{"replica", "TestAFollowerKeepsALogThatItsLeaderContinues", mistake{
		"a follower begins anew below the end of its log",
		[]edit{{"replica/role_follower.go",
			`if m.follows(e.epoch) && m.facts.end < e.at {`,
			`if m.follows(e.epoch) {`}}}},
	{"replica", "TestALeaderResignsBeforeItRebuilds", mistake{
		"a leader leads on while its log is rebuilt",
		[]edit{{"replica/role_image.go",
			`thrown away.
		m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})`,
			`thrown away.
			if !m.leads() {
				m.become(role{mode: modeRebuilding, epoch: p.LeaderEpoch, leader: metadata.NoBroker})
			}`}}}},
	{"replica", "TestALeaderResignsBeforeItRebuilds", mistake{
		"a rebuilt log is led before Postgres knows of it",
		[]edit{{"replica/role_follower.go",
			`m.run(reportRebuilt{m.epoch, e.at, reaches(e.at, e.final)})`,
			`m.run(reportRebuilt{m.epoch, e.at, reaches(e.at, e.final)}); rebuiltEvent{m.epoch}.step(m, now)`}}}},

	// The shell around a replica's machine, of which the simulation has a copy of its own.
	{"fetch", "TestErrorsOfOnePartition", mistake{
		"a leader serves a fetch of an earlier leader epoch",
		[]edit{{"replica/partition.go",
			`case currentLeaderEpoch >= 0 && currentLeaderEpoch < r.epoch:`,
			`case false:`}}}},
	{"internal/broker", "TestImagesOfAnEarlierProcessAreIgnored", mistake{
		"a broker acts on images from before its registration",
		[]edit{{"internal/broker/wire.go",
			`if own == nil || node.Epoch() == 0 || own.Epoch < node.Epoch() {`,
			`if own == nil {`}}}},
	{"internal/cli", "TestReplacedProcessStopsAcknowledging", mistake{
		"a process that was replaced keeps its partitions",
		[]edit{{"internal/broker/wire.go",
			`b.partitions.Deposed()`,
			``}}}},
	{"replica", "TestRecordsOfTheLastLeaderComeTooLate", mistake{
		"a follower appends what its last leader sent",
		[]edit{{"replica/follower.go",
			`if !p.followsIn(epoch) {`,
			`if false {`}}}},
	{"replica", "TestAFetcherKeepsTheLaterLeaderEpoch", mistake{
		"a fetcher goes back to an earlier leader epoch",
		[]edit{{"replica/fetcher.go",
			`if x.outdated(f.parts[key]) {`,
			`if false {`}}}},
	{"server", "TestAFollowerBeginsWhereItsLeadersLogBegins", mistake{
		"a follower that began anew does not ask again",
		[]edit{{"replica/restart.go",
			`if x.p.followsIn(x.epoch) {`,
			`if false {`}}}},
	{"replica", "TestALostLogIsOfflineNeverEmpty", mistake{
		"a lost log is replaced by an empty one",
		[]edit{{"replica/place.go",
			`if assigned, counts := m.assigned(s); counts {`,
			`if assigned, _ := m.assigned(s); false {`}}}},
	{"membership", "TestTheOldPrimaryIsRefused", mistake{
		"brokers go back to the primary that they have left",
		[]edit{{"membership/load.go",
			`p.hearing.left[current.History.ID] = true`,
			``}}}},
	{"internal/store/postgres", "TestASnapshotHasCaughtUp", mistake{
		"a database that was put back passes once its version has caught up",
		[]edit{{"metadata/judge.go",
			`restarted && im.StartVersion < seen.Version`,
			`restarted && false`}}}},
	{"internal/store/postgres", "TestABrokerOpensTheHearingBeforeItWrites", mistake{
		"a broker writes to a database that was put back until it has loaded it",
		[]edit{{"internal/store/db/history.go",
			`if err != nil || !putBack {`,
			`if true {`}}}},

	// The log on the disk.
	{"commitlog", "TestLeaderEpochsAscend", mistake{
		"a follower takes batches of a later epoch than its leader's",
		[]edit{{"commitlog/append.go",
			`case b.LeaderEpoch() > leaderEpoch:`,
			`case false:`}}}},
	{"commitlog", "TestATruncationDoesNotWaitForTheSyncer", mistake{
		"a truncation is not synced",
		[]edit{{"commitlog/truncate.go",
			`err = file.Sync()`,
			``}}}},
	{"commitlog", "TestTruncationVoidsASyncThatIsUnderWay", mistake{
		"a sync counts that began before a truncation",
		[]edit{{"commitlog/log.go",
			`if generation != l.sync.mu.generation || end <=`,
			`if end <=`}}}},
	{"commitlog", "TestRolledSegmentsAreSynced", mistake{
		"a segment that has just rolled is not synced",
		[]edit{{"commitlog/syncer.go",
			`= l.sync.mu.rolled`,
			`= l.sync.mu.rolled[:0]`}}}},
	{"commitlog", "TestFailedSyncIsNeverTriedAgain", mistake{
		"a directory works on after a failed sync",
		[]edit{{"commitlog/syncer.go",
			`s.d.fail(err)`,
			``}}}},
	{"commitlog", "TestAFailedSyncIsToldTwice", mistake{
		"a segment forgets that its sync failed",
		[]edit{{"commitlog/syncer.go",
			`if s.syncing.failure != nil {`,
			`if s.syncing.failure = nil; false {`}}}},
	{"commitlog", "TestReplayRespectsLaterChanges", mistake{
		"the journal brings back what was truncated",
		[]edit{{"commitlog/truncate.go",
			`l.dir.journal.revoke(old)`,
			`error(nil)`}}}},
	{"commitlog", "TestReplayRespectsLaterChanges", mistake{
		"the journal is replayed into a rewritten segment",
		[]edit{{"commitlog/segment.go",
			`j.revoke(s)`,
			`error(nil)`}}}},
	{"commitlog", "TestReplayRespectsLaterChanges", mistake{
		"the journal is replayed into a deleted log's namesake",
		[]edit{{"commitlog/dir.go",
			`range gone.segments {`,
			`range gone.segments[:0] {`}}}},
	{"commitlog", "TestReplayRespectsLaterChanges", mistake{
		"the journal drops entries of a segment that is not synced",
		[]edit{{"commitlog/journal_checkpoint.go",
			`s.sync(); err`,
			`error(nil); err`}}}},
	{"commitlog", "TestPowerLossDuringReplay", mistake{
		"the journal's newer file is removed first",
		[]edit{{"commitlog/journal_replay.go",
			`slices.Reverse(names[:])`,
			``}}}},
	{"commitlog", "TestAJournalKeepsOlderVersionsOut", mistake{
		"an older version opens a directory with a journal",
		[]edit{{"commitlog/journal.go",
			`d.markJournal(true)`,
			`error(nil)`}}}},
	{"internal/base/vfs", "TestSyncAllEmptiesTheDrivesCache", mistake{
		"syncfs is trusted to empty the drive's cache on XFS",
		[]edit{{"internal/base/vfs/sync_linux.go",
			`	}
	return unix.Fdatasync(fd)`,
			`	}
	return nil`}}}},
	{"commitlog", "TestACleanEndCountsOnce", mistake{
		"the marker of a clean end stays while the directory is in use",
		[]edit{{"commitlog/identity.go",
			`errors.Join(d.fs.Remove(path), d.fs.SyncDir(d.path))`,
			`d.fs.SyncDir(d.path)`}}}},
	{"commitlog", "TestTornOrRotten", mistake{
		"recovery takes a torn batch for records",
		[]edit{{"commitlog/scan.go",
			`case !b.CheckCRC():`,
			`case false:`}}}},
	{"commitlog", "TestRecoveryCutsTheFile", mistake{
		"recovery leaves what is behind the last sound batch in the file",
		[]edit{{"commitlog/replay.go",
			`file.Truncate(int64(pos))`,
			`error(nil)`}}}},
	{"commitlog", "TestTruncationBelowCompaction", mistake{
		"a log is only cut where compaction has thinned it",
		[]edit{{"commitlog/truncate.go",
			`offset < thinned && start < thinned {`,
			`offset < thinned && false {`}}}},
	{"replica", "TestTombstonesGoByATrustedClock", mistake{
		"tombstones go by a clock that is in doubt",
		[]edit{{"replica/cleaner.go",
			`if !sure {`,
			`if !sure && false {`}}}},
	{"server", "TestAReturningReplicaHasNoDeletedKey", mistake{
		"a follower goes on although it has missed a tombstone",
		[]edit{{"replica/purge.go",
			`return m.followers.followers[id].copy != now`,
			`return false`}}}},
	{"internal/test/historymodel", "TestRecordedSequences", mistake{
		"a replica that was away serves deleted and aborted records",
		[]edit{{"replica/purge.go",
			`return m.followers.followers[id].copy != now`,
			`return false`}}}},
	{"internal/test/historymodel", "TestRecordedSequences", mistake{
		"a restore adopts segments without regard to their lineage",
		[]edit{{"backup/adopt_lineage.go",
			`return b.Lineage != nil && a.editor != nil`,
			`return false`}}}},
	{"internal/test/historymodel", "TestRecordedSequences", mistake{
		"a log that continues under another name keeps its producers' sequences",
		[]edit{{"replica/steps.go",
			`l.ForgetSequences(p.want.Load().firstEpoch)`,
			`l.ForgetSequences(0)`}}}},
	{"internal/test/historymodel", "TestRecordedSequences", mistake{
		"a log that continues from the bucket forgets how its transactions have ended",
		[]edit{{"replica/lost_markers.go",
			`m.restorer != nil && len(openIn(p)) > 0 {`,
			`false {`}}}},
	{"server", "TestTombstonesStayWhileAReplicaCopies", mistake{
		"tombstones go while a follower copies the log",
		[]edit{{"replica/purge.go",
			`return id != metadata.NoBroker`,
			`return false`}}}},

	// What the bucket lets a broker drop.
	{"tiering", "TestNothingIsTrimmedForWhatAnEarlierEpochKnew", mistake{
		"a leader trims what the bucket had in an earlier leader epoch",
		[]edit{{"tiering/internal/retention/trim.go",
			`c.Since != p.LeaderEpoch() || `,
			``}}}},
	{"tiering", "TestReplacedRecordsStayLocalUntilTheyAreUploaded", mistake{
		"a leader trims records of which the bucket has another history",
		[]edit{{"tiering/internal/retention/trim.go",
			`c.SharedWith(p.Log().Epochs())`,
			`c`}}}},
	{"replica", "TestNothingAboveTheHighWatermarkIsTrimmed", mistake{
		"a replica trims above its high watermark",
		[]edit{{"replica/partition.go",
			`DeleteBefore(min(offset, p.hw.Load()))`,
			`DeleteBefore(offset)`}}}},

	// Locks, fences and the order of writes in Postgres.
	{"internal/store/postgres", "TestAlterISRAgainstFencing", mistake{
		"in-sync replicas change while a broker is being fenced",
		[]edit{{"internal/store/cluster/isr.go",
			`FOR SHARE`,
			``}}}},
	{"internal/store/postgres", "TestLeaderFence", mistake{
		"the upload of a deposed leader becomes live",
		[]edit{{"internal/store/manifest/edits.go",
			"cluster.LockLed(ctx, tx, e.Partition, e.Fence.Leader, e.Fence.Epoch, lock)",
			`func(string) error { return nil }(lock)`}}}},
	{"internal/store/postgres", "TestCommitSegmentAgainstAnElection", mistake{
		"a leader changes while its upload is being committed",
		[]edit{{"internal/store/manifest/edits.go",
			"lock := `FOR SHARE`",
			"lock := ``"}}}},
	{"internal/store/postgres", "TestCommitAnswerLost", mistake{
		"nobody asks what became of an upload whose COMMIT was not answered",
		[]edit{{"internal/store/manifest/edits.go",
			`return s.resolveCommit(ctx, o, e.Add[0], err)`,
			`return err`}}}},
	{"internal/store/postgres", "TestSegmentLife", mistake{
		"retention dooms segments that can be read",
		[]edit{{"internal/store/manifest/edits.go",
			`if readable > 0 {`,
			`if false {`}}}},
	{"internal/store/postgres", "TestNewDiskLosesLeadership", mistake{
		"an in-sync replica goes on in a new directory after it lost its own",
		[]edit{{"internal/store/cluster/dirs.go",
			`if lost && slices.Contains(p.ISR, self) {`,
			`if false {`}}}},
	{"internal/store/postgres", "TestOffsetsAgainstATakeover", mistake{
		"offsets are committed while their shard is being taken over",
		[]edit{{"internal/store/groups/shards.go",
			`ORDER BY shard FOR SHARE`,
			`ORDER BY shard`}}}},
	{"internal/store/postgres", "TestShardFence", mistake{
		"a coordinator that lost its shard acknowledges commits",
		[]edit{{"internal/store/groups/shards.go",
			`if found[shard] != epoch {`,
			`if false {`}}}},
	{"internal/store/postgres", "TestOffsetsAfterACommitOfUnknownOutcome", mistake{
		"a commit of unknown outcome wins over the next one",
		[]edit{{"internal/store/groups/offsets.go",
			`WHERE (grp_offset.off, `,
			`WHERE false AND (grp_offset.off, `}}}},
	{"internal/store/postgres", "TestOffsetsThatWereGivenUpAreNotCommitted", mistake{
		"COMMIT is sent together with the offsets",
		[]edit{{"internal/store/groups/offsets.go",
			`batch.Queue(updateOffsets, rows.columns()...)`,
			`batch.Queue(updateOffsets, rows.columns()...); batch.Queue("COMMIT AND CHAIN")`}}}},
	{"coordinator", "TestAShardHasOneWriter", mistake{
		"a shard has several writers at a time",
		[]edit{{"coordinator/queue.go",
			`if !q.mu.running {`,
			`if true {`}}}},
	{"internal/store/postgres", "TestARenewalShortensSessionsFromTheFuture", mistake{
		"sessions last longer when Postgres' clock goes back",
		[]edit{{"internal/store/cluster/controller.go",
			`b.expires_at > clock_timestamp() + b.ttl`,
			`false`}}}},
	{"internal/store/postgres", "TestFullSessionsAfterOutage", mistake{
		"sessions end when Postgres' clock jumps ahead",
		[]edit{{"internal/store/cluster/controller.go",
			`SELECT l.expires_at < clock_timestamp() OR`,
			`SELECT`}}}},

	// The invariants of mirrors.
	{"internal/mirror", "TestOnlyOtherRecordsDiffer", mistake{
		"a mirror goes on behind records that its source has replaced",
		[]edit{{"internal/mirror/batches.go",
			`source.CRC() != local.CRC()`,
			`false`}}}},
	{"internal/test/historymodel", "TestMirror", mistake{
		"a mirror takes markers of its own cluster",
		[]edit{{"replica/mirror.go",
			`} else if state.IsReadOnly() {`,
			`} else if false {`}}}},
	{"internal/test/scenario", "TestATakeoverNeedsNoNewestIndex", mistake{
		"a takeover discards the tail behind a lost index",
		[]edit{{"tiering/internal/replay/replay.go",
			`ends.AllOpen = true`,
			`ends.AllOpen, ends.IndexOnly = true, true`}}}},
	{"tiering", "TestTheStateAtTheBucketsEnd", mistake{
		"an unreachable index counts as lost",
		[]edit{{"tiering/internal/manifest/end_state.go",
			`ctx.Err() != nil || errors.Is(err, objstore.ErrUnavailable) {`,
			`ctx.Err() != nil {`}}}},
	{"tiering/internal/replay", "TestAMirrorsTransactionsStayOpen", mistake{
		"a restore ends a mirror's open transactions",
		[]edit{{"tiering/internal/replay/transactions.go",
			`t != nil && mirrorstate.`,
			`false && mirrorstate.`}}}},
	{"internal/mirror", "TestACursorIsKeptForItsSuccessorWhileThePartitionIsNotReady", mistake{
		"a mirror drops its cursor while a leader epoch begins",
		[]edit{{"internal/mirror/copier.go",
			`c.latest = c.latestCursors()`,
			`c.latest = cursors`}}}},
	{"internal/test/historymodel", "TestMirror", mistake{
		"a mirror deletes what its source deletes",
		[]edit{{"internal/mirror/copier.go",
			`x.followDeletes && `,
			``}}}},
	{"internal/test/historymodel", "TestMirror", mistake{
		"a mirror creates topics at its source",
		[]edit{{"internal/client/kafkasource/source.go",
			`	if names != nil {`,
			`	if req.AllowAutoTopicCreation = true; names != nil {`}}}},

	// Replication through the bucket.
	{"replica", "TestOnlyTheLatestPointersAreFollowed", mistake{
		"a follower appends what an earlier leader has pointed to",
		[]edit{{"replica/bucket_reads.go",
			`s.f.parts[x.p.key] != x || `,
			``}}}},
	{"replica", "TestASlowBucketLeavesTheISRWhole", mistake{
		"followers lag while records wait for the bucket",
		[]edit{{"replica/role_leader.go",
			`noteAppend(m.available(&f), now)`,
			`noteAppend(f.end, now)`}}}},
	{"replica", "TestAcksOneWaitsForTheBucket", mistake{
		"acks=1 does not wait for the bucket",
		[]edit{{"replica/partition.go",
			`acks == 1 && !p.awaitsBucket() &&`,
			`acks == 1 &&`}}}},

	// Takeovers after a crash.
	{"replica", "TestTheBucketJoinsTheISRAsAFollowerDoes", mistake{
		"a bucket that Postgres was asked to add does not count yet",
		[]edit{{"replica/insync.go",
			`x.bucketInSync || x.pending != nil && x.pendingBucket`,
			`x.bucketInSync`}}}},
	{"replica", "TestTheBucketJoinsTheISRAsAFollowerDoes", mistake{
		"the bucket joins the ISR below the beginning of the leader epoch",
		[]edit{{"replica/role_leader.go",
			`max(m.hw, x.epochStart)`,
			`m.hw`}}}},
	{"replica", "TestTheBucketJoinsTheISRAsAFollowerDoes", mistake{
		"an object of an earlier leader epoch counts as stored",
		[]edit{{"replica/role_leader.go",
			` || m.epoch != u.LeaderEpoch`,
			``}}}},
	{"replica", "TestNothingIsAcknowledgedBeforeTheBucketHasLeftTheISR", mistake{
		"acks=1 does not wait until the bucket has left the ISR",
		[]edit{{"replica/bucket_path.go",
			`p.viaBucket() || p.bucketInSync.Load()`,
			`p.viaBucket()`}}}},
	{"internal/test/scenario", "TestAReplacedLeaderAcknowledgesNothing", mistake{
		"fence: a takeover writes none",
		[]edit{{"tiering/internal/rebuild/takeover.go",
			`r.Fences.Raise(ctx, im.Version)`,
			`r.Fences.Raise(ctx, 0)`}}}},
	{"internal/test/scenario", "TestAReplacedLeaderAcknowledgesNothing", mistake{
		"fence: a leader reads none behind its PUT",
		[]edit{{"tiering/internal/tail/writer.go",
			`wr.urgent && wr.w.Fences != nil`,
			`false`}}}},
	{"internal/test/scenario", "TestAReplacedLeaderAcknowledgesNothing", mistake{
		"fence: a leader goes by an image that is older",
		[]edit{{"tiering/internal/ship/fence.go",
			`version := s.Fences.Version()`,
			`version := int64(0)`}}}},
	{"internal/bucket/fence", "TestALateWriterUndoesNoFence", mistake{
		"fence: a late writer replaces a newer one",
		[]edit{{"internal/bucket/fence/fence.go",
			`put(ctx, b, key, version, true)`,
			`put(ctx, b, key, version, false)`}}}},
	{"internal/bucket/buckets/drivertest", "TestAFenceCountsOnlyInBothStoresOfAMove", mistake{
		"fence: one store of a move lacks it",
		[]edit{{"internal/bucket/dual.go",
			`if strings.HasPrefix(key, fence.Prefix) {`,
			`if false {`}}}},
	{"internal/store/postgres", "TestACrashIsTakenOverOnlyWithTheBucketInSyncAndAFence", mistake{
		"fence: a store that cannot keep one gets takeovers",
		[]edit{{"internal/store/cluster/takeover.go",
			`derived, canFence, leaders)`,
			`derived, true, leaders)`}}}},
	{"internal/store/postgres", "TestAFailoverMayHaveForgottenThatTheBucketLeft", mistake{
		"the bucket stays in the ISR through a failover of Postgres",
		[]edit{{"internal/store/cluster/bucket_isr.go",
			`WHERE bucket_in_sync AND final_offset IS NULL`,
			`WHERE false AND final_offset IS NULL`}}}},
	{"internal/store/postgres", "TestTheBucketStaysInSyncForATopicWithoutAFallback", mistake{
		"the bucket leaves the ISR of a topic without a fallback",
		[]edit{{"internal/replication/bucketisr/bucketisr.go",
			`if isStrict && `,
			`if false && `}}}},
	{"internal/test/scenario", "TestATakeoverAfterACrashNoticesALostTailObject", mistake{
		"a takeover overlooks a gap below the high watermark",
		[]edit{{"tiering/internal/replay/committed.go",
			`surviving(leader.committed, leader.Epoch)`,
			`0`}}}},
	{"internal/store/postgres", "TestALossAbortsWhatACoordinatorStillRuns", mistake{
		"a coordinator does not learn that a loss has aborted its transaction",
		[]edit{{"internal/store/txn/lost.go",
			`SET epoch = epoch + 1 WHERE`,
			`SET epoch = epoch WHERE`}}}},

	// Restores from a replica of the bucket.
	{"internal/admin/restore", "TestACommitWithoutARecordIsReported", mistake{
		"a restore overlooks a commit whose commit record is missing",
		[]edit{{"internal/admin/restore/unrecorded.go",
			`hasMarker := state.CoordinatorEpoch >= 0`,
			`hasMarker := false`}}}},
	{"internal/admin/restore", "TestALogThatLacksOnlyAbortsIsComplete", mistake{
		"a restore overlooks a commit before an abort",
		[]edit{{"internal/admin/restore/aborts.go",
			`hasCommit && committed > since.UnixMilli()`,
			`hasCommit && committed >= last.UnixMilli()`}}}},
	{"internal/admin/restore", "TestMissingSegmentsAtTheEndAreFilledOneByOne", mistake{
		"a restore fills all missing segments at a log's end or none",
		[]edit{{"internal/admin/restore/holes.go",
			`append(holes, f.holesBehind(at)...), nil`,
			`holes, nil`}}}},

	// Moves of the bucket.
	{"internal/test/scenario", "TestOnlyACompleteCopyOfTheBucketIsAccepted", mistake{
		"move: a broker accepts a stale copy",
		[]edit{{"internal/bucket/buckets/admit.go",
			`err == nil && missing != ""`,
			`false`}}}},
	{"internal/test/scenario", "TestAMoveIsInterruptedAndCancelled", mistake{
		"move: a deletion does not wait for a running copy",
		[]edit{{"internal/bucket/buckets/route.go",
			`err != nil || !is {`,
			`err != nil || !is || true {`}}}},
	{"internal/bucket/buckets/drivertest", "TestAPutThatOverlapsASwitchReachesTheTarget", mistake{
		"move: an upload that began earlier misses the target",
		[]edit{{"internal/bucket/handle.go",
			`err = do(*used)`,
			`return do(*used)`}}}},
	{"internal/bucket/buckets/drivertest", "TestAnErasureFindsWhatOnlyTheTargetHas", mistake{
		"move: an erasure overlooks what only the target has",
		[]edit{{"internal/bucket/dual.go",
			`v.Current && exists[v.Key]`,
			`v.Current && true`}}}},
	{"internal/admin/tiermove", "TestPagesHaveEveryKeyOnce", mistake{
		"move: all keys are in one listing",
		[]edit{{"internal/admin/tiermove/list.go",
			`return outer`,
			`return []string{""}`}}}},
}
