package liveness

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/internal/config/feature"
	"varve/internal/test/testfault"
	"varve/metadata"
)

func TestWatchingTheBucket(t *testing.T) {
	t.Parallel()
	respond := func(isOwner bool) func(context.Context, *testfault.Memory) {
		return func(ctx context.Context, b *testfault.Memory) {
			r := Responder{Bucket: b, Self: 7, IsOwner: func(context.Context) bool { return isOwner }}
			for wait.Sleep(ctx, RespondInterval) {
				_ = r.RunOnce(ctx) // the sign tells
			}
		}
	}
	backupAfter := func(d time.Duration) func(context.Context, *testfault.Memory) {
		return func(ctx context.Context, b *testfault.Memory) {
			if wait.Sleep(ctx, d) {
				b.Store("backup/2", nil)
			}
		}
	}
	// It has no listener that can be dialed, so it is unreachable without any connection.
	unreachable := func(level feature.Level) []*metadata.Broker {
		return []*metadata.Broker{{Endpoints: []metadata.Endpoint{{}}, MaxFeatureLevel: level}}
	}

	for name, c := range map[string]struct {
		meanwhile func(context.Context, *testfault.Memory)
		brokers   []*metadata.Broker
		want      string
	}{
		"dead":                       {func(context.Context, *testfault.Memory) {}, nil, ""},
		"idle":                       {respond(true), nil, "broker 7 responds through the bucket"},
		"fenced by an earlier run":   {respond(false), nil, ""},
		"backup":                     {backupAfter(time.Second), nil, "it has just written a backup"},
		"unreachable release":        {backupAfter(time.Minute), unreachable(0), "it has just written a backup"},
		"unreachable, would respond": {backupAfter(time.Minute), unreachable(feature.Newest), ""},
		"another restore has cleaned": {func(ctx context.Context, b *testfault.Memory) {
			wait.Sleep(ctx, DefaultWait-time.Second)
			removeProbe(ctx, b)
			respond(true)(ctx, b)
		}, nil, "broker 7 responds through the bucket"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &testfault.Memory{}
				b.Store("backup/1", nil)
				b.Store(probeKey, []byte("of-a-killed-restore"))
				b.Store(responseKey, []byte("of-a-killed-restore 1"))

				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { c.meanwhile(ctx, b) })
				sign, err := Check{Bucket: b, Brokers: c.brokers, Wait: DefaultWait, BackupWait: DefaultBackupWait,
					Progress: io.Discard}.Run(ctx)
				cancel()
				running.Wait()

				if left := b.Keys("varve"); err != nil || sign != c.want || len(left) > 0 {
					t.Errorf("sign %q, want %q; %v; the bucket keeps %v", sign, c.want, err, left)
				}
			})
		})
	}
}

// serve has a server send responses to the first requests of one connection, and then close it.
func serve(t *testing.T, responses ...kmsg.Response) *metadata.Broker {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()
		for _, resp := range responses {
			var head [12]byte // size, key, version, correlation id
			if _, err := io.ReadFull(conn, head[:]); err != nil {
				return
			}
			_, _ = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head[:]))-8)
			body := resp.AppendTo(head[8:])
			_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		}
	}()
	return &metadata.Broker{ID: 4, Host: "127.0.0.1", Port: int32(l.Addr().(*net.TCPAddr).Port)}
}

func TestAskingTheAddresses(t *testing.T) {
	t.Parallel()
	cluster := uuid.UUID{1}
	versions := &kmsg.ApiVersionsResponse{}
	of := func(id uuid.UUID) kmsg.Response {
		return &kmsg.MetadataResponse{Version: 4,
			ClusterID: kmsg.StringPtr(base64.RawURLEncoding.EncodeToString(id[:]))}
	}
	for name, c := range map[string]struct {
		responses []kmsg.Response
		want      string
	}{
		"this cluster":    {[]kmsg.Response{versions, of(cluster)}, "broker 4 responds at"},
		"login":           {[]kmsg.Response{versions}, "asks for a login"},
		"another cluster": {[]kmsg.Response{versions, of(uuid.UUID{2})}, ""},
		"load balancer":   {nil, ""},
	} {
		sign, err := Check{Bucket: &testfault.Memory{}, Cluster: cluster,
			Brokers: []*metadata.Broker{serve(t, c.responses...)}}.Run(t.Context())
		if err != nil || !strings.Contains(sign, c.want) || (sign == "") != (c.want == "") {
			t.Errorf("%s: sign %q, %v", name, sign, err)
		}
	}
}

func TestParseBroker(t *testing.T) {
	t.Parallel()
	columns := []string{"broker_id", "epoch", "host", "port", "endpoints", "endpoints_epoch"}
	const row = "2\t5\told.test\t9000\t" + `[{"listener": "A", "host": "new.test", "port": 1, "max_feature_level": 3}]`
	for epoch, want := range map[string]struct {
		host  string
		level feature.Level
	}{"5": {"new.test", 3}, "4": {"old.test", 0}} {
		b, err := parseBroker(columns, row+"\t"+epoch)
		if err != nil {
			t.Fatal(err)
		}
		if at, _ := b.Endpoint("A"); b.ID != 2 || at.Host != want.host || b.MaxFeatureLevel != want.level {
			t.Errorf("endpoints of epoch %s: %+v", epoch, b)
		}
	}
}
