package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
)

// A logBook is a log that a test reads while the server writes it.
type logBook struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBook) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBook) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// talk sends b and returns what comes until the server closes the connection.
func talk(t *testing.T, addr string, b []byte) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection stays open after %q", b)
	}
	return string(answer)
}

// TestStrangersAreExplained: whoever comes with another protocol, or as to an old Kafka, sees a
// connection that ends. The log says what to do, once a minute, and nothing that was a secret.
func TestStrangersAreExplained(t *testing.T) {
	head := func(key, version uint16, client string) []byte {
		b := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, key), version)
		b = binary.BigEndian.AppendUint16(append(b, 0, 0, 0, 1), uint16(len(client)))
		return sized(append(append(b, client...), make([]byte, 20)...))
	}
	hello := append([]byte{22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}, make([]byte, 500)...)

	for name, test := range map[string]struct {
		sent   []byte
		limit  string
		want   []string
		answer string
	}{
		"HTTP": {[]byte("GET /metrics HTTP/1.1\r\nAuthorization: Basic hunter2\r\n\r\n"), "",
			[]string{"speaks HTTP", "varve.http.listen"}, "HTTP/1.1 400 Bad Request"},
		"HTTP/2": {[]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), "", []string{"speaks HTTP"},
			"HTTP/1.1 400"},
		"HTTP where all sizes go": {[]byte("POST /topics/hunter2 HTTP/1.1\r\n\r\n"), "2147483647",
			[]string{"speaks HTTP"}, "HTTP/1.1 400"},
		"TLS":                    {hello, "", []string{"speaks TLS", "security.protocol=PLAINTEXT"}, ""},
		"TLS where all sizes go": {hello, "2147483647", []string{"speaks TLS"}, ""},
		"a request that is large": {binary.BigEndian.AppendUint32(nil, 200<<20), "",
			[]string{"209715200 bytes", "socket.request.max.bytes is 104857600"}, ""},
		"Produce of Kafka 0.10": {head(0, 2, "kafka-node"), "",
			[]string{"Produce v2 is not served, only v3 to v13", "too old", "client=kafka-node"}, ""},
		"CreateTopics of 0.10": {head(19, 1, "old-admin"), "",
			[]string{"CreateTopics v1 is not served", "client=old-admin"}, ""},
		"SASL without a handshake": {sized([]byte("\x00Admin\x00hunter2, which is long enough")), "",
			[]string{"connection closed"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			book := &logBook{}
			set := map[string]string{}
			if test.limit != "" {
				set["socket.request.max.bytes"] = test.limit
			}
			b := newBroker(t, set)
			_, addr := startServer(t, Config{Broker: func() *config.Broker { return b },
				Logger: slog.New(slog.NewTextHandler(book, nil))})
			for range 3 { // clients try again at once
				if answer := talk(t, addr, test.sent); !strings.HasPrefix(answer, test.answer) || test.answer == "" &&
					answer != "" {
					t.Errorf("answered %q, want %q", answer, test.answer)
				}
			}

			told := book.String()
			for _, want := range append(test.want, "peer=127.0.0.1") {
				if !strings.Contains(told, want) {
					t.Errorf("no %q in the log: %s", want, told)
				}
			}
			if strings.Count(told, "\n") != 1 || strings.Contains(told, "hunter2") {
				t.Errorf("want one line without secrets:\n%s", told)
			}
		})
	}
}

// TestWhatAClientCannotHaveIsToldOnce a minute: SASL, which Java clients report as a missing
// permission.
func TestWhatAClientCannotHaveIsToldOnce(t *testing.T) {
	book := &logBook{}
	s, addr := startServer(t, Config{Logger: slog.New(slog.NewTextHandler(book, nil))})
	p := dial(t, addr)
	wanted := func() {
		handshake := kmsg.NewPtrSASLHandshakeRequest()
		handshake.Mechanism = "PLAIN"
		ask[*kmsg.SASLHandshakeResponse](p, handshake, 1)
	}

	wanted()
	wanted()
	told := book.String()
	if strings.Count(told, "\n") != 1 || !strings.Contains(told, "wants SASL") {
		t.Errorf("the log has:\n%s", told)
	}

	if s.complaints.note("127.0.0.1", "something else", time.Now()); !s.complaints.note("127.0.0.1", "something else",
		time.Now().Add(complaintPause)) {
		t.Error("nothing is told again after a minute")
	}
}
