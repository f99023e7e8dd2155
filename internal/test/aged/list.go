package aged

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"sort"
	"strings"
	"time"

	"varve/tiering"
)

const (
	pageKeys = 1000
	etag     = "0123456789abcdef0123456789abcdef-16" // of a multipart upload, so it is no MD5
	// entry has all that Amazon S3 says of an object, because clients spend their time on parsing it.
	entry = `<Contents><Key>%s</Key><LastModified>%s</LastModified><ETag>&quot;` + etag + `&quot;</ETag>` +
		`<ChecksumAlgorithm>CRC32C</ChecksumAlgorithm><ChecksumType>COMPOSITE</ChecksumType>` +
		`<StorageClass>STANDARD</StorageClass><Size>%d</Size></Contents>`
)

// listed is an object in a listing.
type listed struct {
	Key          string
	Size         int64
	LastModified time.Time
}

func listedAt(key string, size, ms int64) listed { return listed{key, size, time.UnixMilli(ms).UTC()} }

// list responds to ListObjectsV2 with written and generated objects. As in the mock, a token is the last key.
func (s *Store) list(w http.ResponseWriter, r *http.Request) {
	var written struct {
		IsTruncated bool
		Contents    []listed
	}
	response := httptest.NewRecorder()
	s.written.ServeHTTP(response, r)
	if err := xml.Unmarshal(response.Body.Bytes(), &written); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	q, page := r.URL.Query(), written.Contents
	prefix, after := q.Get("prefix"), max(q.Get("start-after"), q.Get("continuation-token"))
	for o := range s.history.Load().from(strings.TrimPrefix(max(prefix, after), s.prefix)) {
		if o.Key = s.prefix + o.Key; !strings.HasPrefix(o.Key, prefix) || len(page)-len(written.Contents) > pageKeys {
			break
		}
		if _, deleted := s.deleted.Load(o.Key); !deleted && o.Key > after {
			page = append(page, o)
		}
	}
	slices.SortFunc(page, func(a, b listed) int { return cmp.Compare(a.Key, b.Key) })

	more := written.IsTruncated || len(page) > pageKeys
	body := fmt.Appendf(make([]byte, 0, 512*len(page)), `<ListBucketResult><IsTruncated>%t</IsTruncated>`, more)
	if more {
		page = page[:pageKeys]
		body = fmt.Appendf(body, `<NextContinuationToken>%s</NextContinuationToken>`, page[pageKeys-1].Key)
	}
	for _, o := range page {
		body = fmt.Appendf(body, entry, o.Key, o.LastModified.Format(time.RFC3339Nano), o.Size)
	}
	s.Listed.Add(int64(len(page)))
	_, _ = w.Write(append(body, `</ListBucketResult>`...)) // the client may have gone
}

// from yields the objects whose keys are not below key, in order.
func (h *history) from(key string) iter.Seq[listed] {
	return func(yield func(listed) bool) {
		first := sort.Search(len(h.partitions), func(i int) bool { return h.partitions[i].prefix+"~" > key })
		for _, p := range h.partitions[first:] {
			t, n := p.topic, p.topic.InBucket(p.number)
			for i := sort.Search(n, func(i int) bool { return tiering.LogKey(t.row(p.number, i)) >= key }); i < n; i++ {
				row := t.row(p.number, i)
				log := listedAt(tiering.LogKey(row), row.LogBytes, row.MaxTimestamp)
				idx := listed{strings.TrimSuffix(log.Key, "log") + "idx", row.IdxBytes, log.LastModified}
				if idx.Key >= key && !yield(idx) || !yield(log) {
					return
				}
			}
		}
		for _, t := range h.topics { // "tables/" follows all hexadecimal prefixes
			first, _ := t.searchFiles(key)
			for _, f := range t.files[first:] {
				if !yield(f.listed) {
					return
				}
			}
		}
	}
}
