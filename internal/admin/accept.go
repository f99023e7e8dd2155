package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
)

// An AcceptRequest asks to accept the pending restore.
type AcceptRequest struct{}

// An Acceptance is the result of AcceptRestore.
type Acceptance struct {
	RestoredAt *time.Time `json:"restored_at"` // nil: no restore was pending
}

// AcceptRestore lets a restored cluster delete objects from before the restore. Repeating it is harmless.
func (s *Service) AcceptRestore(ctx context.Context, who Caller, _ AcceptRequest,
	progress Progress) (Acceptance, error) {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return Acceptance{}, err
	}
	accepted, err := s.Store.AcceptRestore(ctx)
	if err == nil && accepted == nil {
		progress.send(Event{Text: "no restore waits to be accepted"})
		return Acceptance{}, nil
	}
	who.Audit(kmsg.ACLOperationAlter, ClusterResource, "accept the restore", err)
	if err != nil {
		return Acceptance{}, err
	}
	progress.send(Event{Text: "the restore of " + textfmt.UTC(accepted.At) + " is accepted: brokers now delete " +
		"what the cluster does not need"})
	return Acceptance{new(accepted.At.UTC())}, nil
}
