package cli

// The fixture of this package's tests. All of it is safe under t.Parallel.
//
// Commands run in this process:
//   - runVarve, varveSays, mustSay and mustRefuse run one to its end.
//   - execute does so with the caller's context, standard input and outputs.
//   - startProgram runs one in the background, and keeps its output (said, await, stop, end).
//
// Their environment has no profiles and no VARVE_* of whoever runs the tests. setenv adds to it,
// for one test and its subtests. Libraries read AWS_*, MINIO_* and PG* from the real process: a
// test that sets those needs useProcesses, or t.Setenv and no t.Parallel. The process has a made-up
// AWS key, which is good for the mocks of buckettest.
//
// Brokers come from testcluster.New, through startBroker or startTiered, and setenv does not reach
// them. Tests of the command `varve broker` itself use writeBrokerConfig and startConfigured.
//
// After useProcesses, a test's programs and brokers are subprocesses. That is only for kill -9,
// signals, rlimits and terminals, and not for `make test`.

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/cli/connect"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/tiering"
)

// processTime ends a test that hangs. Nothing that works takes so long.
const processTime = time.Minute

// asProgram in the environment makes the test binary be varve itself.
const asProgram = "VARVE_TEST_AS_PROGRAM"

var update = flag.Bool("update", false, "write generated files anew")

// bucketKey is where a command's context may have the bucket that it gets for any file:// URL.
type bucketKey struct{}

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(Main(""))
	}

	foreign := regexp.MustCompile(`^(VARVE|KAFKA|AWS|MINIO)_`)
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); foreign.MatchString(name) && !strings.HasPrefix(name, "VARVE_TEST_") {
			_ = os.Unsetenv(name)
		}
	}
	_ = os.Setenv(connect.ProfilesFileEnv, os.DevNull)
	// Without credentials, the SDK of S3 would ask the machine's cloud for some.
	_ = os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	_ = os.Setenv("AWS_ACCESS_KEY_ID", "key-of-the-mocks")
	_ = os.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-the-mocks")

	openFile := buckets.Drivers["file"]
	buckets.Drivers["file"] = func(ctx context.Context, u *url.URL) (tiering.Bucket, error) {
		if b, found := ctx.Value(bucketKey{}).(tiering.Bucket); found {
			return b, nil
		}
		return openFile(ctx, u)
	}
	os.Exit(testpg.Main(m).Run())
}

// testVars has, by the name of a test, the []string that it has set with setenv.
var testVars sync.Map

// setenv sets a variable for the commands that the test and its subtests start from now on.
func setenv(t *testing.T, name, value string) {
	old, found := testVars.Load(t.Name())
	if !found {
		old = []string{}
		t.Cleanup(func() { testVars.Delete(t.Name()) })
	}
	testVars.Store(t.Name(), append(old.([]string), name+"="+value))
}

// environment returns the variables of the test's commands.
func environment(t *testing.T) environ.Vars {
	vars := os.Environ()
	path := strings.Split(t.Name(), "/")
	for i := range path {
		if own, found := testVars.Load(strings.Join(path[:i+1], "/")); found {
			vars = append(vars, own.([]string)...)
		}
	}
	return vars
}

// useProcesses makes subprocesses of the programs that the test and its subtests start from now on.
func useProcesses(t *testing.T) {
	t.Helper()
	testenv.CI(t)
	setenv(t, asProgram, "1")
}

// execute runs a command until it ends or ctx does. A nil stream is empty, or discards.
func execute(ctx context.Context, t *testing.T, in io.Reader, stdout, stderr io.Writer, args ...string) error {
	return executeIn(environ.With(ctx, environment(t)), in, stdout, stderr, args)
}

// executeIn is execute with the environment in ctx. Unlike Run, it returns the error itself.
func executeIn(ctx context.Context, in io.Reader, stdout, stderr io.Writer, args []string) error {
	cmd := root()
	cmd.SetArgs(append([]string{}, args...))
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	if in != nil {
		cmd.SetIn(in)
	}
	if stdout != nil {
		cmd.SetOut(stdout)
	}
	if stderr != nil {
		cmd.SetErr(stderr)
	}
	return cmd.ExecuteContext(ctx)
}

// runVarve runs a command, and returns its standard output.
func runVarve(t *testing.T, args ...string) (string, error) {
	out, _, err := runWithStderr(t, args...)
	return out, err
}

// runWithStderr runs a command, and returns both of its outputs.
func runWithStderr(t *testing.T, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	var out, errs transcript
	err = execute(ctx, t, nil, &out, &errs, args...)
	return out.said(), errs.said(), err
}

// tableGaps matches what aligns the columns of a table.
var tableGaps = regexp.MustCompile(` {2,}`)

// varveSays is runVarve with columns one space apart.
func varveSays(t *testing.T, args ...string) (string, error) {
	out, err := runVarve(t, args...)
	return tableGaps.ReplaceAllString(out, " "), err
}

