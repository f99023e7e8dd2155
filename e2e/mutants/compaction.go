package mutants

// compactionMistakes break each rule of compaction in the bucket, and each condition for the removal of a tombstone.
var compactionMistakes = []testedMistake{
	{"tiering", "TestReplicasLeaveATieredTopicAlone", mistake{
		"compaction: a replica compacts its log too",
		[]edit{{"replica/cleaner.go",
			`|| cfg.CompactsInBucket() {`,
			`{`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a record of an open transaction supersedes others",
		[]edit{{"tiering/internal/compact/transactions.go",
			"t.flag(txn, uncommitted)\n\t\tt.cut[producer] = true",
			`t.cut[producer] = true`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: an aborted record supersedes others",
		[]edit{{"tiering/internal/compact/transactions.go",
			`t.flag(txn, removed|uncommitted)`,
			`t.flag(txn, removed)`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a segment does not say how far its pass has looked",
		[]edit{{"tiering/internal/compact/pass.go",
			`max(built.Segment.CompactedTo, p.end())`,
			`max(built.Segment.CompactedTo, built.Segment.EndOffset)`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a tombstone goes before the objects with its value",
		[]edit{{"tiering/internal/compact/horizon.go",
			`err != nil || left.Undeleted {`,
			`err != nil {`}}}},
	{"tiering", "TestATombstoneStaysForDeleteRetention", mistake{
		"compaction: a tombstone goes before delete.retention.ms",
		[]edit{{"tiering/internal/compact/horizon.go",
			`t.backlog.now.Sub(h.At) >= retention`,
			`retention >= 0`}}}},
	{"tiering", "TestATombstoneOutlivesAFailedUpload", mistake{
		"compaction: a tombstone goes before a failed upload",
		[]edit{{"internal/store/manifest/compaction.go",
			`state IN (0, 2) AND created_at`,
			`state = 2 AND created_at`}}}},
	{"tiering", "TestATombstoneOutlivesAValueThatCanBeRestored", mistake{
		"compaction: a tombstone goes while its value can be restored",
		[]edit{{"tiering/internal/compact/horizon.go",
			`len(first) > 0 && first[0].EndOffset`,
			`len(first) > 1 && first[0].EndOffset`}}}},
	{"tiering", "TestCompactionWaitsForTables", mistake{
		"compaction: a tombstone goes before a table has it",
		[]edit{{"tiering/internal/compact/horizon.go",
			`min(h.Offset, converted.Latest)`,
			`min(h.Offset, max(h.Offset, converted.Latest))`}}}},
	{"tiering", "TestATombstoneInAnOpenTransactionHasDeletedNothingYet", mistake{
		"compaction: the horizon passes the tombstone of an open transaction",
		[]edit{{"tiering/internal/compact/scan.go",
			`min(s.end(), s.firstOpen)`,
			`s.end()`}}}},
	{"tiering", "TestAMarkerOutlivesTheObjectsWithItsRecords", mistake{
		"compaction: a marker goes before the objects with its records",
		[]edit{{"tiering/internal/compact/markers.go",
			`&& stamp <= horizon.At.UnixMilli():`,
			`&& stamp > 0:`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: the entry of an abort outlives its marker",
		[]edit{{"tiering/internal/compact/filter.go",
			`isGone && producer == a.ProducerID`,
			`isGone && producer < 0`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a disk serves what is compacted in the bucket",
		[]edit{{"commitlog/remote_compacted.go",
			`max(v.base(), min(l.RemoteCompacted(), v.end()))`,
			`v.base()`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a disk lists an abort whose marker has left the bucket",
		[]edit{{"commitlog/txnindex.go",
			`a.LastOffset < compacted`,
			`a.LastOffset < -compacted`}}}},
	{"tiering", "TestAReplicaThatHasMissedTheUpgradeServesItsOwnLog", mistake{
		"compaction: a log that was compacted beyond the bucket follows its segments",
		[]edit{{"commitlog/remote_compacted.go",
			`if l.Thinned() > offset {`,
			`if false {`}}}},
	{"tiering", "TestWithoutUploadsReplicasKeepTheTombstonesOfValuesInTheBucket", mistake{
		"compaction: the local cleaner drops the tombstones of values in the bucket",
		[]edit{{"commitlog/clean.go",
			`max(v.base(), p.l.remoteCompacted.Load())`,
			`v.base()`}}}},
	{"tiering", "TestHistoriesOfCompactionInTheBucket", mistake{
		"compaction: a handover does not say how far the log was compacted",
		[]edit{{"tiering/internal/logcopy/update.go",
			`u.Segment.CompactedTo = plan.by[len(plan.by)-1].EndOffset`,
			`u.Segment.CompactedTo = u.Segment.EndOffset`}}}},
	{"tiering", "TestCompactionStopsBeforeAGap", mistake{
		"compaction: an upload fills a gap below the compacted offset",
		[]edit{{"internal/store/manifest/edits.go",
			`min(effect.liveEnd, effect.compactedOffset)`,
			`0`}}}},
	{"tiering", "TestCompactionWaitsUntilARestoreWouldKeepACommit", mistake{
		"compaction: a commit counts that a restore may abort",
		[]edit{{"tiering/internal/compact/obstacles.go",
			`lag = max(lag, report.ReportAge+report.Age)`,
			`lag = min(lag, report.Age)`}}}},
	{"replica", "TestALeaderWhoseLogEndsBelowTheCompactedOffsetRestartsFromTheBucket", mistake{
		"compaction: a leader gives out offsets that are compacted in the bucket",
		[]edit{{"replica/role_image.go",
			`case m.facts.end < p.CompactedOffset:`,
			`case false:`}}}},
}
