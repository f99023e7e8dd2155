package topic

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// produced returns KEY=VALUE| for each record of an input, and then the error that ends it.
func produced(t *testing.T, layout, encoding, input string) (text string) {
	p := produceOptions{topic: "t", layout: layout, encoding: encoding}
	in, err := p.reader(strings.NewReader(input), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for {
		r, err := in.ReadRecord()
		if errors.Is(err, io.EOF) {
			return text
		}
		if err != nil {
			return text + err.Error()
		}
		text += fmt.Sprintf("%s=%s|", r.Key, r.Value)
	}
}

func TestRecordsByLine(t *testing.T) {
	t.Parallel()
	short := "line 2: " + errShortLine.Error()
	long := strings.Repeat("x", 100_000)
	for _, c := range []struct{ layout, encoding, input, want string }{
		{`%k:%v\n`, "auto", "a:1\n\nc:3\n \n", "a=1|c=3|"},
		{`%k:%v\n`, "auto", "a:1\nb\nc:3\n", "a=1|" + short},
		{`%v;\n`, "auto", "a;\nb\nc;\n", "=a|" + short},
		{`%k\n`, "auto", "a\r\n\r\n", "a=|"},
		{`%k\n%v\n`, "auto", "a\r\n1\r\nb\r\n2", "a=1|b=2|"},
		{`%k::%v\n`, "auto", "a::\nb::" + long + "\n::", "a=|b=" + long + "|=|"},
		{`%v\n`, "auto", "\ufeffa\r\n\r\n b ", "=a|=|= b |"},
		{`%v\n`, "auto", "\xff\xfea\x00\r\x00\n\x00", "=a|"},
		{`%v\n`, "auto", "\xfc\r\n", "line 1: it is not UTF-8, and ends with CR LF: " + encodingHint},
		{`%v\n`, "windows-1252", "\xfc\r\n", "=ü|"},

		{`%v\n`, "auto", "\xff\x00\r\na\r\n", "=\xff\x00\r|=a\r|"},
		{`%v\n`, "binary", "\ufeffa\r\n", "=\ufeffa\r|"},
		{`%v`, "auto", "\ufeffa\r\n", "=\ufeffa\r\n|"},
		{`%V{byte}%v\n`, "auto", "\x03a\n\r\n", "=a\n\r|"},
		{`%v\r\n`, "auto", "a\nb\r\n", "=a\nb|"},
		{`%v{json}\n`, "auto", "{\n}\n", "={}|"},

		{"json", "auto", "\ufeff" + `{"key": [1], "value": {"b": 1.10, "a": "<"}}`, `[1]={"b":1.10,"a":"<"}|`},
	} {
		if got := produced(t, c.layout, c.encoding, c.input); got != c.want {
			t.Errorf("%s, %.40q: %.99q, want %.99q", c.layout, c.input, got, c.want)
		}
	}
}

const kcatRecord = `{"topic":"t","partition":0,"offset":3,"tstype":"create","ts":1700000000000,"broker":1,` +
	`"headers":["h","1","h",null],"key":null,"payload":"v"}`

func TestRecordsOfKcat(t *testing.T) {
	t.Parallel()
	r, err := newJSONRecords(strings.NewReader(kcatRecord)).ReadRecord()
	if err != nil || r.Key != nil || string(r.Value) != "v" || r.Timestamp.Unix() != 1700000000 ||
		fmt.Sprintf("%s", r.Headers) != "[{h 1} {h }]" || r.Headers[1].Value != nil {
		t.Errorf("%+v, %v", r, err)
	}
	for _, wrong := range []string{`{"headers":["h"]}`, `{"value":"a","payload":null}`,
		`{"payload":null,"payload_error":"no schema"}`} {
		if got := produced(t, "json", "auto", wrong); !strings.HasPrefix(got, "line 1, record 1: ") {
			t.Errorf("%s: %s", wrong, got)
		}
	}
}

// FuzzProduceInput: no record by line has a part of another line.
func FuzzProduceInput(f *testing.F) {
	f.Add("a:1\r\nb\nc:")
	f.Add(kcatRecord)
	f.Fuzz(func(t *testing.T, input string) {
		produced(t, "json", "auto", input)
		if got := produced(t, `%k:%v\n`, "auto", input); strings.Contains(got, "\n") {
			t.Errorf("%q: %q", input, got)
		}
	})
}
