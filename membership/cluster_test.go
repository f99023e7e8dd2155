package membership_test

import (
	"context"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/membership"
	"varve/metadata"
)

// A cluster is some brokers with one Postgres, without logs and clients.
type cluster struct {
	t       *testing.T
	url     string
	members sync.Map // *member by broker id
}

func newCluster(t *testing.T) *cluster { return &cluster{t: t, url: testpg.URL(t)} }

// A member is a broker's life in the cluster, with a link of its own to Postgres.
type member struct {
	link      *testcluster.Proxy
	publisher *membership.Publisher
	node      *membership.Node
	asked     atomic.Int32 // how often it asked others whether they list it
	mute      atomic.Bool  // others get no answer from it
}

// sees returns true if broker id is live in the member's image.
func (m *member) sees(id metadata.BrokerID) bool { return m.publisher.Image().Live(id) }

// start has broker id join the cluster, until the test ends. Its session lasts for a second.
func (c *cluster) start(id metadata.BrokerID) *member {
	c.t.Helper()
	u, err := url.Parse(c.url)
	if err != nil {
		c.t.Fatal(err)
	}
	m := &member{link: testcluster.StartProxy(c.t, u.Host)}
	u.Host = m.link.Addr()
	store, err := postgres.Open(c.t.Context(), postgres.Config{URL: u.String()})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(store.Close)

	m.publisher = membership.NewPublisher(store, nil, nil)
	m.publisher.Self = id
	m.node = membership.NewNode(membership.NodeConfig{
		Registration: metadata.Registration{ID: id, Incarnation: uuid.New(), Host: "localhost", Port: 9092 + int32(id)},
		Disks:        []membership.Disk{disk(uuid.New())},
		Registry:     store, LogDirs: store, Controllers: store, Publisher: m.publisher,
		HeartbeatInterval: 100 * time.Millisecond,
		SessionTimeout:    time.Second,
		Listed: func(_ context.Context, by *metadata.Broker) (bool, error) {
			m.asked.Add(1)
			other, ok := c.members.Load(by.ID)
			if ok && other.(*member).mute.Load() {
				return false, context.DeadlineExceeded
			}
			return ok && other.(*member).sees(id), nil
		},
	})
	c.members.Store(id, m)

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	c.t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() { m.publisher.Run(ctx) })
	if err := m.node.Join(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	running.Go(func() { m.node.Run(ctx) })
	return m
}

// disk is a log directory that always works and never ages.
type disk metadata.DirID

func (d disk) ID() metadata.DirID { return metadata.DirID(d) }
func (d disk) Generation() int64  { return 0 }
func (d disk) Advance() error     { return nil }
func (d disk) Disown() error      { return nil }
func (d disk) Look(int) bool      { return false }

// await waits until ok returns true. what says what the test waits for.
func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testwait.Until(t, 30*time.Second, what, ok)
}
