package fetch

import (
	"varve/commitlog"
	"varve/metadata"
)

// A consumerReader is a RemoteReader that tells consumers apart. tiering.Reader is one, and documents the method.
type consumerReader interface {
	ReadFor(closed <-chan struct{}, tp metadata.TopicPartition, offset, upTo int64, maxBytes int,
		minOne bool) (s commitlog.Slice, wait <-chan struct{}, err error)
}

// readRemote reads q from the bucket. To another program's RemoteReader, all consumers are alike.
func (f *Fetcher) readRemote(q reading) (s commitlog.Slice, wait <-chan struct{}, err error) {
	maxBytes := min(q.bytes, q.remoteBytes)
	if remote, ok := f.remote.(consumerReader); ok {
		return remote.ReadFor(q.closed, q.key, q.from, q.upTo, maxBytes, q.first)
	}
	return f.remote.Read(q.key, q.from, q.upTo, maxBytes, q.first)
}
