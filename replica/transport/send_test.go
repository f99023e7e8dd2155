package transport

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The sender would otherwise wait for the response to a request that was never written.
func TestARequestThatCannotBeEncodedFails(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	theirs.Close()
	c := &conn{nc: ours, format: kmsg.NewRequestFormatter()}

	err := c.Send(&kmsg.EndTxnRequest{TransactionalID: strings.Repeat("x", 1<<15)})
	if err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("%v, want an error about the length", err)
	}
}
