//go:build e2e

package clients

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// patience bounds one command of a client program. Several start at the same time, Java among them.
const patience = 90 * time.Second

// errMissing is the answer of a client that cannot do what it is asked.
var errMissing = errors.New("the client does not have it")

// A program is a running client of testdata/clients; the README there has its language. Its methods
// may be called from one goroutine.
type program struct {
	name, version string

	in      io.Writer
	answers chan string // every line that is not a record; closed with the program's end
	log     string      // path of its standard error

	mu      sync.Mutex
	records map[string][]string // by member: "KEY VALUE FROM"
}

func clientScript(t testing.TB) string {
	return filepath.Join(testcluster.Root(t), "testdata/clients/clients.sh")
}

// startProgram starts a client, which ends with the test. More of its environment is given as
// KEY=value.
func startProgram(t *testing.T, name, addr string, environment ...string) (*program, error) {
	return startScript(t, name, []string{"run", name, addr}, environment)
}

// startScript is startProgram for any arguments of clients.sh.
func startScript(t *testing.T, name string, args, environment []string) (*program, error) {
	p := &program{name: name, answers: make(chan string, 100), log: filepath.Join(t.TempDir(), "stderr"),
		records: map[string][]string{}}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command(clientScript(t), args...)
	cmd.Env = append(os.Environ(), environment...)
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p.in = in
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		p.listen(out)
		_ = cmd.Wait() // what matters it said before
	}()
	t.Cleanup(func() {
		in.Close()
		select {
		case <-ended:
		case <-time.After(10 * time.Second): // some libraries take long to say goodbye
			_ = cmd.Process.Kill()
			<-ended
		}
	})
	hello, err := p.answer()
	p.version = strings.TrimPrefix(hello, "hello ")
	return p, err
}

func (p *program) listen(out io.Reader) {
	defer close(p.answers)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if rest, ok := strings.CutPrefix(lines.Text(), "record "); ok {
			member, record, _ := strings.Cut(rest, " ")
			p.add(member, record)
		} else {
			p.answers <- lines.Text()
		}
	}
}

func (p *program) add(member, record string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.records[member] = append(p.records[member], record)
}

func (p *program) answer() (string, error) {
	select {
	case line, ok := <-p.answers:
		if !ok {
			return "", errors.New("the program ended")
		}
		return line, nil
	case <-time.After(patience):
		return "", fmt.Errorf("no answer within %v", patience)
	}
}

// do sends a command, with the lines that belong to it, and returns what the program prints before
// its "ok".
func (p *program) do(command string, lines ...string) ([]string, error) {
	if _, err := fmt.Fprintln(p.in, strings.Join(append([]string{command}, lines...), "\n")); err != nil {
		return nil, fmt.Errorf("%s: %w", command, err)
	}
	var out []string
	for {
		line, err := p.answer()
		switch {
		case err != nil:
			return out, fmt.Errorf("%s: %w", command, err)
		case line == "ok":
			return out, nil
		case line == "missing":
			return out, errMissing
		case strings.HasPrefix(line, "failed "):
			return out, fmt.Errorf("%s: %s", command, line)
		}
		out = append(out, line)
	}
}

// got is what a member printed so far, "-" for read.
func (p *program) got(members ...string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, m := range members {
		all = append(all, p.records[m]...)
	}
	return all
}

// retryPause is the pause between two looks at what programs have printed.
const retryPause = 20 * time.Millisecond

// await waits until the members have printed all of want, and returns how often they printed each
// record of theirs.
func (p *program) await(want []string, members ...string) (times map[string]int, err error) {
	err = testwait.Retry(patience, retryPause, func() error {
		times = count(p.got(members...))
		left := slices.DeleteFunc(slices.Clone(want), func(r string) bool { return times[r] > 0 })
		if len(left) > 0 {
			return fmt.Errorf("%v did not get %d records of %d, such as %.60q", members, len(left), len(want), left[0])
		}
		return nil
	})
	return times, err
}

func count(records []string) map[string]int {
	times := map[string]int{}
	for _, r := range records {
		times[r]++
	}
	return times
}
