package broker

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/membership"
	"varve/metadata"
)

// answerBroker answers requests on l with what answers has for their keys, until l is closed.
func answerBroker(l net.Listener, answers map[int16]kmsg.Response) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		size := make([]byte, 4)
		for {
			if _, err := io.ReadFull(conn, size); err != nil {
				break
			}
			req := make([]byte, binary.BigEndian.Uint32(size))
			if _, err := io.ReadFull(conn, req); err != nil {
				break
			}
			resp := answers[int16(binary.BigEndian.Uint16(req))]
			resp.SetVersion(int16(binary.BigEndian.Uint16(req[2:])))
			body := resp.AppendTo(append(req[4:8:8], 0)) // the correlation id, and no tags
			_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		}
		_ = conn.Close()
	}
}

// TestASuccessorIsNotTakenForThisBroker: a broker is cut off from Postgres, and another process was
// started in its place. The others list that one, under the same node.id. So the groups are not
// this broker's any more.
func TestASuccessorIsNotTakenForThisBroker(t *testing.T) {
	t.Parallel()
	cfg, err := config.NewBroker(map[string]string{"node.id": "1"})
	if err != nil {
		t.Fatal(err)
	}
	node := membership.NewNode(membership.NodeConfig{Publisher: membership.NewPublisher(nil, nil, nil)})
	b := &broker{cfg: cfg, node: node}

	for want, answered := range map[bool]*kerr.Error{true: kerr.FetchSessionIDNotFound, false: kerr.StaleBrokerEpoch} {
		listed := kmsg.NewPtrMetadataResponse()
		listed.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "localhost"}}
		fetched := kmsg.NewPtrFetchResponse()
		fetched.ErrorCode = answered.Code
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go answerBroker(l, map[int16]kmsg.Response{listed.Key(): listed, fetched.Key(): fetched})

		other := &metadata.Broker{ID: 2, Host: "127.0.0.1", Port: int32(l.Addr().(*net.TCPAddr).Port)}
		if lists, err := b.listsThis(t.Context(), other); err != nil || lists != want {
			t.Errorf("the other broker answers %v: lists this one %v, %v", answered, lists, err)
		}
		_ = l.Close()
	}
}
