package cli_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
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

// asFile serves in through a pipe, as a shell's <(command) does. After stop has returned, in is read no more.
func asFile(t *testing.T, in io.Reader) (path string, stop func()) {
	t.Helper()
	r, w, err := os.Pipe()
	check(t, err)

	var copying sync.WaitGroup
	copying.Go(func() {
		_, _ = io.Copy(w, in) // it fails if the command stops early
		_ = w.Close()
	})
	return fmt.Sprintf("/dev/fd/%d", r.Fd()), func() {
		_ = r.Close()
		copying.Wait()
	}
}

func TestInputIsNotReadWhole(t *testing.T) {
	t.Parallel()
	broker := startRegistryBroker(t)
	wantRefusal := func(line string, in *zeros, err error) {
		t.Helper()
		if !strings.Contains(fmt.Sprint(err), ":1: it is larger than the limit") || in.left == 0 {
			t.Errorf("%s: %.200v, with %d bytes left", line, err, in.left)
		}
	}

	for _, line := range []string{"registry schema create s --type avro --schema ", "apply -f ",
		"topic erase t --keys-file ", "security user create ann --password-file "} {
		stdin := &zeros{left: 2 * textinput.Limit}
		err := testcli.Execute(t.Context(), t, stdin, nil, nil, broker.on(line+"-")...)
		wantRefusal(line+"-", stdin, err)

		file := &zeros{left: 2 * textinput.Limit}
		path, stop := asFile(t, file)
		err = testcli.Execute(t.Context(), t, nil, nil, nil, broker.on(line+path)...)
		stop()
		wantRefusal(line+path, file, err)
	}
}
