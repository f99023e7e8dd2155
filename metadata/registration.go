package metadata

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
)

// Registered is what is known of a broker when it asks to register.
type Registered struct {
	Broker
	Incarnation uuid.UUID
	LeaseLive   bool // it has been heard of within its session
	Clean       bool // it ended with Unregister: its disks have all that it ever acknowledged
	Durable     bool // they have that however it ended (see Registration)
}

// RegistrationKind is what a registration means for the cluster.
type RegistrationKind int8

const (
	// Amend is the same process again: its epoch stays.
	Amend RegistrationKind = iota
	// Replace is a new process: a new epoch; it starts fenced and leads nothing.
	Replace
)

// CheckRegistration decides whether a broker may register, and what that means (Kafka:
// ClusterControlManager.registerBroker). old is nil for a broker that was never seen.
//
// DUPLICATE_BROKER_REGISTRATION while a live broker has the same id, until its session ends. There
// is one exception: the new process shows the same log directories. A process locks its
// directories, so the old one is gone, and there is nothing to wait for. INVALID_REGISTRATION for a
// registration that lacks something.
func CheckRegistration(old *Registered, r Registration) (RegistrationKind, error) {
	if err := validate(r); err != nil {
		return 0, err
	}
	if old == nil {
		return Replace, nil
	}
	if old.Incarnation == r.Incarnation {
		return Amend, nil
	}

	// If this process rejoins, the registered one has replaced it, and must not be replaced in
	// turn. One that is shutting down has yet to ship its last records.
	if old.LeaseLive && !old.Clean && (r.Rejoin || !sameDirs(old.Dirs, r.Dirs)) {
		if r.AutoID {
			return 0, kafkaerr.New(kerr.DuplicateBrokerRegistration,
				"broker %d runs at %s:%d; if log.dirs is a copy of its disk, empty it to join as a new broker",
				r.ID, old.Host, old.Port)
		}
		return 0, kafkaerr.New(kerr.DuplicateBrokerRegistration,
			"broker %d runs at %s:%d; choose another node.id, or wait until its session has expired",
			r.ID, old.Host, old.Port)
	}
	return Replace, nil
}

// validate returns INVALID_REGISTRATION if r lacks something, or has it twice.
func validate(r Registration) error {
	for i, d := range r.Dirs {
		if d == uuid.Nil || slices.Contains(r.Dirs[:i], d) {
			return kafkaerr.New(kerr.InvalidRegistration, "directory id %s is reserved or given twice", d)
		}
	}

	switch {
	case r.ID < 0:
		return kafkaerr.New(kerr.InvalidRegistration, "broker id %d", r.ID)
	case len(r.Dirs) == 0:
		return kafkaerr.New(kerr.InvalidRegistration, "no log directory")
	case r.Incarnation == uuid.Nil || r.Host == "" || r.Port < 1 || r.Port > 65535:
		return kafkaerr.New(kerr.InvalidRegistration, "incarnation %s at %q:%d", r.Incarnation, r.Host, r.Port)
	}
	return checkEndpoints(r.Endpoints)
}

// sameDirs returns true if a and b, which have no duplicates, have the same members, and any at
// all.
func sameDirs(a, b []DirID) bool {
	return len(a) == len(b) && len(a) > 0 && !slices.ContainsFunc(a,
		func(d DirID) bool { return !slices.Contains(b, d) })
}

// StaleDirs is the error for a registration that shows older copies of log directories. Such a copy
// lacks what was acknowledged since it was made.
type StaleDirs struct {
	Broker BrokerID
	Dirs   []DirID
}

func (e *StaleDirs) Error() string {
	return fmt.Sprintf("broker %d shows older copies of log directories %v", e.Broker, e.Dirs)
}

// mayBeAhead is how many generations a log directory may be ahead of the one in which it was seen
// last. Its broker may have begun two of which the database does not know: one while it ran, and
// one as it stopped.
const mayBeAhead = 2

// CheckGenerations compares the generations of r's log directories with those in which they were
// seen last. known lacks directories that were never seen. A directory in stale shows a lower
// generation: it is an older copy. One in ahead shows a generation that it cannot have reached
// since: the database was put back to an earlier time.
func CheckGenerations(known map[DirID]int64, r Registration) (stale, ahead []DirID) {
	for _, d := range r.Dirs {
		last, seen := known[d]
		shown := r.Generations[d]
		switch {
		case seen && shown < last:
			stale = append(stale, d)
		case seen && shown > last+mayBeAhead:
			ahead = append(ahead, d)
		}
	}
	return stale, ahead
}
