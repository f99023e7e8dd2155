package console

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/records"
)

const (
	// mostReplayed and replayTime bound one replay. Its account then has the address of the rest.
	mostReplayed = 100_000
	replayTime   = 2 * time.Minute
	// countTime bounds how long a preview counts. The replay takes what was counted by then.
	countTime = 15 * time.Second
	// mostRemembered is of how many replays a broker keeps the account.
	mostRemembered = 200
)

type replayPage struct {
	Range       url.Values // for the form that asks for another preview
	To          string
	Limit, Most int64
	Time        time.Duration
	Mistake     string

	// The others are set in a preview.
	Records, Bytes int64
	KeepsPartition bool
	Early          string     // why the count has ended before the range; empty: it has not
	Unreadable     string     // how many values the filter could not read; empty: none
	Rest           string     // address of the preview of what was not counted
	Confirmation   url.Values // nil: there is nothing to confirm
}

// An account says what a replay has done.
type account struct {
	records.Account
	Failed bool   // the replay has met an error, and not only a limit
	Early  string // why it has ended before its range; empty: it has not
	begin  string // the positions at which the rest begins
}

type replayedPage struct {
	account
	To, Rest string
	IsRepeat bool // an earlier request has done the replay
}

// previewReplay asks for the topic to write to, and then counts what a replay would write there.
// The confirmation has the very range and count that the page shows.
func (v *visit) previewReplay() error {
	all, err := v.topic()
	if err != nil {
		return err
	}
	s, err := v.selection(all, mostReplayed)
	if err != nil {
		return err
	}

	page := replayPage{Range: s.rest(), To: cmp.Or(v.text("to"), all[0].Topic), Limit: s.Most, Most: mostReplayed,
		Time: replayTime}
	if v.text("to") == "" {
		return v.show("replay", "topics", all[0].Topic, page)
	}
	target, err := v.topicNamed(page.To, toWrite)
	if err != nil {
		page.Mistake = problemOf(err).text
		return v.show("replay", "topics", all[0].Topic, page)
	}

	page.KeepsPartition = len(target) == len(all)
	confirmation := s.rest()
	page.Records, err = s.Scan(v.ctx, s.Most, countTime, func(r *kgo.Record) error {
		page.Bytes += int64(records.Size(r))
		return nil
	})
	if err != nil {
		return err
	}
	if count := s.Stats().Unreadable; count > 0 {
		page.Unreadable = unreadableNote(count)
	}
	if s.HasRest() {
		page.Early = whyEarly(nil, page.Records == s.Most)
		page.Rest = v.previewAddress(s.rest())
	}
	if page.Records > 0 {
		confirmation.Set("end", s.rest().Get("end")) // compaction may have moved it
		confirmation.Set("to", page.To)
		confirmation.Set("limit", strconv.FormatInt(page.Records, 10))
		confirmation.Set("once", rand.Text())
		page.Confirmation = confirmation
	}
	return v.show("replay", "topics", all[0].Topic, page)
}

// previewAddress returns that of the preview of a rest, into the topic of this request.
func (v *visit) previewAddress(fields url.Values) string {
	fields.Set("to", v.text("to"))
	return v.restPage("replay", fields)
}

// replay produces the records that a preview has counted, and shows the account. A confirmation
// that comes again, by a double click or a reload, gets the same account and writes nothing.
func (v *visit) replay() error {
	if v.text("once") == "" || v.text("end") == "" {
		return badInput("A replay needs its preview. Open the topic, and choose Produce again.")
	}
	all, err := v.topic(toRead)
	if err != nil {
		return err
	}

	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", v.person.User, all[0].Topic, v.r.Form.Encode()))
	run, isFirst := v.console.replays.claim(key)
	if isFirst {
		func() {
			defer close(run.done)
			run.account, run.refusal = v.runReplay(all)
		}()
	}
	<-run.done // the context of the first request bounds this
	if run.refusal != nil {
		v.console.replays.forget(key, run)
		p := problemOf(run.refusal)
		return &problem{p.status, "Nothing was written. " + p.text}
	}

	page := replayedPage{account: run.account, To: v.text("to"), IsRepeat: !isFirst}
	if run.account.begin != "" {
		rest := v.view()
		rest.Set("id", v.text("id"))
		rest.Set("begin", run.account.begin)
		rest.Set("end", v.text("end"))
		page.Rest = v.previewAddress(rest)
	}
	return v.show("replayed", "topics", all[0].Topic, page)
}

// runReplay writes the records of the form's range. After an error, nothing was sent: later
// failures are in the account.
func (v *visit) runReplay(all []partition) (account, error) {
	target, err := v.topicNamed(v.text("to"), toWrite)
	if err != nil {
		return account{}, err
	}
	s, err := v.selection(all, mostReplayed)
	if err != nil {
		return account{}, err
	}

	s.IsState = false // only what the preview has counted is written

	c := records.NewCopier(records.CopierConfig{Target: target, KeepsPartition: len(target) == len(all),
		Leaders: v.broker, Authorize: func() error { return v.require(toWrite, onTopic(target[0].Topic)) }})
	taken, unread := s.Scan(v.ctx, s.Most, replayTime, func(r *kgo.Record) error { return c.Add(v.ctx, r) })
	err = cmp.Or(c.Flush(v.ctx), unread) // what was read before a failure is written, too
	c.Rewind(s.Cursors)

	done := account{Account: c.Account}
	if s.HasRest() {
		done.Failed = err != nil
		done.Early = whyEarly(err, taken == s.Most)
		done.begin = s.rest().Get("begin")
	} else if taken < s.Most && v.text("limit") != "" && s.Compaction(v.ctx).IsOn {
		done.Failed = true
		done.Early = fmt.Sprintf("Of the records that the preview has counted, %s have left the topic, as by "+
			"compaction. Their keys may have newer ones: begin another replay to get those.", count(s.Most-taken))
	}
	return done, nil
}

// A replayKey stands for a person and a confirmation.
type replayKey = [sha256.Size]byte

// A replayRun is a replay that has begun. Its other fields may be read once done is closed.
type replayRun struct {
	done    chan struct{}
	account account
	refusal error
}

// replays are the last mostRemembered replays. The zero value is ready, and safe for concurrent
// use.
type replays struct {
	mu    sync.Mutex
	byKey map[replayKey]*replayRun
	order []replayKey // the oldest first
}

// claim returns the replay with a key. The first caller has to run it, and to close its done.
func (r *replays) claim(key replayKey) (run *replayRun, isFirst bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if run := r.byKey[key]; run != nil {
		return run, false
	}

	if r.byKey == nil {
		r.byKey = map[replayKey]*replayRun{}
	}
	if len(r.order) == mostRemembered {
		delete(r.byKey, r.order[0])
		r.order = r.order[1:]
	}
	r.byKey[key] = &replayRun{done: make(chan struct{})}
	r.order = append(r.order, key)
	return r.byKey[key], true
}

// forget drops a replay that has sent nothing, so that its confirmation can be tried again.
func (r *replays) forget(key replayKey, run *replayRun) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey[key] == run {
		delete(r.byKey, key)
		r.order = slices.DeleteFunc(r.order, func(k replayKey) bool { return k == key })
	}
}
