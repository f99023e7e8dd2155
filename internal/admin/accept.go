package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/textfmt"
)

// An AcceptRequest asks to accept the pending restore.
type AcceptRequest struct {
	DryRun bool `json:"dry_run,omitempty"` // brokers of 0.4.0 refuse the field
}

// An Acceptance is the result of AcceptRestore.
type Acceptance struct {
	RestoredAt *time.Time `json:"restored_at"` // nil: no restore was pending
	// Removes is what a dry run has found that the acceptance would remove.
	Removes []string `json:"removes,omitempty"`
}

// AcceptRestore lets a restored cluster delete objects from before the restore. Repeating it is harmless.
func (s *Service) AcceptRestore(ctx context.Context, who Caller, req AcceptRequest,
	progress Progress) (Acceptance, error) {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return Acceptance{}, err
	}
	if req.DryRun {
		return s.planAcceptRestore(ctx, who)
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
	return Acceptance{RestoredAt: new(accepted.At.UTC())}, nil
}

// planAcceptRestore is the dry run of AcceptRestore.
func (s *Service) planAcceptRestore(ctx context.Context, who Caller) (Acceptance, error) {
	im, err := s.Store.Snapshot(ctx)
	if err != nil || im.PendingRestore == nil {
		return Acceptance{}, err
	}
	held, err := s.Store.HeldByRestore(ctx)
	if err != nil {
		return Acceptance{}, err
	}

	at := im.PendingRestore.At.UTC()
	removes := []string{"the way to take back the restore of " + textfmt.UTC(at) + ": older backups are deleted"}
	if held.Segments > 0 {
		removes = append(removes, fmt.Sprintf("%s with %s, which no topic has any more",
			textfmt.Count(int(held.Segments), "segment"), textfmt.Bytes(held.Bytes)))
	}

	hidden := 0
	for _, name := range held.DeletedTopics {
		if who.May(kmsg.ACLOperationDescribe, TopicResource(name)) {
			removes = append(removes, "the deleted topic "+name+", which can still be restored")
		} else {
			hidden++
		}
	}
	if hidden > 0 {
		removes = append(removes, textfmt.Count(hidden, "deleted topic")+" that you may not describe")
	}
	return Acceptance{RestoredAt: &at, Removes: removes}, nil
}
