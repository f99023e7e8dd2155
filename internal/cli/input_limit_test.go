package cli_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"varve/internal/base/textinput"
	"varve/internal/test/testcli"
)

// zeros is an input of twice the limit, which tells how much is left of it.
type zeros struct{ left int }

func (z *zeros) Read(p []byte) (int, error) {
	if z.left == 0 {
		return 0, io.EOF
	}
	n := min(len(p), z.left)
	clear(p[:n])
	z.left -= n
	return n, nil
}

func TestInputIsNotReadWhole(t *testing.T) {
	t.Parallel()
	broker := startRegistryBroker(t)
	for _, line := range []string{"registry schema create s --type avro --schema -",
		"topic erase t --keys-file -", "security user create ann --password-file -"} {
		in := &zeros{left: 2 * textinput.Limit}
		err := testcli.Execute(t.Context(), t, in, nil, nil, broker.on(line)...)
		if !strings.Contains(fmt.Sprint(err), ":1: it is larger than the limit") || in.left == 0 {
			t.Errorf("%s: %v, with %d bytes left", line, err, in.left)
		}
	}
}
