package serde

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/schema"
)

// avroSubject is the Declarations of a topic whose versions are records with these fields of type int.
type avroSubject struct {
	Declared    Declaration
	fields      []string // of each version, separated by spaces
	settingsErr error
	registryErr error
	asked       int // for the settings
}

func (a *avroSubject) Declaration(context.Context, string) (Declaration, error) {
	a.asked++
	return a.Declared, a.settingsErr
}

func (a *avroSubject) Versions(context.Context, string) (versions []int32, _ error) {
	for i := range a.fields {
		versions = append(versions, int32(i+1))
	}
	return versions, a.registryErr
}

func (a *avroSubject) Version(_ context.Context, _ string, version int32) (int32, schema.Source, error) {
	var fields []string
	for name := range strings.FieldsSeq(a.fields[version-1]) {
		fields = append(fields, fmt.Sprintf(`{"name":%q,"type":"int"}`, name))
	}
	text := `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + "]}"
	return 100 + version, schema.Source{Type: schema.Avro, Text: text}, nil
}

func declaring(fields ...string) (*Decoder, *avroSubject, *time.Time) {
	subject, now := &avroSubject{Declared: Declaration{Subject: "s"}, fields: fields}, new(time.Unix(1, 0))
	d := NewDecoder(&oneSchema{})
	d.Declarations = subject
	d.now = func() time.Time { return *now }
	return d, subject, now
}

func wantJSON(t *testing.T, d *Decoder, value, want string) {
	t.Helper()
	if got, err := decode(t, d, value); got != want {
		t.Errorf("%q: got %s, %v, want %s", value, got, err, want)
	}
}

func TestDeclaredSchemaReadsValuesWithoutID(t *testing.T) {
	t.Parallel()
	d, subject, _ := declaring("old", "a", "a b c d e")
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			wantJSON(t, d, "\x02", `{"a":1}`)
			wantJSON(t, d, "\x00\x00\x00\x00\x02", `{"a":0,"b":0,"c":0,"d":0,"e":1}`) // begins like an unknown id
			wantJSON(t, d, byNumber+"\x02a", `"a"`)
		})
	}
	readers.Wait()
	if subject.asked != 1 {
		t.Errorf("%d look-ups", subject.asked)
	}

	got, err := d.Decode(t.Context(), &kgo.Record{Value: []byte{2, 2}}, Value)
	if err == nil || IsPlain(err) || !got.Declared || got.ID.Number != 103 {
		t.Errorf("a value that does not fit: %+v, %v", got, err)
	}
	if _, err := decode(t, d, "\x02", Value.Header(), "\x00\x00\x00\x00\x09"); !errors.Is(err, ErrNotFound) {
		t.Errorf("a header with an unknown id: %v", err)
	}
	for _, field := range []Field{Key, Value} {
		if _, err := d.Decode(t.Context(), &kgo.Record{Key: []byte{2}}, field); !errors.Is(err, ErrNotFramed) {
			t.Errorf("the %s of a tombstone: %v", field, err)
		}
	}
}

func TestDeclaredSchemaIsRenewed(t *testing.T) {
	t.Parallel()
	d, subject, now := declaring("a")
	wantJSON(t, d, "\x02", `{"a":1}`)

	subject.fields = []string{"a", "a b"}
	wantJSON(t, d, "\x02\x04", "")
	*now = now.Add(missTTL)
	wantJSON(t, d, "\x02\x04", `{"a":1,"b":2}`)

	subject.fields = []string{"a", "a b", "renamed"}
	*now = now.Add(declaredTTL)
	wantJSON(t, d, "\x02", `{"renamed":1}`)

	subject.registryErr = errors.New("unavailable")
	*now = now.Add(declaredTTL)
	wantJSON(t, d, "\x02", `{"renamed":1}`)
}

func TestValuesStayPlainWithoutDeclaration(t *testing.T) {
	t.Parallel()
	for settingsErr, wantAsked := range map[error]int{nil: 1, errors.New("unavailable"): 2} {
		d, subject, now := declaring("a")
		subject.Declared, subject.settingsErr = Declaration{}, settingsErr
		for range 2 {
			for range 3 {
				if _, err := decode(t, d, "\x02"); !errors.Is(err, ErrNotFramed) {
					t.Errorf("%v: got %v", settingsErr, err)
				}
			}
			*now = now.Add(time.Hour)
		}
		if subject.asked != wantAsked {
			t.Errorf("%v: %d look-ups, want %d", settingsErr, subject.asked, wantAsked)
		}
	}
}
