package membership

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// disk is a log directory that works.
type disk struct{ id metadata.DirID }

func (d disk) ID() metadata.DirID { return d.id }
func (disk) Generation() int64    { return 1 }
func (disk) Advance() error       { return nil }
func (disk) Disown() error        { return nil }
func (disk) Look(int) bool        { return false }

// slowRegistry is a Registry whose first registration takes until the channel is closed.
type slowRegistry struct {
	Registry
	asked, answer chan struct{}
	calls         int
	dirs          []metadata.DirID // that the cluster knows
}

func (r *slowRegistry) Register(_ context.Context, x metadata.Registration) (metadata.BrokerEpoch, error) {
	r.calls++
	if r.calls == 1 {
		close(r.asked)
		<-r.answer
	}
	r.dirs = x.Dirs
	return 1, nil
}

// TestALostDirectoryStaysLost: a directory fails while this broker is registering again, and
// Postgres is slow. The cluster must not take the directory for one that works, or it would wait
// for what was there.
func TestALostDirectoryStaysLost(t *testing.T) {
	good := disk{uuid.New()}
	bad := disk{uuid.New()}
	registry := &slowRegistry{asked: make(chan struct{}), answer: make(chan struct{})}
	n := NewNode(NodeConfig{Disks: []Disk{good, bad}, Registry: registry, Publisher: NewPublisher(nil, nil, nil)})

	rejoined := make(chan error, 1)
	reported := make(chan bool, 1)
	go func() { rejoined <- n.register(t.Context(), true) }()
	<-registry.asked
	n.LoseDir(bad.id)
	go func() { reported <- n.reportDirs(t.Context()) }()

	// The loss is told after the registration, however long that takes.
	select {
	case <-reported:
		t.Error("two registrations at once: the older one may count")
		reported <- true
	case <-time.After(20 * time.Millisecond):
	}
	close(registry.answer)
	if err := <-rejoined; err != nil || !<-reported {
		t.Fatal(err)
	}
	if !slices.Equal(registry.dirs, []metadata.DirID{good.id}) {
		t.Errorf("the cluster counts on %v, and %v is left", registry.dirs, good.id)
	}
}

// lastRegistry is a Registry that remembers the last registration.
type lastRegistry struct {
	Registry
	last metadata.Registration
}

func (r *lastRegistry) Register(_ context.Context, x metadata.Registration) (metadata.BrokerEpoch, error) {
	r.last = x
	return 1, nil
}

// TestALostDirectoryReplacesNobody: a disk fails under a process that was replaced, and under its
// successor. Both have the same directories left, as a process that starts anew on the disks of one
// that has ended. The old one must not pass for that, and take its successor's place.
func TestALostDirectoryReplacesNobody(t *testing.T) {
	registry := &lastRegistry{}
	n := NewNode(NodeConfig{Disks: []Disk{disk{uuid.New()}}, Registry: registry,
		Publisher: NewPublisher(nil, nil, nil)})
	n.epoch.Store(7)
	if !n.reportDirs(t.Context()) || !registry.last.Rejoin {
		t.Errorf("it registers as %+v", registry.last)
	}
}

// TestTheClusterIsToldAgainOfALostDirectory: Postgres fails over, and the standby does not know
// that a directory of this broker has failed. Until it does, this broker would be chosen to lead
// what was there, and an unclean election would find a leader in place.
func TestTheClusterIsToldAgainOfALostDirectory(t *testing.T) {
	good := disk{uuid.New()}
	bad := disk{uuid.New()}
	n := NewNode(NodeConfig{Disks: []Disk{good, bad}, Publisher: NewPublisher(nil, nil, nil)})
	n.epoch.Store(7)
	n.LoseDir(bad.id)
	<-n.dirs.lost

	for _, c := range []struct {
		epoch metadata.BrokerEpoch
		dirs  []metadata.DirID
		tells int
	}{
		{7, []metadata.DirID{good.id}, 0},
		{6, []metadata.DirID{good.id, bad.id}, 0}, // of the process before this one
		{7, []metadata.DirID{good.id, bad.id}, 1},
	} {
		own := &metadata.Broker{Epoch: c.epoch, Dirs: c.dirs}
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{0: own}}
		for _, f := range n.cfg.Publisher.onImage {
			f(im)
		}
		if tells := len(n.dirs.lost); tells != c.tells {
			t.Errorf("%+v: the cluster is told %d times", own, tells)
		}
	}
}
