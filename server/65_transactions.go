package server

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator/txn"
	"varve/internal/base/regex"
)

var (
	_ = register(api{key: kmsg.DescribeTransactions, asks: true, min: 0, max: 0,
		needs: rights{{toDescribe, onTransactionalID}, {toDescribe, onTopic}}, handle: handleDescribeTransactions})
	_ = register(api{key: kmsg.ListTransactions, asks: true, min: 0, max: 2,
		needs:  rights{{toDescribe, onTransactionalID}},
		handle: handleListTransactions})
)

func handleDescribeTransactions(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeTransactionsRequest)
	return later(func(ctx context.Context) reply {
		resp := kmsg.NewPtrDescribeTransactionsResponse()

		// The coordinator gets all ids at once. places says where each one stands in the answer.
		var ids []string
		var places []int
		for i, id := range req.TransactionalIDs {
			state := kmsg.NewDescribeTransactionsResponseTransactionState()
			state.TransactionalID = id
			switch {
			case !s.enforce(r, toDescribe, aTransactionalID(id)):
				state.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
			case id == "":
				state.ErrorCode = kerr.InvalidRequest.Code
			default:
				ids = append(ids, id)
				places = append(places, i)
			}
			resp.TransactionStates = append(resp.TransactionStates, state)
		}
		if len(ids) == 0 {
			return answer(resp)
		}

		described, refusals := s.cfg.Transactions.Describe(ctx, ids...)
		for i, place := range places {
			if refusals[i] != nil {
				resp.TransactionStates[place].ErrorCode = refusals[i].Code
				continue
			}
			resp.TransactionStates[place] = s.transactionState(r, described[i])
		}
		return answer(resp)
	})
}

// transactionState returns the answer about one transactional id.
func (s *Server) transactionState(r *request, d txn.Description) kmsg.DescribeTransactionsResponseTransactionState {
	state := kmsg.NewDescribeTransactionsResponseTransactionState()
	state.TransactionalID = d.ID
	state.State = d.State
	state.TimeoutMillis = int32(d.Timeout.Milliseconds())

	// -1 says that no transaction runs.
	state.StartTimestamp = -1
	if !d.Began.IsZero() {
		state.StartTimestamp = d.Began.UnixMilli()
	}

	state.ProducerID = d.Producer.ID
	state.ProducerEpoch = d.Producer.Epoch

	im := s.clientImage()
	for _, tp := range d.Partitions {
		topic := im.Topics[tp.TopicID]

		// A topic that was deleted has no name to answer with. And a client that may see the
		// transactional id may not see all of its topics.
		if topic == nil || !s.allows(r, toDescribe, aTopic(topic.Name)) {
			continue
		}

		last := len(state.Topics) - 1
		if last < 0 || state.Topics[last].Topic != topic.Name {
			t := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
			t.Topic = topic.Name
			state.Topics = append(state.Topics, t)
			last++
		}
		state.Topics[last].Partitions = append(state.Topics[last].Partitions, tp.Partition)
	}
	return state
}

func handleListTransactions(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ListTransactionsRequest)
	resp := kmsg.NewPtrListTransactionsResponse()
	filter := txn.Filter{States: map[string]bool{}, ProducerIDs: map[int64]bool{}, RunningFor: -1}
	for _, id := range req.ProducerIDFilters {
		filter.ProducerIDs[id] = true
	}
	if req.Version >= 1 && req.DurationFilterMillis >= 0 {
		filter.RunningFor = time.Duration(req.DurationFilterMillis) * time.Millisecond
	}

	// The pattern has to match the whole id (KIP-1152).
	var pattern *regexp.Regexp
	if req.TransactionalIDPattern != nil && *req.TransactionalIDPattern != "" {
		var err error
		pattern, _, err = regex.Compile(*req.TransactionalIDPattern)
		if err != nil {
			resp.ErrorCode = kerr.InvalidRegularExpression.Code
			return answer(resp)
		}
	}

	for _, state := range req.StateFilters {
		if slices.Contains(txn.States, state) {
			filter.States[state] = true
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	if len(req.StateFilters) > 0 && len(filter.States) == 0 {
		return answer(resp) // nothing is in an unknown state
	}

	// Matching may take long, so the broker matches only the ids that the client may see.
	filter.Wants = func(id string) bool {
		return s.allows(r, toDescribe, aTransactionalID(id)) && (pattern == nil || pattern.MatchString(id))
	}

	return later(func(ctx context.Context) reply {
		found, err := s.cfg.Transactions.List(ctx, filter)
		if err != nil {
			resp.ErrorCode = err.Code
			return answer(resp)
		}

		for _, d := range found {
			state := kmsg.NewListTransactionsResponseTransactionState()
			state.TransactionalID = d.ID
			state.ProducerID = d.Producer.ID
			state.TransactionState = d.State
			resp.TransactionStates = append(resp.TransactionStates, state)
		}
		return answer(resp)
	})
}
