package historymodel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The test sends requests itself. A client library would pause between attempts, and choose the
// versions and the sequences.

type connection struct{ net.Conn }

// errUnreachable counts as a retriable error.
var errUnreachable = kerr.BrokerNotAvailable

func (n *node) hangUp() {
	if n.conn != nil {
		_ = n.conn.Close()
		n.conn = nil
	}
}

// ask sends a request to a broker, and returns its response.
func ask[R kmsg.Response](c *cluster, id int32, version int16, req kmsg.Request) (resp R, err error) {
	if id < 1 || !c.nodes[id-1].Up() {
		return resp, fmt.Errorf("broker %d: %w", id, errUnreachable)
	}
	n := c.nodes[id-1]
	if n.conn == nil {
		conn, err := net.Dial("tcp", n.Addr)
		must(err)
		n.conn = &connection{conn}
	}

	req.SetVersion(version)
	got, err := n.conn.exchange(req)
	if err != nil {
		failf("no response of broker %d to %s: %v", id, kmsg.NameForKey(req.Key()), err)
	}
	return got.(R), nil
}

func (c *connection) exchange(req kmsg.Request) (kmsg.Response, error) {
	err := c.SetDeadline(time.Now().Add(*patience))
	if err == nil {
		_, err = c.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1))
	}
	var size int32
	if err == nil {
		err = binary.Read(c, binary.BigEndian, &size)
	}
	body := make([]byte, size)
	if err == nil {
		_, err = io.ReadFull(c, body)
	}
	if err != nil {
		return nil, err
	}

	header := 4 // the correlation id
	if req.IsFlexible() {
		header++ // no tagged fields
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	return resp, resp.ReadFrom(body[header:])
}

// retry repeats an attempt while its error is one that clients retry, and returns the last error.
func (c *cluster) retry(what string, attempt func() error) (err error) {
	c.await(what, func() error {
		err = attempt()
		if kerr.IsRetriable(err) || errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		return nil
	})
	return err
}

// metadata returns what a broker says of all topics.
func (c *cluster) metadata(n *node) *kmsg.MetadataResponse {
	resp, err := ask[*kmsg.MetadataResponse](c, n.id, 12, kmsg.NewPtrMetadataRequest())
	must(err)
	return resp
}

// leader returns the broker that leads a partition, or -1.
func (c *cluster) leader(name string, partition int) int32 {
	for _, t := range c.metadata(c.running()[0]).Topics {
		for _, p := range t.Partitions {
			if *t.Topic == name && p.Partition == int32(partition) {
				return p.Leader
			}
		}
	}
	return -1
}

// The types of coordinators.
const (
	ofGroup       = 0
	ofTransaction = 1
)

// coordinate sends a request to the coordinator of key until code finds no retriable error in the
// response.
func coordinate[R kmsg.Response](c *cluster, keyType int8, key string, version int16, req kmsg.Request,
	code func(R) int16) (resp R, err error) {
	err = c.retry(kmsg.NameForKey(req.Key()), func() error {
		found, err := ask[*kmsg.FindCoordinatorResponse](c, c.running()[0].id, 3,
			&kmsg.FindCoordinatorRequest{CoordinatorKey: key, CoordinatorType: keyType})
		must(err)
		if err := kerr.ErrorForCode(found.ErrorCode); err != nil {
			return err
		}
		if resp, err = ask[R](c, found.NodeID, version, req); err != nil {
			return err
		}
		return kerr.ErrorForCode(code(resp))
	})
	return resp, err
}
