package topic

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestAnExportCanFailAfterAnyRecord: what it has written by then ends with a whole line.
func TestAnExportCanFailAfterAnyRecord(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	w := &exportWriter{topic: "orders", out: bufio.NewWriter(&out), progress: func(int) {}}
	for size := 0; size < 3*w.out.Size(); size += 100 {
		if err := w.Write(&kgo.Record{Value: bytes.Repeat([]byte("a"), size)}); err != nil {
			t.Fatal(err)
		}
		if out.Len() > 0 && !bytes.HasSuffix(out.Bytes(), []byte("}\n")) {
			t.Fatalf("after a value of %d bytes, the output ends within a line", size)
		}
	}
	if out.Len() == 0 {
		t.Error("nothing has left the buffer")
	}
}
