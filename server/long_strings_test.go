package server

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol"
)

var longestString = strings.Repeat("x", protocol.MaxString)

// askTooLong sends a request of a flexible version, in which longestString has one byte more than kmsg encodes.
func askTooLong(p *peer, req kmsg.Request) kmsg.Response {
	p.t.Helper()
	compact := func(s string) []byte { return append(binary.AppendUvarint(nil, uint64(len(s)+1)), s...) }
	frame := bytes.Replace(encode(req, 1), compact(longestString), compact(longestString+"y"), 1)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-sizePrefix))

	p.write(frame)
	return p.receive(req, 1)
}

func TestATooLongNameGetsAResponse(t *testing.T) {
	t.Parallel()
	_, addr := transactionServerWith(t, func(*Config) {})
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{longestString}}

	got := askTooLong(dial(t, addr), req).(*kmsg.DescribeTransactionsResponse).TransactionStates
	if len(got) != 1 || got[0].TransactionalID != longestString || got[0].ErrorCode == 0 {
		t.Errorf("%d states, want one with an error and the truncated id", len(got))
	}
}

func TestATooLongTransactionalIDIsRefused(t *testing.T) {
	t.Parallel()
	_, addr := transactionServerWith(t, func(*Config) {})
	req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &longestString, TransactionTimeoutMillis: 60_000,
		ProducerID: -1, ProducerEpoch: -1}

	got := askTooLong(dial(t, addr), req).(*kmsg.InitProducerIDResponse)
	if got.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("%v, want INVALID_REQUEST", kerr.ErrorForCode(got.ErrorCode))
	}
}
