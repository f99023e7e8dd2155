//go:build e2e

package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/test/testcluster"
)

const idHeader = "__value_schema_id"

// A request asks for Value to be serialized, or for Data and Header to be deserialized.
type request struct {
	Type        sr.SchemaType        `json:"type"`
	Topic       string               `json:"topic"`
	Password    string               `json:"password"`
	Schema      string               `json:"schema"`
	References  []sr.SchemaReference `json:"references"`
	Descriptors []byte               `json:"descriptors"` // Schema and its imports as a FileDescriptorSet
	Message     string               `json:"message"`
	Latest      bool                 `json:"latest"` // use.latest.version
	InHeader    bool                 `json:"inHeader"`
	Value       json.RawMessage      `json:"value"`
	Data        []byte               `json:"data"`
	Header      []byte               `json:"header"`
}

type response struct {
	Data, Header []byte
	Value        json.RawMessage
	Error        string
}

// A library is a client's serializers.
type library struct {
	name    string
	types   []sr.SchemaType
	headers bool
	call    func(*testing.T, request) (response, error)
}

func (c *cluster) startLibraries(t *testing.T) []library {
	all := []sr.SchemaType{sr.TypeAvro, sr.TypeJSON, sr.TypeProtobuf}
	return []library{
		{"python", all, true, c.startProgram(t, "python")},
		{"javascript", all, true, c.startProgram(t, "javascript")},
		{"java", all[:1], false, c.startProgram(t, "java")},
		{"kafkajs", all[:2], false, c.startProgram(t, "kafkajs")}, // its Protobuf records lack the message index
		{"franz-go", all, false, c.franz},
	}
}

func (c *cluster) startProgram(t *testing.T, name string) func(*testing.T, request) (response, error) {
	script := filepath.Join(testcluster.Root(t), "testdata/clients/clients.sh")
	cmd := exec.CommandContext(t.Context(), script, "registry", name)
	cmd.Env = append(os.Environ(), "REGISTRY_URL="+c.broker.Registry, "KAFKA_CA="+c.ca, "KAFKA_USER="+user)
	cmd.Stderr = t.Output()
	input, err := cmd.StdinPipe()
	must(t, err)
	output, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // killed by the context
	responses := json.NewDecoder(output)
	return func(t *testing.T, r request) (got response, err error) {
		defer time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() }).Stop()
		if err := errors.Join(json.NewEncoder(input).Encode(r), responses.Decode(&got)); err != nil {
			t.Fatalf("%s has ended or hangs: %v", name, err)
		}
		if got.Error != "" {
			return got, errors.New(got.Error)
		}
		return got, nil
	}
}

// write serializes and produces one record.
func (tp *topic) write(l library, r request) {
	tp.t.Helper()
	r = tp.complete(r)
	got, err := l.call(tp.t, r)
	if err != nil || r.InHeader != (len(got.Header) > 0) {
		tp.t.Fatalf("%s writes %s: header %x, error %v", l.name, r.Value, got.Header, err)
	}
	record := &kgo.Record{Topic: tp.name, Key: []byte(l.name), Value: got.Data}
	if r.InHeader {
		record.Headers = []kgo.RecordHeader{{Key: idHeader, Value: got.Header}}
	}
	must(tp.t, tp.kafka.ProduceSync(tp.ctx, record).FirstErr())
	tp.written = append(tp.written, r)
}

// writeWithVarve produces one record by the latest schema.
func (tp *topic) writeWithVarve(r request) {
	tp.t.Helper()
	r = tp.complete(r)
	args := []string{"topic", "produce", tp.name, "--key", "varve", "--schema-id", "topic"}
	if r.Message != "" {
		args = append(args, "--schema-type", r.Message)
	}
	tp.varve(tp.t, string(r.Value)+"\n", args...)
	tp.written = append(tp.written, r)
}

// readAll has each library, and varve, read every record.
func (tp *topic) readAll(libraries []library) {
	t := tp.t
	var records []*kgo.Record
	for len(records) < len(tp.written) {
		fetches := tp.kafka.PollFetches(tp.ctx)
		must(t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	printed := json.NewDecoder(strings.NewReader(tp.varve(t, "", "topic", "consume", tp.name,
		"--use-schema-registry=value", "--num", strconv.Itoa(len(records)), "--format", `%v\n`)))
	for i, record := range records {
		r := tp.written[i]
		want := sortedJSON(r.Value)
		check := func(reader string, got []byte, err error) {
			if err != nil || sortedJSON(got) != want {
				t.Fatalf("%s reads record %d of %s: %s, %v; want %s", reader, i, record.Key, got, err, want)
			}
		}
		var value json.RawMessage
		err := printed.Decode(&value)
		check("varve", value, err)

		r.Value, r.Schema, r.Data = nil, "", record.Value
		if r.InHeader {
			r.Header = record.Headers[0].Value
		}
		for _, l := range libraries {
			if l.headers || !r.InHeader {
				got, err := l.call(t, r)
				check(l.name, got.Value, err)
			}
		}
	}
}

func sortedJSON(text []byte) string {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%#v", value)
}
