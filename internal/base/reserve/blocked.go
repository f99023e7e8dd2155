package reserve

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// refusalLife is how long a refusal counts unless it is repeated. A job that still needs the space retries sooner.
const refusalLife = 20 * time.Minute

type requestKey struct{ job, subject string }

func keyOf(q Request) requestKey { return requestKey{q.Job, q.Subject} }

type refusal struct {
	Request
	at time.Time
}

func (l *Ledger) noteRefusal(q Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireRefusals()
	l.mu.refused[keyOf(q)] = refusal{q, l.cfg.Now()}
}

// expireRefusals REQUIRES: mu.
func (l *Ledger) expireRefusals() {
	now := l.cfg.Now()
	maps.DeleteFunc(l.mu.refused, func(_ requestKey, r refusal) bool { return now.Sub(r.at) > refusalLife })
}

// Withdraw says that the job of a refused request has succeeded without a reservation.
func (l *Ledger) Withdraw(q Request) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.refused, keyOf(q))
}

// A BlockedJob waits for space in a log directory. Brokers exchange it as JSON.
type BlockedJob struct {
	Job          string `json:"job"`
	Dir          string `json:"dir"`
	MissingBytes int64  `json:"missingBytes"` // for the largest of its requests
}

// Blocked returns the jobs that were refused and would be refused again, by directory and name.
func (l *Ledger) Blocked() (blocked []BlockedJob) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	l.expireRefusals()
	refused := slices.Collect(maps.Values(l.mu.refused))
	l.mu.Unlock()

	slices.SortFunc(refused, func(a, b refusal) int {
		return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Job, b.Job), cmp.Compare(b.Bytes, a.Bytes))
	})
	refused = slices.CompactFunc(refused, func(a, b refusal) bool { return a.Dir == b.Dir && a.Job == b.Job })
	for _, r := range refused {
		if short := l.missing(r.Request) - l.Reclaimable(r.Dir); short > 0 {
			blocked = append(blocked, BlockedJob{Job: r.Job, Dir: r.Dir, MissingBytes: short})
		}
	}
	return blocked
}
