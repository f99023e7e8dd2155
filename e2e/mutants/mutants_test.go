package mutants

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	find   = flag.Bool("find", false, "look for the mistakes: TestMistakesAreFound")
	only   = flag.String("only", "", "the mistakes whose names match this regular expression")
	budget = flag.Int("histories", 200000, "histories after which a mistake counts as not found")
	seed   = flag.Uint64("seed", 1, "seed of the first history")
)

const root = "../.."

// TestMistakesCanBePlanted holds the table against the code: who changes a guard finds its mistake
// here, and adapts it.
func TestMistakesCanBePlanted(t *testing.T) {
	all := slices.Concat(mistakes, transactionMistakes, bucketMistakes)
	for _, m := range testedMistakes {
		all = append(all, m.mistake)
	}
	for _, m := range all {
		if _, err := m.planted(); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

// planted returns the files of m with the mistake in them, by name.
func (m mistake) planted() (map[string]string, error) {
	files := map[string]string{}
	for _, e := range m.edits {
		if _, ok := files[e.file]; !ok {
			source, err := os.ReadFile(filepath.Join(root, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(source)
		}
		if n := strings.Count(files[e.file], e.right); n != 1 {
			return nil, fmt.Errorf("%s has %d times, not once: %s", e.file, n, e.right)
		}
		files[e.file] = strings.Replace(files[e.file], e.right, e.wrong, 1)
	}
	return files, nil
}

// TestMistakesAreFound builds the simulation with each mistake, without touching the code, and
// plays histories until one fails. For a mistake that names a test, it runs that test instead. It
// prints the tables of docs/internals/mutants.md.
func TestMistakesAreFound(t *testing.T) {
	if !*find {
		t.Skip("takes minutes: make simulate-mutants")
	}
	table := "| mistake | found within histories |\n|---|---:|\n"
	table += look(t, mistakes, "^TestSimulate$")
	table += look(t, transactionMistakes, "^TestSimulateTransactions$")
	table += look(t, bucketMistakes, "^TestSimulateBucket$")
	table += "\n| mistake | test that fails | in |\n|---|---|---|\n"
	table += runNamedTests(t)
	t.Log("\n" + table)
}

// look has a simulation look for the mistakes that were chosen, and returns their lines of the
// table.
func look(t *testing.T, mistakes []mistake, simulation string) (table string) {
	chosen := regexp.MustCompile(*only)
	for _, m := range mistakes {
		if !chosen.MatchString(m.name) {
			continue
		}
		began := time.Now()
		found, how, err := m.search(t.TempDir(), simulation)
		if err != nil {
			t.Fatalf("%s: %v", m.name, err)
		}
		t.Logf("%s: %d, %v: %s", m.name, found, time.Since(began).Round(time.Second/10), how)
		if found == 0 {
			t.Errorf("not found in %d histories: %s", *budget, m.name)
		}
		table += fmt.Sprintf("| %s | %s |\n", m.name, magnitude(found))
	}
	return table
}

// magnitude rounds up to a power of ten: how many it takes exactly depends on everything that the
// simulation does before.
func magnitude(histories int) string {
	if histories == 0 {
		return "not found"
	}
	limits := []string{"10", "100", "1,000", "10,000", "100,000", "1,000,000"}
	for at, limit := 0, 10; at < len(limits); at, limit = at+1, limit*10 {
		if histories <= limit {
			return limits[at]
		}
	}
	return "more"
}

// The number of the first history that fails, and why it does.
var (
	failure = regexp.MustCompile(`history (\d+) fails`)
	reason  = regexp.MustCompile(`WRONG: (.*)`)
)

// search returns after how many histories the mistake was found, 0 if it was not, and what was
// wrong.
func (m mistake) search(dir, simulation string) (found int, how string, err error) {
	binary := filepath.Join(dir, "simulation")
	if err := m.build("replica", dir, binary); err != nil {
		return 0, "", err
	}
	out, err := exec.Command(binary, "-test.run", simulation, "-histories", fmt.Sprint(*budget), "-seed",
		fmt.Sprint(*seed)).CombinedOutput()
	if err == nil {
		return 0, "", nil
	}
	number := failure.FindSubmatch(out)
	if number == nil {
		return 0, "", fmt.Errorf("%w: %s", err, out)
	}
	if why := reason.FindSubmatch(out); why != nil {
		how = string(why[1])
	}
	found, err = strconv.Atoi(string(number[1]))
	return found, how, err
}

// build makes the tests of package pkg from the code with the mistake in it. The compiler takes the
// changed files from dir: the code itself stays as it is.
func (m mistake) build(pkg, dir, binary string) error {
	files, err := m.planted()
	if err != nil {
		return err
	}

	replace := map[string]string{}
	for name, text := range files {
		original, err := filepath.Abs(filepath.Join(root, name))
		if err != nil {
			return err
		}
		replace[original] = filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(replace[original], []byte(text), 0o600); err != nil {
			return err
		}
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	list := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(list, overlay, 0o600); err != nil {
		return err
	}

	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", list, "-o", binary,
		"varve/"+pkg).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}
