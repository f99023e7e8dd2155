package commitlog

// A Purge says where a log may lack tombstones and transaction markers. Whoever has read the log up
// to an offset below End, and reads on, may never learn that a key was deleted or how a transaction
// ended. That cannot happen to a reader that began at the start of the log, as long as Log.Purged
// returns an equal value: the records that a tombstone or marker is about leave the log no later
// than it does.
type Purge struct {
	// End is exact for what compaction has removed since the log was opened. Of the time before, and
	// of records that came from another log, only Log.Thinned is known, which is never lower.
	End int64

	log   *Log
	count int // changes together with the segments
}

// Purged returns the current Purge. It covers all reads that have returned before.
func (l *Log) Purged() Purge {
	count := l.view.Load().purges
	return Purge{End: l.purged.Load(), log: l, count: count}
}
