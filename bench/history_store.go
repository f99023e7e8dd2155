package main

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/lru"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// A simulatedStore is an S3 store on loopback. It keeps what is written to it in memory, and makes
// up the objects of the segments of some topics when they are listed or read.
type simulatedStore struct {
	server   *httptest.Server
	written  *buckettest.Store
	latency  atomic.Int64 // ns before each answer
	requests requestCount

	checkpoints     atomic.Int64 // how many were written
	checkpointBytes atomic.Int64

	madeUp atomic.Pointer[madeUpBucket] // nil: there are no segments yet
}

// A madeUpBucket has the segments of topics.
type madeUpBucket struct {
	*segmentMaker
	topics     map[metadata.TopicID]*madeUpTopic
	partitions map[string][]madeUpPartition // by the prefixes of tiering.Spread, in the order of keys
	recent     *lru.Cache[uuid.UUID, *madeUpObjects]
}

type madeUpPartition struct {
	topic  *madeUpTopic
	number int32
	prefix string // of its keys
}

func startSimulatedStore() *simulatedStore {
	s := &simulatedStore{written: buckettest.Amazon.NewStore()}
	s.server = httptest.NewServer(s)
	return s
}

// url returns varve.bucket.url, which needs the credentials of storeEnv.
func (s *simulatedStore) url() string { return "s3://varve?region=us-east-1&endpoint=" + s.server.URL }

// storeEnv has credentials, of which the store takes any. With them the SDK looks for no others.
var storeEnv = []string{"AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench", "AWS_EC2_METADATA_DISABLED=true"}

// makeUp gives the store the segments of topics.
func (s *simulatedStore) makeUp(maker *segmentMaker, topics []*madeUpTopic) {
	const recentSegments = 8
	b := &madeUpBucket{segmentMaker: maker, topics: map[metadata.TopicID]*madeUpTopic{},
		partitions: map[string][]madeUpPartition{}, recent: lru.NewCache[uuid.UUID, *madeUpObjects](recentSegments)}
	for _, t := range topics {
		b.topics[t.id] = t
		for number := range int32(t.partitions) {
			prefix := tiering.PartitionPrefix(metadata.TopicPartition{TopicID: t.id, Partition: number})
			spread := prefix[:len("00/")]
			b.partitions[spread] = append(b.partitions[spread], madeUpPartition{t, number, prefix})
		}
	}

	for _, some := range b.partitions {
		slices.SortFunc(some, func(a, b madeUpPartition) int { return cmp.Compare(a.prefix, b.prefix) })
	}
	s.madeUp.Store(b)
}

func (s *simulatedStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.note(r)
	time.Sleep(time.Duration(s.latency.Load()))

	key := strings.TrimPrefix(r.URL.Path, "/varve/")
	if b := s.madeUp.Load(); b != nil && r.Method == http.MethodGet && (b.list(w, r) || b.get(w, r, key)) {
		return
	}
	s.written.ServeHTTP(w, r)

	if r.Method == http.MethodPut && strings.HasPrefix(key, "backup") {
		s.checkpointBytes.Add(r.ContentLength)
	}

	// The index is the last object of a checkpoint.
	if r.Method == http.MethodPut && strings.HasPrefix(key, "backup/") {
		s.checkpoints.Add(1)
	}
}

// listed is what Amazon S3 says of an object besides its key and size. A client has to parse it.
const listed = `</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified>` +
	`<ETag>&quot;0123456789abcdef0123456789abcdef-16&quot;</ETag><ChecksumAlgorithm>CRC32C</ChecksumAlgorithm>` +
	`<ChecksumType>COMPOSITE</ChecksumType><StorageClass>STANDARD</StorageClass><Size>`

// list answers ListObjectsV2 for a prefix of tiering.Spread, with 1,000 keys a page. It returns
// false for any other request.
func (b *madeUpBucket) list(w http.ResponseWriter, r *http.Request) bool {
	const page = 500 // segments
	partitions := b.partitions[r.URL.Query().Get("prefix")]
	if partitions == nil {
		return false
	}

	// A token is the number of segments on the pages before. The first page has none.
	from, _ := strconv.Atoi(r.URL.Query().Get("continuation-token"))
	contents := make([]byte, 0, page<<10)
	before := 0
	for _, p := range partitions {
		n := p.topic.inBucket(p.number)
		for segment := max(0, from-before); segment < min(n, from+page-before); segment++ {
			row := b.row(p.topic, p.number, segment)
			name := strings.TrimSuffix(tiering.LogKey(&row), "log")
			contents = fmt.Appendf(contents, "<Contents><Key>%sidx%s%d</Size></Contents>", name, listed, row.IdxBytes)
			contents = fmt.Appendf(contents, "<Contents><Key>%slog%s%d</Size></Contents>", name, listed, row.LogBytes)
		}
		before += n
	}

	next := "<IsTruncated>false</IsTruncated>"
	if from+page < before {
		next = fmt.Sprintf("<IsTruncated>true</IsTruncated><NextContinuationToken>%d</NextContinuationToken>",
			from+page)
	}
	fmt.Fprintf(w, "<ListBucketResult>%s%s</ListBucketResult>", next, contents)
	return true
}

// get answers GetObject for a made-up object. It returns false for any other key.
func (b *madeUpBucket) get(w http.ResponseWriter, r *http.Request, key string) bool {
	named, isLog, ok := tiering.ParseKey(key)
	topic := b.topics[named.TopicPartition.TopicID]
	if !ok || topic == nil {
		return false
	}
	made := b.segment(topic, named.TopicPartition.Partition, int(named.BaseOffset/segmentRecords))
	if !isLog {
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(made.bundle))
		return true
	}

	var first, last int64
	_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last)
	chunk := first - first%b.chunkBytes()
	data := made.chunks[chunk]
	if err != nil || last-chunk >= int64(len(data)) {
		http.Error(w, "the simulated store does not have these bytes", http.StatusNotImplemented)
		return true
	}

	data = data[first-chunk : last-chunk+1]
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, b.logBytes()))
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	w.WriteHeader(http.StatusPartialContent)
	_, _ = w.Write(data) // the client may have gone
	return true
}

// segment returns the objects of a segment. Those that were asked for last are not made again.
func (b *madeUpBucket) segment(t *madeUpTopic, partition int32, segment int) *madeUpObjects {
	id := b.row(t, partition, segment).ID
	made, found := b.recent.Get(id)
	if !found {
		made = b.objects(t, partition, segment)
		b.recent.Put(id, made, 1)
	}
	return made
}

// A requestCount counts the requests about segments, in the classes by which Amazon S3 bills them.
type requestCount struct {
	puts atomic.Int64 // PUT and POST
	gets atomic.Int64 // GET and HEAD
}

func (c *requestCount) note(r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, ".log") && !strings.HasSuffix(r.URL.Path, ".idx") {
		return
	}
	switch r.Method {
	case http.MethodPut, http.MethodPost:
		c.puts.Add(1)
	case http.MethodGet, http.MethodHead:
		c.gets.Add(1)
	}
}