// mustSay wants a command to succeed, and varveSays to return want among other things.
func mustSay(t *testing.T, want string, args ...string) string {
	t.Helper()
	out, err := varveSays(t, args...)
	if err != nil || !strings.Contains(out, want) {
		t.Fatalf("varve %s: %v\n%s\nwant\n%s", strings.Join(args, " "), err, out, want)
	}
	return out
}

// mustRefuse wants a command to fail, with want in its output or its error.
func mustRefuse(t *testing.T, want string, args ...string) {
	t.Helper()
	out, err := varveSays(t, args...)
	if err == nil || !strings.Contains(out+err.Error(), want) {
		t.Fatalf("varve %s: %v\n%s\nwant an error with\n%s", strings.Join(args, " "), err, out, want)
	}
}

// words splits a command line that needs no quotes.
func words(line string, more ...string) []string { return append(strings.Fields(line), more...) }

// A transcript keeps what is written to it. It is safe for concurrent use.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *transcript) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

// said returns all that has been written.
func (s *transcript) said() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// A program is a command that runs beside the test, at most until the test ends. Its transcript has
// what a terminal would show: both outputs, the log, and the error.
type program struct {
	transcript
	cmd       *exec.Cmd // nil without useProcesses
	interrupt func()    // tells it to end in good order, as SIGTERM does, and does not wait
	done      chan struct{}
	err       error // set before done is closed

	// A program may stand for one run of a broker instead. It supports said, await, address, stop and kill.
	broker  *testcluster.Broker
	logFrom int // where this run begins in the broker's log
}

func (p *program) said() string {
	if p.broker == nil {
		return p.transcript.said()
	}
	log, _ := os.ReadFile(p.broker.Log) // there is none before the first start
	return string(log[min(p.logFrom, len(log)):])
}

func startProgram(t *testing.T, args ...string) *program {
	t.Helper()
	p := &program{done: make(chan struct{})}
	vars := environment(t)
	if vars.Get(asProgram) != "" {
		p.startProcess(t, vars, args)
		return p
	}

	// Not t.Context(): programs end in the reverse order of their starts, after their clients.
	ctx, cancel := context.WithCancel(environ.With(context.Background(), vars))
	p.interrupt = cancel
	go func() {
		defer close(p.done)
		if p.err = executeIn(ctx, nil, p, p, args); p.err != nil {
			fmt.Fprintln(p, "varve:", textfmt.OneLine(p.err))
		}
	}()
	t.Cleanup(func() {
		cancel()
		_ = p.end(t) // a test that cares has asked
	})
	return p
}

// startProcess starts p in a process group of its own, as a shell does.
func (p *program) startProcess(t *testing.T, vars, args []string) {
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	p.cmd = exec.Command(self, args...)
	p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = vars, p, p
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(t, p.cmd.Start())
	p.interrupt = func() { _ = p.cmd.Process.Signal(syscall.SIGTERM) }
	go func() {
		defer close(p.done)
		p.err = p.cmd.Wait()
	}()
	t.Cleanup(func() { p.kill(t) })
}

// await waits until the program has written text.
func (p *program) await(t *testing.T, text string) {
	t.Helper()
	written := func() bool { return strings.Contains(p.said(), text) }
	testwait.Poll(processTime, 5*time.Millisecond, func() bool {
		select {
		case <-p.done:
			return true
		default:
			return written()
		}
	})
	if !written() {
		t.Fatalf("no %q in\n%s", text, p.said())
	}
}

// end waits for the program, and returns its error or exit status.
func (p *program) end(t *testing.T) error {
	t.Helper()
	select {
	case <-p.done:
		return p.err
	case <-time.After(processTime):
	}
	if p.cmd != nil {
		_ = p.cmd.Process.Signal(syscall.SIGQUIT) // it prints its goroutines
		<-p.done
	}
	t.Fatalf("the program does not end:\n%s", p.said())
	return nil
}

// stop interrupts the program, and wants it to end well.
func (p *program) stop(t *testing.T) {
	t.Helper()
	if p.broker != nil {
		p.broker.Stop(t)
		return
	}
	p.interrupt()
	if err := p.end(t); err != nil {
		t.Fatalf("%v\n%s", err, p.said())
	}
}

// stopNeedingDisk stops a broker whose disk has records that the bucket cannot take, and wants it to say so.
func (p *program) stopNeedingDisk(t *testing.T) {
	t.Helper()
	if err := p.broker.TryStop(); !testcluster.IsDiskNeeded(err) {
		t.Fatalf("%v, want exit status 3\n%s", err, p.said())
	}
}

// kill is kill -9, and returns when the process is gone.
func (p *program) kill(t *testing.T) {
	t.Helper()
	if p.broker != nil {
		p.broker.Kill(t)
		return
	}
	if p.cmd == nil {
		t.Fatal("kill needs useProcesses")
	}
	_ = p.cmd.Process.Kill() // fails if it has ended already
	<-p.done
}

// address returns a broker's address for "kafka", "http" or "registry".
func (p *program) address(name string) string {
	if b := p.broker; b != nil {
		return map[string]string{"kafka": b.Addr, "http": b.HTTP, "registry": b.Registry}[name]
	}
	return regexp.MustCompile(`ready .*?` + name + `=(\S+)`).FindStringSubmatch(p.said())[1]
}

