package compare

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// The words for an exchange without an answer.
const (
	Closed = "(closed by the broker)"
	Silent = "(no answer within 3 s, connection open)"
)

// A Reply is what a broker did about a request.
type Reply struct {
	Frame   []byte // the answer with its size in front; nil when there was none
	Silence string // why there was none: [Closed] or [Silent]
}

func (r Reply) String() string {
	if r.Frame == nil {
		return r.Silence
	}
	return fmt.Sprintf("an answer of %d bytes", len(r.Frame)-4)
}

// Ask writes one frame, with its size in front, and reads one.
func Ask(conn net.Conn, request []byte, patience time.Duration) (Reply, error) {
	if _, err := conn.Write(request); err != nil {
		return Reply{Silence: Closed}, nil // the broker closed on an earlier frame
	}
	if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return Reply{}, err
	}

	// Silence and a closed connection are replies, which are compared like any other.
	size := make([]byte, 4)
	if _, err := io.ReadFull(conn, size); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return Reply{Silence: Silent}, nil
		}
		return Reply{Silence: Closed}, nil
	}

	answer := append(size, make([]byte, binary.BigEndian.Uint32(size))...)
	if n, err := io.ReadFull(conn, answer[4:]); err != nil {
		return Reply{}, fmt.Errorf("an answer cut short: %w, %x", err, answer[:4+n])
	}
	return Reply{Frame: answer}, nil
}

// Decode decodes the answer to a request of an API key and version.
func (r Reply) Decode(key, version int16) (kmsg.Response, error) {
	resp := kmsg.ResponseForKey(key)
	if resp == nil {
		return nil, fmt.Errorf("no response for api key %d", key)
	}
	if key == 18 && version > 4 {
		version = 0 // the answer to an unknown version of ApiVersions
	}
	resp.SetVersion(version)

	// The header of an answer to ApiVersions (18) has no tags in any version.
	b := kbin.Reader{Src: r.Frame}
	b.Int64() // size and correlation id
	if resp.IsFlexible() && key != 18 {
		kmsg.SkipTags(&b)
	}
	if !b.Ok() {
		return nil, fmt.Errorf("an answer of %d bytes", len(r.Frame))
	}

	if err := resp.ReadFrom(b.Src); err != nil {
		return nil, err
	}

	// The decoder overlooks bytes behind the last field. Encoding the answer again finds them.
	if again := resp.AppendTo(nil); string(again) != string(b.Src) {
		return nil, fmt.Errorf("encodes to other bytes again: %x, not %x", again, b.Src)
	}
	return resp, nil
}

// Replies compares what two brokers did about a request of an API key and version, and binds the
// ids that are new in their answers.
func Replies(ids *IDs, key, version int16, kafka, here Reply, scope Scope) []Difference {
	if kafka.Frame == nil || here.Frame == nil {
		if kafka.String() != here.String() {
			return []Difference{{"answer", kafka.String(), here.String()}}
		}
		return nil
	}
	if k, h := kafka.Frame[4:8], here.Frame[4:8]; string(k) != string(h) {
		return []Difference{{"correlation id", fmt.Sprint(k), fmt.Sprint(h)}}
	}

	want, err := kafka.Decode(key, version)
	if err != nil {
		return []Difference{{"answer", err.Error(), "not looked at"}}
	}
	got, err := here.Decode(key, version)
	if err != nil {
		return []Difference{{"answer", "decodes", err.Error()}}
	}

	for _, answer := range []kmsg.Response{want, got} {
		if fetched, ok := answer.(*kmsg.FetchResponse); ok {
			dropUnread(fetched)
		}
	}
	if fetched, ok := want.(*kmsg.ShareFetchResponse); ok {
		dropUnacquired(fetched)
	}
	c := &comparison{ids: ids, scope: scope}
	c.values("", "", reflect.ValueOf(want), reflect.ValueOf(got))
	return c.found
}

// dropUnread leaves out aborted transactions that begin behind the last stable offset: no record of
// theirs is in the answer, and Kafka lists some.
func dropUnread(r *kmsg.FetchResponse) {
	for _, t := range r.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			p.AbortedTransactions = slices.DeleteFunc(p.AbortedTransactions,
				func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
					return p.LastStableOffset >= 0 && a.FirstOffset >= p.LastStableOffset
				})
		}
	}
}

// dropUnacquired leaves out the batches that Kafka sends between those with acquired records. Clients skip them.
func dropUnacquired(r *kmsg.ShareFetchResponse) {
	for _, t := range r.Topics {
		for i, p := range t.Partitions {
			kept := p.Records[:0:0]
			for b, rest, err := record.Split(p.Records); err == nil; b, rest, err = record.Split(rest) {
				overlaps := func(a kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) bool {
					return a.FirstOffset <= b.LastOffset() && b.BaseOffset() <= a.LastOffset
				}
				if slices.ContainsFunc(p.AcquiredRecords, overlaps) {
					kept = append(kept, b...)
				}
			}
			t.Partitions[i].Records = kept
		}
	}
}

// Busy says whether an answer holds an error that a coordinator gives while it gets ready:
// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR,
// CONCURRENT_TRANSACTIONS.
func Busy(answer kmsg.Response) bool { return HasError(reflect.ValueOf(answer), 14, 15, 16, 51) }

// HasError says whether one of the codes stands in a field ErrorCode of v or below.
func HasError(v reflect.Value, codes ...int64) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return !v.IsNil() && HasError(v.Elem(), codes...)
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16 && slices.Contains(codes, v.Field(i).Int()) {
				return true
			}
			if f.IsExported() && f.Name != "UnknownTags" && HasError(v.Field(i), codes...) {
				return true
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			if HasError(v.Index(i), codes...) {
				return true
			}
		}
	}
	return false
}
