package group

import "time"

// saves tracks a group that is written to Postgres as a whole, and the responses P that wait for
// that. One write is under way at a time, and has all changes made until it began.
type saves[P any] struct {
	version       int64 // of the state in memory
	savedVersion  int64 // of what Postgres has
	savingVersion int64 // of what is being written; 0: nothing is
	lastSave      int64 // id of the last saveEffect
	stored        bool  // Postgres has the group, or is about to
	saveFailed    bool  // in the current Step
	saveDue       time.Time
	promises      []promised[P]
}

// A promised response waits until Postgres has that version of the group.
type promised[P any] struct {
	promise P
	version int64
}

// needsSave returns true if something has changed, and no write is under way.
func (s *saves[P]) needsSave() bool { return s.savingVersion == 0 && s.version != s.savedVersion }

// beginSave returns the id of a write of the current version.
func (s *saves[P]) beginSave() int64 {
	s.lastSave++
	s.stored = true
	s.savingVersion = s.version
	return s.lastSave
}

// endSave returns the responses that waited for a write. If it has failed, retry is set.
func (s *saves[P]) endSave(e savedEvent, now time.Time, retry *alarm) (due []P) {
	if e.id != s.lastSave || s.savingVersion == 0 {
		return nil // of the group that this one has replaced
	}

	done := s.savingVersion
	s.savingVersion = 0
	if e.err == nil {
		s.savedVersion = done
	} else {
		s.saveFailed = true
		s.saveDue = now.Add(saveAgain)
		retry.by(s.saveDue)
	}
	return s.takePromises(done)
}

// takePromises removes and returns the responses that show nothing later than version.
func (s *saves[P]) takePromises(version int64) (due []P) {
	all := s.promises
	s.promises = nil
	for _, p := range all {
		if p.version > version {
			s.promises = append(s.promises, p)
		} else {
			due = append(due, p.promise)
		}
	}
	return due
}
