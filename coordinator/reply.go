package coordinator

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Reply is where the answer to one request goes. The request's event carries it to the machine,
// which answers at once, or keeps it and answers later: by an effect, or by a Write that is done.
// Only the first answer counts, so that a shard that is lost can answer for its machines.
//
// A nil Reply can be answered, and nobody hears it. All methods are safe for concurrent use.
type Reply[T any] struct {
	answered atomic.Bool
	result   chan result[T] // has room for the one answer
	ended    <-chan struct{}
}

type result[T any] struct {
	value T
	err   *kerr.Error
}

// NewReply returns a Reply that waits for a T.
func NewReply[T any]() *Reply[T] { return &Reply[T]{result: make(chan result[T], 1)} }

// Answer gives the requester what it asked for.
func (r *Reply[T]) Answer(value T) { r.answerOnce(result[T]{value: value}) }

// Fail gives the requester an error instead of an answer. err is not nil.
func (r *Reply[T]) Fail(err *kerr.Error) { r.answerOnce(result[T]{err: err}) }

func (r *Reply[T]) answerOnce(with result[T]) {
	if r != nil && r.answered.CompareAndSwap(false, true) {
		r.result <- with
	}
}

// Wait returns the answer, once, after the request has been given to Shell.Send. It returns
// COORDINATOR_NOT_AVAILABLE if ctx or the Shell ends first. The request itself goes on: a client
// may leave a group and close its connection at once.
func (r *Reply[T]) Wait(ctx context.Context) (T, *kerr.Error) {
	select {
	case answer := <-r.result:
		return answer.value, answer.err
	case <-ctx.Done():
	case <-r.ended:
	}

	var none T
	return none, kerr.CoordinatorNotAvailable
}

// AnyReply is a *Reply of any type.
type AnyReply interface {
	// Fail gives the requester an error instead of an answer.
	Fail(err *kerr.Error)

	isAnswered() bool
	endsWith(shell <-chan struct{})
}

func (r *Reply[T]) isAnswered() bool { return r.answered.Load() }

// endsWith lets Wait end with the shell. It is called before anybody waits.
func (r *Reply[T]) endsWith(shell <-chan struct{}) { r.ended = shell }

// Poll returns the answer if there is one already, once, as Wait does.
func (r *Reply[T]) Poll() (value T, err *kerr.Error, ok bool) {
	select {
	case answer := <-r.result:
		return answer.value, answer.err, true
	default:
		return value, nil, false
	}
}