// offPrefix begins the value of a setting that stands for testcluster.Disable.
const offPrefix = "off, because "

// off returns the value that switches a default feature off.
func off(reason string) string { return offPrefix + reason }

// withSettings is testcluster.SetAll for values that may come from off.
func withSettings(sets ...map[string]string) testcluster.ClusterOption {
	var options []testcluster.ClusterOption
	for _, settings := range sets {
		for name, value := range settings {
			if reason, isOff := strings.CutPrefix(value, offPrefix); isOff {
				options = append(options, testcluster.Disable(name, reason))
			} else {
				options = append(options, testcluster.Set(name, value))
			}
		}
	}
	return testcluster.Options(options...)
}

// asProcesses has brokers run as subprocesses of the test binary.
func asProcesses(t *testing.T) testcluster.ClusterOption {
	t.Helper()
	testenv.CI(t)
	self, err := os.Executable()
	check(t, err)
	return testcluster.Processes(self, asProgram+"=1")
}

// buildCluster returns a cluster for runBroker.
func buildCluster(t *testing.T, options ...testcluster.ClusterOption) *testcluster.Cluster {
	t.Helper()
	how := inprocess.Run()
	if environment(t).Get(asProgram) != "" {
		how = asProcesses(t)
	}
	return testcluster.New(t, how, testcluster.Stopped(), testcluster.Options(options...))
}

// runBroker starts a broker, also again after a stop.
func runBroker(t *testing.T, b *testcluster.Broker) *program {
	t.Helper()
	p := &program{broker: b}
	p.logFrom = len(p.said())
	b.Start(t)
	return p
}

// buildSingle returns a cluster of one broker, which has no bucket unless settings name one. It adds
// the rest of the broker's configuration to settings.
func buildSingle(t *testing.T, settings map[string]string) *testcluster.Cluster {
	t.Helper()
	c := buildCluster(t, testcluster.DefaultIntervals(), testcluster.Set("varve.bucket.url", ""),
		withSettings(settings))
	if settings != nil {
		all, err := configfile.SettingsInFile(c.ConfigFile(1))
		check(t, err)
		maps.Copy(settings, all)
	}
	return c
}

// writeBrokerConfig returns the configuration file of the broker of buildSingle.
func writeBrokerConfig(t *testing.T, settings map[string]string) string {
	t.Helper()
	return buildSingle(t, settings).ConfigFile(1)
}

// startBroker starts the broker of buildSingle.
func startBroker(t *testing.T, settings map[string]string) (p *program, addr, logDir string) {
	t.Helper()
	c := buildSingle(t, settings)
	p = runBroker(t, c.Broker(1))
	return p, c.Address(1), c.LogDir(1)
}

// configOf returns the configuration file of the broker for which startBroker has returned logDir.
func configOf(logDir string) string { return filepath.Join(filepath.Dir(logDir), "varve.properties") }

// startConfigured starts the broker of a configuration file, and returns when it serves clients.
func startConfigured(t *testing.T, config string) (p *program, addr string) {
	t.Helper()
	p = startProgram(t, "broker", "--config", config)
	p.await(t, "ready kafka=")
	return p, p.address("kafka")
}

// metricOf returns the value of a broker's metric. name includes the labels, if there are any.
func metricOf(p *program, name string) (float64, error) {
	resp, err := http.Get("http://" + p.address("http") + "/metrics")
	if err != nil {
		return 0, err
	}
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return 0, err
	}
	shown := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(text)
	if shown == nil {
		return 0, fmt.Errorf("the broker has no metric %s", name)
	}
	return strconv.ParseFloat(string(shown[1]), 64)
}

// newClient returns a Kafka client that is quick to ask for metadata again.
func newClient(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	quick := []kgo.Opt{kgo.SeedBrokers(addr), kgo.MetadataMinAge(50 * time.Millisecond)}
	client, err := kgo.NewClient(append(quick, options...)...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// mustProduce writes a record to the client's default topic.
func mustProduce(t *testing.T, client *kgo.Client, value string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	check(t, client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
}

// goneServer returns an address at which connections end at once, as with a server that is away.
// The test holds it, so that nobody else listens there.
func goneServer(t *testing.T) string {
	t.Helper()
	p := testcluster.StartProxy(t, "")
	p.Cut(testcluster.Refused)
	return p.Addr()
}

// proxiedDatabase returns a proxy to a database, which the test can cut, and the URL that leads through it.
func proxiedDatabase(t *testing.T, database string) (*testcluster.Proxy, string) {
	t.Helper()
	u, err := url.Parse(database)
	check(t, err)
	link := testcluster.StartProxy(t, u.Host)
	u.Host = link.Addr()
	return link, u.String()
}

// writeText writes a new file, and returns its path.
func writeText(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// eventually waits until done returns nil.
func eventually(t *testing.T, done func() error) {
	t.Helper()
	check(t, testwait.Retry(processTime, 10*time.Millisecond, done))
}

// check ends the test if err is not nil.
func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
