package health

import (
	"fmt"
	"time"

	"varve/internal/base/textfmt"
	"varve/metadata"
)

// untilLayout has the milliseconds of a backup's key: --until with fewer would take the one before.
const untilLayout = "2006-01-02T15:04:05.000Z"

// DescribePending returns lines for people, which say how a restore is accepted or taken back.
func DescribePending(r *metadata.PendingRestore) string {
	until := func(t time.Time) string { return "--until " + t.UTC().Format(untilLayout) }
	text := fmt.Sprintf("the restore of %s is not accepted yet: nothing that the bucket had before it is deleted, "+
		"except by an erasure", textfmt.UTC(r.At))
	for i, at := range r.Previous {
		if i == 0 {
			text += "\n  to take it back, stop the brokers and restore into an empty database with " + until(at)
		} else {
			text += "\n  that state is of a restore that was not accepted either: the one before it is " + until(at)
		}
	}
	if len(r.Previous) > 0 && r.Previous[0].After(r.At) {
		text += "\n  the bucket has backups from the future, which a restore without --until takes until you accept"
	}
	return text + "\n  to keep it, run `varve restore accept`"
}
