//go:build e2e

package tools

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { testcluster.Main(testpg.Main(m)) }

// TestSameOutput runs all commands against both systems.
func TestSameOutput(t *testing.T) { compareOutput(t, append(commands, quotas()...)) }

func compareOutput(t *testing.T, commands []command) {
	testenv.All(t)
	kafka := testcluster.StartKafka(t, t.TempDir())
	varve := testcluster.StartDev(t, testcluster.DevDirLikeKafka(t))
	tools := startTools(t)
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range commands {
		t.Run(c.name(), func(t *testing.T) {
			if c.before != nil {
				c.before(t, kafka.Addr)
				c.before(t, varve.Addr)
			}
			want := c.normal(tools.run(t, c, kafka.Addr, dir))
			got := c.normal(tools.run(t, c, varve.Addr, dir))
			switch {
			case c.differs == "" && got != want:
				t.Errorf("Varve:\n%s\nKafka:\n%s", got, want)
			case c.differs != "" && got == want:
				t.Errorf("there is no difference: %s", c.differs)
			default:
				t.Log(got)
			}
		})
	}
}

// A command is one call of a tool. The address of the broker comes before args; a word @NAME among
// them is the path of a file.
type command struct {
	// before does to both systems what no tool does; nil: nothing.
	before func(t *testing.T, addr string)

	tool    string // the script's name without kafka- and .sh
	args    string // separated by blanks
	input   string
	numbers bool   // what it prints are measurements, of which only the form is compared
	sorted  bool   // the order of the lines is left to chance
	only    string // only the lines that have this text are compared
	differs string // why Varve's output is another on purpose
}

func (c command) name() string {
	words := strings.Fields(c.args)
	return c.tool + " " + strings.Join(words[:min(4, len(words))], " ")
}

var (
	varies = []struct {
		what *regexp.Regexp
		with string
	}{
		{regexp.MustCompile(`127\.0\.0\.1:\d+`), "ADDRESS"},
		{regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`), "TIME"},
		{regexp.MustCompile(`"timestamp":\d+`), `"timestamp":TIME`},
		{regexp.MustCompile(`TopicId: \S+`), "TopicId: ID"},
		{regexp.MustCompile(`ClusterId: +\S+`), "ClusterId: ID"},
		{regexp.MustCompile(`(?m)^(\d+\s+)[\w-]{22}\s`), "${1}ID "}, // of a broker's directory
		{regexp.MustCompile(`"logDir":"[^"]*"`), `"logDir":"DIR"`},
		{regexp.MustCompile(`[ \t]+`), " "}, // columns are as wide as their widest value
	}
	number = regexp.MustCompile(`\d[\d.,:-]*`)
)

// normal leaves out what differs between any two clusters.
func (c command) normal(output string) string {
	for _, v := range varies {
		output = v.what.ReplaceAllString(output, v.with)
	}
	if c.only != "" {
		lacks := func(line string) bool { return !strings.Contains(line, c.only) }
		output = strings.Join(slices.DeleteFunc(strings.Split(output, "\n"), lacks), "\n")
	}
	if c.numbers {
		output = number.ReplaceAllString(output, "N")
	}
	if c.sorted {
		status, text, _ := strings.Cut(output, " ")
		lines := strings.Split(text, "\n")
		slices.Sort(lines)
		output = status + " " + strings.Join(lines, "\n")
	}
	return output
}

// A toolbox is the Java process that runs the tools.
type toolbox struct {
	in  io.Writer
	out *bufio.Reader
}

func startTools(t *testing.T) *toolbox {
	t.Helper()
	script := testcluster.KafkaScript(t)
	classpath, err := exec.Command(script, "classpath").Output()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("java", "-Xmx512m", "-cp", strings.TrimSpace(string(classpath)),
		filepath.Join(testcluster.Root(t), "testdata/tools/Tools.java"))
	cmd.Env = append(os.Environ(), "KAFKA_LOG_LEVEL=OFF")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); _ = cmd.Wait() })
	return &toolbox{in, bufio.NewReader(out)}
}

// run returns the exit status and what the tool printed.
func (b *toolbox) run(t *testing.T, c command, addr, dir string) string {
	t.Helper()
	words := append([]string{c.input, classes[c.tool], "--bootstrap-server", addr}, strings.Fields(c.args)...)
	for i, w := range words {
		if name, ok := strings.CutPrefix(w, "@"); ok {
			w = filepath.Join(dir, name)
		}
		words[i] = strings.ReplaceAll(w, "\n", `\n`)
	}
	if _, err := io.WriteString(b.in, strings.Join(words, "\t")+"\n"); err != nil {
		t.Fatal(err)
	}

	answer := make(chan string, 1)
	go func() {
		line, _ := b.out.ReadString('\n') // empty when the process ended
		answer <- line
	}()
	select {
	case line := <-answer:
		if line == "" {
			t.Fatal("the tools' process ended")
		}
		return strings.ReplaceAll(strings.TrimSuffix(line, "\n"), `\n`, "\n")
	case <-time.After(2 * time.Minute):
		t.Fatal("no answer within two minutes")
		return ""
	}
}
