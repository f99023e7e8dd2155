package server

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.AlterClientQuotas, min: 0, max: 1, slow: true,
	needs: rights{{toAlterConfigs, onCluster}}, refuse: refuseAlterClientQuotas, handle: handleAlterClientQuotas})

// QuotaStore changes how much clients may use.
type QuotaStore interface {
	AlterQuotas(ctx context.Context, changes []metadata.QuotaChange) error
}

// handleAlterClientQuotas sets and removes quotas. What is wrong with one entity does not keep the
// others from theirs.
func handleAlterClientQuotas(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.AlterClientQuotasRequest)
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	var changes []metadata.QuotaChange
	places := map[string]int{} // of each entity in the answer
	for i := range req.Entries {
		e := &req.Entries[i]
		name := nameOfEntity(e.Entity)
		if place, again := places[name]; again {
			// As Kafka: the first one counts, and the answer is one error for both.
			setQuotaResult(&resp.Entries[place], kafkaerr.New(kerr.InvalidRequest, "Ignoring duplicate entity"))
			continue
		}

		asked, err := parseQuotas(e)
		changes = append(changes, asked...)
		places[name] = len(resp.Entries)
		resp.Entries = append(resp.Entries, answerQuotaEntry(e, s.refusal(err)))
	}
	if len(changes) == 0 || req.ValidateOnly {
		return answer(resp)
	}

	return later(func(ctx context.Context) reply {
		failure := s.refusal(s.cfg.Quotas.AlterQuotas(ctx, changes))
		s.refresh(ctx)

		// Postgres takes all changes or none, so its error counts for every valid entity.
		for i := range resp.Entries {
			if failure != nil && resp.Entries[i].ErrorCode == 0 {
				setQuotaResult(&resp.Entries[i], failure)
			}
		}
		return answer(resp)
	})
}

// nameOfEntity returns the same text for two entities that have the same parts, in any order.
func nameOfEntity(parts []kmsg.AlterClientQuotasRequestEntryEntity) string {
	var names []string
	for _, part := range parts {
		name := strconv.Quote(part.Type)
		if part.Name != nil {
			name += strconv.Quote(*part.Name)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// parseQuotas returns what an entry changes, or why nothing.
func parseQuotas(e *kmsg.AlterClientQuotasRequestEntry) ([]metadata.QuotaChange, error) {
	entity, err := parseEntity(e.Entity)
	if err != nil {
		return nil, err
	}

	var changes []metadata.QuotaChange
	seen := map[string]bool{}
	for _, op := range e.Ops {
		if seen[op.Key] {
			return nil, kafkaerr.New(kerr.InvalidRequest, "Duplicate quota key %s", op.Key)
		}
		seen[op.Key] = true

		change := metadata.QuotaChange{Entity: entity, Key: op.Key}
		if !op.Remove { // nobody minds if what goes was never there
			if err := checkQuota(entity, op.Key, op.Value); err != nil {
				return nil, err
			}
			change.Value = &op.Value
		}
		changes = append(changes, change)
	}
	return changes, nil
}

func refuseAlterClientQuotas(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	entries := req.(*kmsg.AlterClientQuotasRequest).Entries
	for i := range entries {
		resp.Entries = append(resp.Entries, answerQuotaEntry(&entries[i], err))
	}
	return resp
}

// answerQuotaEntry returns the answer to one entry. err is nil if all is well.
func answerQuotaEntry(e *kmsg.AlterClientQuotasRequestEntry, err *kafkaerr.Error) kmsg.AlterClientQuotasResponseEntry {
	result := kmsg.NewAlterClientQuotasResponseEntry()
	for _, part := range e.Entity {
		result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity(part))
	}
	setQuotaResult(&result, err)
	return result
}

func setQuotaResult(result *kmsg.AlterClientQuotasResponseEntry, err *kafkaerr.Error) {
	if err != nil {
		result.ErrorCode = err.Code.Code
		result.ErrorMessage = &err.Sentence
	}
}
