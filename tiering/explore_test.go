package tiering_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

var exploredSteps = flag.Int("steps", 0, "length of the sequences that TestEverySequence tries; 0: by the level")

const (
	// stride is how much time passes in one step. After one stride all claims and graces are over,
	// and after undeleteStrides the time of undelete.
	stride          = 13 * time.Hour
	undeleteStrides = 2
	// mostRecords bounds the uploads of a topic.
	mostRecords = 30
)

// topicNames are those of a topic, its fork, and the fork of that fork.
var topicNames = [...]string{"a", "b", "c"}

// A promise is what users may expect of the topics. It knows nothing of objects.
type promise struct {
	topics     [len(topicNames)]promisedTopic
	forkKilled bool

	// disk is the empty log of a leader that erases. With it, erasures and new copies are among the
	// steps, in the place of uploads and of the fork of a fork: all together would take too long.
	disk *commitlog.Log
}

// A promisedTopic is what users may expect of one topic.
type promisedTopic struct {
	made    bool
	deleted bool
	age     int     // of the deletion, in strides
	bounds  []int64 // the log start, and the end of each segment
	removed []removal
	aged    bool // time has passed since retention first removed a segment
	erased  bool // consumers get no record with the key
}

// A removal is a segment that retention has removed, and that can be restored.
type removal struct {
	base int64
	age  int // in strides
}

func (p promisedTopic) live() bool       { return p.made && !p.deleted }
func (p promisedTopic) restorable() bool { return p.deleted && p.age < undeleteStrides }
func (p promisedTopic) segments() int    { return len(p.bounds) - 1 }
func (p promisedTopic) end() int64       { return p.bounds[len(p.bounds)-1] }

// keyed returns the offsets from the log start on at which records with the key were written.
func (p promisedTopic) keyed() (offsets []int64) {
	for offset := p.bounds[0] + testfault.Keyed; offset < p.end(); offset += testfault.BatchRecords {
		offsets = append(offsets, offset)
	}
	return offsets
}

