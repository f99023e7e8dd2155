package commitlog

// SetRemoteCompacted says how far the partition is compacted in the bucket. Below that offset the log serves nothing:
// it may have a value whose tombstone has left the bucket, and lists aborts whose markers have. The offset may fall,
// and may lie above the log end.
func (l *Log) SetRemoteCompacted(offset int64) { l.remoteCompacted.Store(offset) }

// RemoteCompacted returns the offset of SetRemoteCompacted, or 0 if the log was compacted here beyond that. Such a log
// may lack the tombstones of values in the bucket, so it goes on serving all its own records.
func (l *Log) RemoteCompacted() int64 {
	offset := l.remoteCompacted.Load()
	if l.Thinned() > offset {
		return 0
	}
	return offset
}

// FirstValid is FirstSegment without the records below RemoteCompacted. It may lie below the log start.
func (l *Log) FirstValid() int64 { return l.firstValid(l.view.Load()) }

func (l *Log) firstValid(v *view) int64 { return max(v.base(), min(l.RemoteCompacted(), v.end())) }
