package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"varve/internal/test/testminio"
)

const (
	storeDelay = 30 * time.Millisecond // of a request; one in fifty takes ten times as long
	storeRate  = 80e6                  // bytes a second of a request or a response
	probeBytes = 16 << 20
)

// A slowStore is a proxy that makes MinIO as slow as a store in a cloud.
type slowStore struct {
	proxy    *httptest.Server
	minio    *testminio.Server
	slow     atomic.Bool         // false while the bucket is filled
	failing  bool                // 1 % of the requests fail while it is slow
	observe  func(*http.Request) // sees every request, concurrently; may be nil
	requests atomic.Int64
	buffers  sync.Pool
	probeURL string
	tiered   map[string]int64 // by topic: the offset up to which the bucket has each partition
}

func newSlowStore() *slowStore {
	s := &slowStore{proxy: httptest.NewUnstartedServer(nil), tiered: map[string]int64{}}
	s.buffers.New = func() any { return new(copyBuffer) }
	return s
}

// serve starts the proxy in front of server, and returns its address.
func (s *slowStore) serve(server *testminio.Server) string {
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Endpoint})
	pass.Transport = &http.Transport{MaxIdleConnsPerHost: 256}
	pass.ModifyResponse = s.delay
	pass.BufferPool = s
	pass.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0) // the broker often cancels requests
	s.minio = server
	s.proxy.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.observe != nil {
			s.observe(r)
		}
		if s.slow.Load() && r.ContentLength != 0 {
			r.Body = &slowBody{r.Body, time.Now()}
		}
		if s.slow.Load() && s.failing && rand.N(100) == 0 {
			_, _ = io.Copy(io.Discard, r.Body)
			time.Sleep(storeDelay)
			http.Error(w, "<Error><Code>InternalError</Code></Error>", http.StatusInternalServerError)
			return
		}
		pass.ServeHTTP(w, r)
	})
	s.proxy.Start()
	return s.proxy.Listener.Addr().String()
}

// startFailingStore runs a slow store in dir, at which 1 % of the requests fail. observe may be nil.
// The caller calls stop.
func startFailingStore(dir string, observe func(*http.Request)) (*slowStore, error) {
	server, err := startMinIO(dir)
	if err != nil {
		return nil, err
	}
	s := newSlowStore()
	s.failing, s.observe = true, observe
	s.slow.Store(true)
	s.serve(server)
	return s, nil
}

func (s *slowStore) stop() {
	s.minio.Stop()
	s.proxy.Close()
}

// bucketURL returns the varve.bucket.url of the store.
func (s *slowStore) bucketURL() string { return minioBucketURL(s.proxy.Listener.Addr().String()) }

// env returns the store's credentials as environment variables.
func (s *slowStore) env() []string { return minioEnv(s.minio) }

func startVarveOnSlowStore(binary, dir string, settings ...string) (*broker, *slowStore, error) {
	s := newSlowStore()
	b, err := startVarveOnMinIOAt(binary, dir, s.serve, append(settings, "varve.tier.cache.bytes=0")...)
	if err != nil {
		s.proxy.Close()
		return nil, nil, err
	}
	b.afterStop(func() error {
		s.proxy.Close()
		return nil
	})
	return b, s, nil
}

// A copyBuffer is large, so that the proxy leaves the cores to the broker.
type copyBuffer [256 << 10]byte

// Get implements httputil.BufferPool.
func (s *slowStore) Get() []byte { return s.buffers.Get().(*copyBuffer)[:] }

// Put implements httputil.BufferPool.
func (s *slowStore) Put(b []byte) { s.buffers.Put((*copyBuffer)(b)) }

func (s *slowStore) delay(r *http.Response) error {
	if !s.slow.Load() {
		return nil
	}
	s.requests.Add(1)
	wait := storeDelay
	if rand.N(50) == 0 {
		wait *= 10
	}
	time.Sleep(wait)
	r.Body = &slowBody{r.Body, time.Now()}
	return nil
}

type slowBody struct {
	io.ReadCloser
	due time.Time
}

func (b *slowBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.due = b.due.Add(time.Duration(n) * time.Second / storeRate)
	if wait := time.Until(b.due); wait > 2*time.Millisecond {
		time.Sleep(wait)
	}
	return n, err
}

// putProbe stores the object that probe reads, unless it is there.
func (s *slowStore) putProbe() error {
	if s.probeURL != "" {
		return nil
	}
	ctx := context.Background()
	c, err := minio.New(s.proxy.Listener.Addr().String(),
		&minio.Options{Creds: credentials.NewStaticV4(s.minio.AccessKey, s.minio.SecretKey, "")})
	if err != nil {
		return err
	}
	if err := c.MakeBucket(ctx, "probe", minio.MakeBucketOptions{}); err != nil {
		return err
	}
	data := bytes.NewReader(noise(make([]byte, probeBytes)))
	if _, err := c.PutObject(ctx, "probe", "probe", data, probeBytes, minio.PutObjectOptions{}); err != nil {
		return err
	}
	u, err := c.PresignedGetObject(ctx, "probe", "probe", 24*time.Hour, nil)
	if err == nil {
		s.probeURL = u.String()
	}
	return err
}

// probe has readers GET size bytes again and again.
func (s *slowStore) probe(readers, size int, length time.Duration) (bytesPerSecond float64, l latencies, err error) {
	if err := s.putProbe(); err != nil {
		return 0, nil, err
	}
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: readers}}
	defer c.CloseIdleConnections()
	rate, l, err := repeat(readers, length, func() error {
		req, err := http.NewRequest(http.MethodGet, s.probeURL, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Range", fmt.Sprint("bytes=0-", size-1))
		resp, err := c.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusPartialContent {
			return fmt.Errorf("GET: %s", resp.Status)
		}
		buffer := s.Get()
		defer s.Put(buffer)
		_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, resp.Body, buffer) // Discard's own buffer is small
		return err
	})
	return rate * float64(size), l, err
}

func storeBandwidth(d *deployment) (figures, error) {
	rate, _, err := d.store.probe(16, probeBytes, d.length/2)
	return figures{mbPerSecond: rate / 1e6}, err
}

func storeLatency(d *deployment) (figures, error) {
	_, l, err := d.store.probe(1, 1, d.length/4)
	return figures{p50: l.quantile(.5)}, err
}