// String returns what Cluster.Read has to return.
func (p promise) String() string {
	var lines []string
	for i, topic := range p.topics {
		if !topic.live() && !topic.restorable() {
			continue
		}
		line := fmt.Sprintf("%s: %d-%d", topicNames[i], topic.bounds[0], topic.end())
		if topic.deleted {
			line = "deleted " + line
		}
		if topic.erased && topic.segments() > 0 {
			line += fmt.Sprint(" without ", topic.keyed())
		}
		if len(topic.removed) > 0 {
			line += fmt.Sprintf(" (removed %d-%d)", topic.removed[0].base, topic.bounds[0])
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

// later returns the promise a stride later.
func (p promise) later() promise {
	for i := range p.topics {
		topic := &p.topics[i]
		if topic.restorable() {
			topic.age++
		}

		topic.aged = topic.aged || len(topic.removed) > 0
		var removed []removal
		for _, r := range topic.removed {
			if r.age+1 < undeleteStrides {
				removed = append(removed, removal{r.base, r.age + 1})
			}
		}
		topic.removed = removed
	}
	return p
}

// A step is something that may happen next.
type step struct {
	name  string
	do    func(*testing.T, *testfault.Cluster)
	after promise
}

func (p promise) sweep() step {
	return step{"sweep", func(t *testing.T, c *testfault.Cluster) { c.Sweep(t) }, p}
}

func (p promise) wait() step {
	return step{"time passes", func(t *testing.T, c *testfault.Cluster) { c.Pass(t, stride) }, p.later()}
}

// steps lists all that may happen next.
func (p promise) steps() []step {
	all := []step{p.sweep(), p.wait()}
	for i := range p.topics {
		all = append(all, p.stepsOfTopic(i)...)
		all = append(all, p.forksOfTopic(i)...)
		all = append(all, p.rewritesOfTopic(i)...)
	}
	return all
}

// stepsOfTopic lists what may happen to one topic.
func (p promise) stepsOfTopic(i int) (all []step) {
	name := topicNames[i]
	topic := p.topics[i]
	add := func(what string, change func(*promisedTopic), do func(*testing.T, *testfault.Cluster)) {
		after := p
		change(&after.topics[i])
		all = append(all, step{what + " " + name, do, after})
	}

	if topic.restorable() {
		add("restore", func(p *promisedTopic) { p.deleted = false; p.age = 0 },
			func(t *testing.T, c *testfault.Cluster) { must(t, c.Store.RestoreTopic(t.Context(), name, "")) })
	}
	if !topic.live() {
		return all
	}

	add("delete", func(p *promisedTopic) { p.deleted = true },
		func(t *testing.T, c *testfault.Cluster) { c.Delete(t, name) })
	if topic.end() < mostRecords && p.disk == nil {
		add("upload to", func(p *promisedTopic) {
			p.bounds = append(slices.Clone(p.bounds), p.end()+testfault.BatchRecords)
		}, func(t *testing.T, c *testfault.Cluster) { c.Upload(t, name, 0, 1) })
	}
	if topic.segments() > 0 {
		add("retention of", func(p *promisedTopic) {
			p.removed = append(slices.Clone(p.removed), removal{base: p.bounds[0]})
			p.bounds = p.bounds[1:]
		}, func(t *testing.T, c *testfault.Cluster) { c.Expire(t, name, 0) })
	}

	// A leader merges no segment that a fork shares, but a fork may come after the leader has
	// looked. So this merge does not look.
	if i == 0 && topic.segments() > 1 {
		add("merge", func(p *promisedTopic) { p.bounds = []int64{p.bounds[0], p.end()} },
			func(t *testing.T, c *testfault.Cluster) { c.Merge(t, name, 0) })
	}
	return all
}

// forksOfTopic lists the forks that may be made of one topic. The fork of a ends inside a batch,
// and has objects of its own for that. The fork of b shares all of b.
func (p promise) forksOfTopic(i int) (all []step) {
	topic := p.topics[i]
	if !topic.live() || topic.segments() == 0 || i > 0 && p.disk != nil {
		return nil
	}
	bounds := slices.Clone(topic.bounds)
	if i == 0 {
		// The batch that is cut gets a segment of its own. The fork shares the batches before it.
		cutBatch := topic.end() - testfault.BatchRecords
		bounds = slices.Compact(append(bounds[:len(bounds)-1], cutBatch, cutBatch+testfault.BatchRecords/2))
	}
	end := bounds[len(bounds)-1]

	if i+1 < len(topicNames) && !p.topics[i+1].made {
		after := p
		after.topics[i+1] = promisedTopic{made: true, bounds: bounds, erased: topic.erased}
		all = append(all, step{"fork " + topicNames[i], func(t *testing.T, c *testfault.Cluster) {
			makeFork(t, c, topicNames[i], topicNames[i+1], end)
		}, after})
	}
	if i == 0 && !p.forkKilled {
		after := p
		after.forkKilled = true
		all = append(all, step{"kill a fork of a", func(t *testing.T, c *testfault.Cluster) {
			beginFork(t, c, "a", "killed", end)
		}, after})
	}
	return all
}

// rewritesOfTopic lists the steps that give one topic other objects. Both let the time of undelete
// begin anew for some removed segments, and which these are depends on objects. So they come only
// while none of that time has passed.
func (p promise) rewritesOfTopic(i int) (all []step) {
	name := topicNames[i]
	topic := p.topics[i]
	if p.disk == nil || !topic.live() || topic.aged {
		return nil
	}

	if topic.segments() > 0 {
		all = append(all, step{"new copy of " + name,
			func(t *testing.T, c *testfault.Cluster) { c.NewCopy(t, name, 0) }, p})
	}
	if !topic.erased {
		after := p
		after.topics[i].erased = true
		all = append(all, step{"erase in " + name,
			func(t *testing.T, c *testfault.Cluster) { eraseKey(t, c, name, topic.end(), p.disk) }, after})
	}
	return all
}

// eraseKey has the leader of a topic erase c.Key below offset end in the bucket.
func eraseKey(t *testing.T, c *testfault.Cluster, topic string, end int64, disk *commitlog.Log) {
	t.Helper()
	l := c.Lead(t, topic, 0)
	cfg := c.Sweeper()
	cfg.Self = 1
	cfg.ClusterID = c.Owner.Cluster
	must(t, tiering.New(cfg).EraseBucket(t.Context(), c.Store,
		tiering.Leader{Of: l.TopicPartition, Name: topic, Epoch: l.Epoch, Disk: disk},
		commitlog.Erasure{End: end, LeaderEpoch: l.Epoch,
			Matches: func(key []byte) bool { return bytes.Equal(key, c.Key) }}))
}

// beginFork does all that a fork takes, but for the last transaction. A fork of one name always has
// the same id.
func beginFork(t *testing.T, c *testfault.Cluster, topic, name string, end int64) []metadata.SegmentCopy {
	t.Helper()
	l := c.Lead(t, topic, 0)
	forker := tiering.NewForker(c.Bucket, c.Store, testfault.Undelete)
	defer forker.Close()

	branch, err := forker.Branch(t.Context(), l.Segments, l.Start, end, uuid.NewSHA1(uuid.Nil, []byte(name)), name)
	must(t, err)
	must(t, c.Store.KeepCopying(t.Context(), branch.Copies, tiering.IntentGrace))
	must(t, branch.Store(t.Context(), c.Bucket, c.Owner.Cluster))
	return branch.Copies
}

// makeFork makes topic name of the records of topic below offset end.
func makeFork(t *testing.T, c *testfault.Cluster, topic, name string, end int64) {
	t.Helper()
	must(t, c.Store.Fork(t.Context(), name, []int64{0}, beginFork(t, c, topic, name, end)))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// describeRows selects all that decides about deletions, without the ids of segments, and with ages
// only as far as they matter: two states with the same text have the same future.
const describeRows = `SELECT concat(
	(SELECT string_agg(line, ';' ORDER BY line) FROM (SELECT concat_ws(' ', s.topic_id, s.base_offset, s.end_offset,
			s.state, s.reason, s.claimed_until = 'infinity', s.claimed_until > clock_timestamp(),
			CASE WHEN s.state <> 1 THEN least($2, floor(extract(epoch FROM clock_timestamp() - s.changed_at) / $1)) END,
			o.topic_id, o.base_offset, o.end_offset) AS line
		FROM remote_segment AS s LEFT JOIN remote_segment AS o ON o.segment_id = s.shares WHERE s.state <> 3) AS l),
	'/', (SELECT string_agg(concat(topic_id, ends_at > clock_timestamp()), ';' ORDER BY topic_id) FROM kept_topic),
	'/', (SELECT string_agg(concat(topic_id, deleted_at > clock_timestamp() - interval '1 hour'), ';' ORDER BY topic_id)
		FROM deleted_topic))`

// A state is one that a sequence of steps leads to.
type state struct {
	promise promise
	path    []string
	key     string // the same for states that have the same future
	rewind  func(*testing.T)
}

// An explorer tries sequences of steps on one cluster.
type explorer struct {
	t        *testing.T
	c        *testfault.Cluster
	path     []string        // of the state that the cluster is in
	reached  map[string]bool // states from which all steps are tried
	verified map[string]bool // states in which all records were read
	drained  map[string]bool // states from which time has passed until nothing more was deleted
	taken    int             // steps
}

// take takes a step in the state that the cluster is in, and checks that the promise holds after
// it.
func (e *explorer) take(s step) state {
	e.path = append(slices.Clone(e.path), s.name)
	s.do(e.t, e.c)
	e.taken++

	rows := testpg.Value[string](e.t, e.c.SQL, describeRows, stride.Seconds(), undeleteStrides)
	key := fmt.Sprint(s.after.topics, s.after.forkKilled, rows, len(e.c.Bucket.Keys("")))
	if !e.verified[key] {
		e.c.Want(e.t, s.after.String())
		e.verified[key] = true
	}
	return state{promise: s.after, path: e.path, key: key}
}

// drain lets time pass and a broker sweep until that changes nothing any more. Then the bucket must
// have only what live topics need. The cluster is in state s at first.
func (e *explorer) drain(s state) {
	for !e.drained[s.key] {
		e.drained[s.key] = true
		next := e.take(e.take(s.promise.sweep()).promise.wait())
		if next.key == s.key {
			if strays := e.c.Strays(e.t); len(strays) > 0 {
				e.t.Fatalf("nobody needs these objects, and they stay: %q", strays)
			}
		}
		s = next
	}
}

// explore tries all sequences of up to n steps from the state that the cluster is in. Each is
// followed by all the time that it takes to delete what nobody needs.
func (e *explorer) explore(from state, n int) {
	from.rewind = e.c.Mark(e.t)
	level := []state{from}
	for range n {
		var next []state
		for _, before := range level {
			for _, s := range before.promise.steps() {
				before.rewind(e.t)
				e.path = before.path
				after := e.take(s)
				if e.reached[after.key] {
					continue
				}

				e.reached[after.key] = true
				after.rewind = e.c.Mark(e.t)
				next = append(next, after)
				e.drain(after)
			}
		}
		level = next
	}
}

// TestEverySequence: from a topic, and from a topic with a fork and the fork of that, all short
// sequences of steps are tried, with the statements of brokers in a real Postgres. After each step,
// every record can be read that a live or restorable topic has. In the end, all other objects are
// deleted. The same goes for sequences with erasures and with new copies of a compacted log, from a
// topic, and from a topic with a fork.
func TestEverySequence(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	c := testfault.NewCluster(t)
	c.Key = []byte("to be erased")
	c.Create(t, "a", 1)
	c.Upload(t, "a", 0, 2)
	rewind := c.Mark(t)

	e := &explorer{t: t, c: c, verified: map[string]bool{}, drained: map[string]bool{}}
	defer func() {
		if t.Failed() {
			t.Logf("after these steps: %s", strings.Join(e.path, ", "))
		}
	}()
	began := time.Now()
	disk := newRig(t, nil, 32<<20).log
	for _, opening := range []struct {
		steps []string
		disk  *commitlog.Log
	}{{nil, nil}, {[]string{"fork a", "fork b"}, nil}, {nil, disk}, {[]string{"fork a"}, disk}} {
		rewind(t)
		e.path = nil
		e.reached = map[string]bool{}
		s := state{promise: promise{disk: opening.disk}}
		s.promise.topics[0] = promisedTopic{made: true, bounds: []int64{0, 10, 20}}
		for _, name := range opening.steps {
			steps := s.promise.steps()
			s = e.take(steps[slices.IndexFunc(steps, func(s step) bool { return s.name == name })])
		}
		e.explore(s, cmp.Or(*exploredSteps, 3))
		t.Logf("after %s, %d steps have led to %d different states", time.Since(began).Round(time.Second), e.taken,
			len(e.verified))
	}
}
