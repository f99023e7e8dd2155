package aged

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// A Store is a simulated S3 store with the bucket "varve". It keeps what is written in memory, and makes up the
// objects of Generate. It is safe for concurrent use.
type Store struct {
	Requests atomic.Int64 // so far; each page of a listing is one
	Listed   atomic.Int64 // keys in all listings so far

	prefix  string
	written *buckettest.Store
	history atomic.Pointer[history]
	deleted sync.Map // keys, with the prefix
}

// A history is all that was generated. It is immutable.
type history struct {
	topics     []*Topic
	partitions []partition // sorted by prefix
}

type partition struct {
	topic  *Topic
	number int32
	prefix string // of its keys
}

// NewStore returns an empty Store for a cluster whose keys begin with prefix: "p/" with testcluster.MockBucket.
func NewStore(prefix string) *Store {
	s := &Store{prefix: prefix, written: buckettest.Amazon.NewStore()}
	s.history.Store(&history{})
	return s
}

func (s *Store) add(topics []*Topic) {
	h := &history{topics: slices.Concat(s.history.Load().topics, topics)}
	for _, t := range h.topics {
		for number := range int32(t.Partitions) {
			prefix := tiering.PartitionPrefix(metadata.TopicPartition{TopicID: t.ID, Partition: number})
			h.partitions = append(h.partitions, partition{t, number, prefix})
		}
	}
	slices.SortFunc(h.topics, func(a, b *Topic) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	slices.SortFunc(h.partitions, func(a, b partition) int { return cmp.Compare(a.prefix, b.prefix) })
	s.history.Store(h)
}

// SetMissing hides the generated objects of a segment, or brings them back.
func (s *Store) SetMissing(row *metadata.RemoteSegment, missing bool) {
	for _, key := range []string{tiering.LogKey(row), tiering.IdxKey(row)} {
		if missing {
			s.deleted.Store(s.prefix+key, true)
		} else {
			s.deleted.Delete(s.prefix + key)
		}
	}
}

// ServeHTTP responds to a path-style request of S3.
func (s *Store) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Requests.Add(1)
	switch key := strings.TrimPrefix(r.URL.Path, "/varve/"); {
	case r.URL.Query().Has("list-type"):
		s.list(w, r)
		return
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		if object, ms := s.open(key); object != nil {
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("ETag", `"`+etag+`"`)
			http.ServeContent(w, r, "", time.UnixMilli(ms), object)
			return
		}
	case r.Method == http.MethodDelete:
		s.deleted.Store(key, true)
	case r.URL.Query().Has("delete"):
		var request struct{ Object []struct{ Key string } }
		body, _ := io.ReadAll(r.Body)
		_ = xml.Unmarshal(body, &request) // the mock refuses a bad one
		for _, o := range request.Object {
			s.deleted.Store(o.Key, true)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	s.written.ServeHTTP(w, r)
}

// open returns a generated object and its time in ms, or nil.
func (s *Store) open(key string) (*io.SectionReader, int64) {
	_, deleted := s.deleted.Load(key)
	key, ours := strings.CutPrefix(key, s.prefix)
	if deleted || !ours {
		return nil, 0
	}
	named, _, isSegment := tiering.ParseKey(key)
	for _, t := range s.history.Load().topics {
		if i, found := t.searchFiles(key); found {
			return t.file(t.files[i]), t.files[i].LastModified.UnixMilli()
		}
		tp, segment := named.TopicPartition, int(named.BaseOffset/t.Offset(1))
		if !isSegment || tp.TopicID != t.ID || segment >= t.InBucket(tp.Partition) {
			continue
		}
		switch row := t.row(tp.Partition, segment); key {
		case tiering.LogKey(row):
			return t.log(row), row.MaxTimestamp
		case tiering.IdxKey(row):
			return t.bundle(row), row.MaxTimestamp
		}
	}
	return nil, 0
}
