package server

import (
	"sync"
	"time"

	"varve/internal/protocol/kafkaerr"
)

const (
	// complaintPause is how often the log tells the same about the same client: one that cannot
	// work tries again up to twenty times a second.
	complaintPause = time.Minute
	// maxComplaints bounds what is remembered of that.
	maxComplaints = 1000
)

// complaints are what the log has told about clients that cannot work as they are set up. Most of
// them see a connection that ends, and no more: the log is where their users learn why. The zero
// value is ready. Safe for concurrent use.
type complaints struct {
	mu   sync.Mutex
	told map[complaint]time.Time
}

type complaint struct{ host, text string }

// note remembers that text is told about the clients at host. It returns true if that is due, and
// false if it was told a moment ago.
func (c *complaints) note(host, text string, now time.Time) (due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// If there are too many, all are forgotten: the log repeats itself then, and misses
	// nothing.
	if c.told == nil || len(c.told) >= maxComplaints {
		c.told = map[complaint]time.Time{}
	}

	about := complaint{host, text}
	last, told := c.told[about]
	if told && now.Sub(last) < complaintPause {
		return false
	}
	c.told[about] = now
	return true
}

// complain tells the log, once a minute, what the matter is with a client that was answered, and
// what to do about it. more are further attributes, which must not be secret.
func (s *Server) complain(r *request, event, hint string, more ...any) {
	if s.complaints.note(r.clientHost, event, s.now()) {
		about := []any{"peer", r.clientHost, "client", kafkaerr.Shorten(r.clientID), "hint", hint}
		s.log.Warn(event, append(about, more...)...)
	}
}
