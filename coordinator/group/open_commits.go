package group

import (
	"slices"
	"sync"
	"time"

	"varve/coordinator"
)

// openCommits knows which groups of a shard have commits that are not answered yet, so that a
// client that reads the offsets can wait for them. Those in transactions are among them: a member
// that takes over a partition must hear that its offset is about to change.
type openCommits struct {
	mu       sync.Mutex
	shard    *shard                // in which the commits were accepted
	last     map[string]*receipt   // of the last commit of each group that is open
	beside   map[string][]*receipt // of each group's commits in transactions, answered in any order
	readers  int                   // that wait for some of them
	answered time.Time             // when one was answered last that is in no transaction
}

// A receipt stands for a commit until it is answered.
type receipt struct {
	shard    *shard
	group    string
	readers  []*reader
	answered bool
	// before is the commit that was the group's last one until this. They are answered in their
	// order, except for one that is refused at once.
	before *receipt
	// producer is that of the transaction, if the commit is a part of one.
	producer int64
}

// A reader is a request that waits for commits: for offsets, or to write others.
type reader struct {
	reply *coordinator.Reply[nothing]
	left  int // receipts that it waits for
}

// add notes a commit of a group.
func (o *openCommits) add(s *shard, group string) *receipt {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.followLocked(s)
	r := &receipt{shard: s, group: group, before: o.last[group]}
	o.last[group] = r
	return r
}

// addBeside notes a commit of a group in a transaction of a producer. It must not be written before
// the group's commits outside of transactions that came earlier, nor before the producer's own:
// whichever is written last counts. waits is false if they are all answered. Else earlier is
// answered when they are.
func (o *openCommits) addBeside(s *shard, group string, producer int64,
	earlier *coordinator.Reply[nothing]) (r *receipt, waits bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.followLocked(s)

	waits = o.awaitLocked(group, earlier, func(other *receipt) bool { return other.producer == producer })
	r = &receipt{shard: s, group: group, producer: producer}
	o.beside[group] = append(o.beside[group], r)
	return r, waits
}

// await answers reply when all commits of the group are answered that have been accepted. It
// returns false if they are.
func (o *openCommits) await(s *shard, group string, reply *coordinator.Reply[nothing]) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.followLocked(s)
	return o.awaitLocked(group, reply, func(*receipt) bool { return true })
}

// awaitLocked is await for the commits outside of transactions, and for those in transactions that
// concern the reader.
func (o *openCommits) awaitLocked(group string, reply *coordinator.Reply[nothing],
	concerns func(inTransaction *receipt) bool) bool {
	waiting := &reader{reply: reply}
	for _, r := range o.beside[group] {
		if concerns(r) {
			r.readers = append(r.readers, waiting)
			waiting.left++
		}
	}

	// Commits outside of transactions are answered in order: the last one stands for all.
	last := o.last[group]
	if last != nil {
		last.readers = append(last.readers, waiting)
		waiting.left++
	}

	if waiting.left == 0 {
		return false
	}
	o.readers++
	return true
}

// followLocked forgets what belongs to a former ownership of the shard. When that ended, all its
// requests were answered.
func (o *openCommits) followLocked(s *shard) {
	if o.shard != s {
		o.shard = s
		o.last = map[string]*receipt{}
		o.beside = map[string][]*receipt{}
		o.readers = 0
	}
}

// markAnswered notes that a commit was answered, and answers the readers that have waited for the
// last of theirs.
func (o *openCommits) markAnswered(r *receipt) {
	o.mu.Lock()
	defer o.mu.Unlock()

	// The commit is of a former ownership of the shard, whose commits are forgotten.
	if o.shard != r.shard {
		return
	}

	if o.last[r.group] == r {
		// A commit can be refused at once, while an earlier one is still on its way.
		if r.before != nil && !r.before.answered {
			o.last[r.group] = r.before
		} else {
			delete(o.last, r.group)
		}
	}

	r.answered = true

	// Otherwise each receipt would keep all earlier ones in memory.
	r.before = nil

	rest := slices.DeleteFunc(o.beside[r.group], func(other *receipt) bool { return other == r })
	if len(rest) > 0 {
		o.beside[r.group] = rest
	} else {
		delete(o.beside, r.group)
	}

	for _, waiting := range r.readers {
		waiting.left--
		if waiting.left == 0 {
			o.readers--
			waiting.reply.Answer(nothing{})
		}
	}
}

// noteAnswer notes that a commit was answered now, for answeredSince.
func (o *openCommits) noteAnswer() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answered = time.Now()
}

// awaited returns true if a reader waits for a commit.
func (o *openCommits) awaited() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.readers > 0
}

// answeredSince returns true if a commit was answered since then: its client may commit again at
// once.
func (o *openCommits) answeredSince(then time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.answered.After(then)
}
