package admin

import (
	"context"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/erase"
	"varve/internal/base/textfmt"
	"varve/metadata"
)

// requireToErase returns an error unless the caller may start and see erasures of a topic. DELETE
// is not enough: all else that it allows can be undone.
func requireToErase(who Caller, topic string) error {
	if err := who.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return err
	}
	return requireOnTopic(who, topic, kmsg.ACLOperationDelete)
}

func (s *Service) eraser() *erase.Eraser {
	return erase.New(erase.Config{Store: s.Store, Broker: s.Config, OpenBucket: s.OwnBucket,
		MirrorAdvice: s.mirrorAdvice})
}

// Erase starts an erasure, which the brokers carry out, and does not wait for it. No error and no
// audit event has a key.
func (s *Service) Erase(ctx context.Context, who Caller, req erase.Request, _ Progress) (erase.Result, error) {
	if err := requireToErase(who, req.Topic); err != nil {
		return erase.Result{}, err
	}

	eraser := s.eraser()
	plan, err := eraser.Plan(ctx, req)
	if err != nil || req.ValidateOnly {
		return plan, err
	}
	result, err := eraser.Start(ctx, req, plan, who.String())

	// A request that fails may have committed, so the event has the id whenever there is one.
	detail := "erasure"
	if req.DryRun {
		detail = "dry run"
	}
	if result.ID != uuid.Nil {
		detail += " " + result.ID.String()
	}
	detail += " of " + textfmt.Count(metadata.NewKeySet(nil, req.NormalizedKeys()).Len(), "key")
	who.Audit(kmsg.ACLOperationDelete, TopicResource(req.Topic), detail, err)
	return result, err
}

// ErasureStatus returns the state of an erasure at once.
func (s *Service) ErasureStatus(ctx context.Context, who Caller, req erase.StatusRequest,
	_ Progress) (erase.Status, error) {
	if err := requireToErase(who, req.Topic); err != nil {
		return erase.Status{}, err
	}
	return s.eraser().Status(ctx, req)
}

// CloseErasure cleans up when a caller has stopped waiting. A real erasure goes on.
func (s *Service) CloseErasure(ctx context.Context, who Caller, req erase.Ref, _ Progress) (struct{}, error) {
	if err := requireToErase(who, req.Topic); err != nil {
		return struct{}{}, err
	}
	return struct{}{}, s.eraser().DropDryRun(ctx, req)
}
