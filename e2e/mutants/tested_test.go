package mutants

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// TestNamedTestsRunInCI: whoever renames a test that a mistake relies on, or takes it out of CI, finds that mistake
// here.
func TestNamedTestsRunInCI(t *testing.T) {
	sources := map[string][]byte{}
	for _, m := range testedMistakes {
		if sources[m.dir] == nil {
			sources[m.dir] = testSources(t, m.dir)
		}
		_, rest, found := bytes.Cut(sources[m.dir], []byte("func "+m.test+"("))
		if !found {
			t.Errorf("%s: %s has no %s", m.name, m.dir, m.test)
		}

		body, _, _ := bytes.Cut(rest, []byte("\n}\n"))
		if bytes.Contains(body, []byte("testenv.All(")) {
			t.Errorf("%s: CI skips %s", m.name, m.test)
		}
	}
}

// testSources returns all test files of a package, one after the other.
func testSources(t *testing.T, dir string) (sources []byte) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		sources = append(sources, source...)
	}
	return sources
}

// runNamedTests runs the test of each mistake that was chosen, with the mistake in the code. It
// returns the table's lines of those that failed, as they should.
func runNamedTests(t *testing.T) (table string) {
	chosen := regexp.MustCompile(*only)
	for _, m := range testedMistakes {
		if !chosen.MatchString(m.name) {
			continue
		}

		out, err := m.runTest(t.TempDir())
		switch {
		case err != nil:
			t.Errorf("%s: %v", m.name, err)
		case bytes.Contains(out, []byte("--- FAIL: "+m.test+" ")):
			t.Logf("%s:\n%s", m.name, out)
			table += m.row() + "\n"
		case bytes.Contains(out, []byte("--- SKIP: ")):
			t.Logf("NOT TESTED on this machine: %s:\n%s", m.name, out)
		default:
			t.Errorf("not found by %s: %s:\n%s", m.test, m.name, out)
		}
	}
	return table
}

// runTest returns what the mistake's test prints when the mistake is in the code.
func (m testedMistake) runTest(dir string) ([]byte, error) {
	binary := filepath.Join(dir, "tests")
	if err := m.build(m.dir, dir, binary); err != nil {
		return nil, err
	}
	defer os.Remove(binary) // all of them together would take a gigabyte

	// Tests find their files from the directory of their package.
	run := exec.Command(binary, "-test.run", "^("+m.test+")$", "-test.v", "-test.timeout", "5m")
	run.Dir = filepath.Join(root, m.dir)

	// The form of the test that CI runs has to find the mistake.
	run.Args = append(run.Args, "-test.short")
	run.Env = append(os.Environ(), "VARVE_TEST_LEVEL=ci")
	out, err := run.CombinedOutput()
	if run.ProcessState == nil {
		return nil, err
	}
	return out, nil // the output says whether the test failed
}

// row is the mistake's line in docs/internals/mutants.md.
func (m testedMistake) row() string {
	return fmt.Sprintf("| %s | `%s` | `%s` |", m.name, m.test, m.dir)
}
