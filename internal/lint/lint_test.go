package lint

import (
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const root = "../.."

const offendersFile = "offenders.txt"

var (
	shrink = flag.Bool("shrink", false, "take off "+offendersFile+" what obeys by now")
	all    = flag.String("all", "", "report the known offenders in this directory, too")
)

func TestRepository(t *testing.T) {
	found, err := Check(os.DirFS(root), sources(t))
	if err != nil {
		t.Fatal(err)
	}
	list, err := os.ReadFile(offendersFile)
	if err != nil {
		t.Fatal(err)
	}
	known, err := parseOffenders(string(list))
	if err != nil {
		t.Fatal(err)
	}

	fresh, still := excuse(found, known)
	for _, f := range fresh {
		t.Error(f)
	}
	if *all != "" {
		for _, f := range found {
			if strings.HasPrefix(f.File, *all) && still[offenderOf(f)] {
				t.Error(f)
			}
		}
	}
	if *shrink {
		if err := os.WriteFile(offendersFile, []byte(formatOffenders(still)), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for o := range known {
		if !still[o] {
			t.Errorf("%s: no such offender any more: take it off with go test ./internal/lint -shrink", o)
		}
	}
}

// TestOffenders: a declaration that broke a rule before the rule was made is excused as it is, and
// no longer when it changes.
func TestOffenders(t *testing.T) {
	check := func(src string) []Finding {
		src = "// Package p is documented.\npackage p\n\n" + src
		found, err := Check(fstest.MapFS{"p/x.go": &fstest.MapFile{Data: []byte(src)}}, []string{"p/x.go"})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	const old = "func f() {\n\ta, b, c := 1, 2, 3\n}\n"
	before := check(old)
	if len(before) != 1 {
		t.Fatal(before)
	}
	list := formatOffenders(map[offender]bool{offenderOf(before[0]): true})
	known, err := parseOffenders(list)
	if err != nil {
		t.Fatal(err)
	}

	if fresh, still := excuse(check("var elsewhere int\n\n"+old), known); len(fresh) != 0 || len(still) != 1 {
		t.Errorf("an unchanged offender is not excused: %v", fresh)
	}
	changed := strings.Replace(old, "3", "4", 1)
	if fresh, still := excuse(check(changed), known); len(fresh) != 1 || len(still) != 0 {
		t.Errorf("a changed offender is excused: %v", fresh)
	}
	if _, err := parseOffenders("tuple\tp/x.go\n"); err == nil {
		t.Error("a line that lacks fields is taken")
	}
}

// tracked lists the files that belong to the repository: what git tracks and still exists, or, in a
// tree without git, everything that is not hidden.
// sources lists the files of the repository, also new ones that git does not know yet. Otherwise
// their authors would hear of a finding only after the commit.
func sources(t *testing.T) []string {
	t.Helper()
	var names []string

	out, err := exec.Command("git", "-C", root, "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err == nil && len(out) > 0 {
		for name := range strings.SplitSeq(strings.TrimRight(string(out), "\x00"), "\x00") {
			if info, err := os.Lstat(root + "/" + name); err == nil && info.Mode().IsRegular() {
				names = append(names, name)
			}
		}
		return names
	}

	err = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && strings.HasPrefix(d.Name(), "."):
			return fs.SkipDir
		case d.Type().IsRegular():
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestFindings(t *testing.T) {
	long := "func f() {\n" + strings.Repeat("\tg()\n\n", maxFuncLines) + "\tg()\n}\n"
	six := "interface {\n\tA()\n\tB()\n\tC()\n\tD()\n\tE()\n\tF()\n}\n"
	sleep := "import \"time\"\n\nfunc f() {\n\ttime.Sleep(1)\n}\n"
	for _, c := range []struct {
		name, file, src, rule string // rule "": nothing is found
	}{
		{"a long file", "p/x.go", strings.Repeat("var _ = 1\n", maxFileLines), fileLength},
		{"a long file, excused", "p/x.go", "//lint:allow file-length a table\n" + strings.Repeat("var _ = 1\n", maxFileLines), ""},
		{"a file with long comments", "p/x.go", strings.Repeat("// …\n\n", maxFileLines) + "// …\n", ""},
		{"a long function", "p/x.go", long, funcLength},
		{"a long function, excused", "p/x.go", "// f is long.\n//\n//lint:allow func-length one table\n" + long, ""},
		{"a function with long comments", "p/x.go", strings.Replace(long, "\tg()\n", strings.Repeat("\t// …\n", 50),
			maxFuncLines-10), ""},
		{"a function without paragraphs", "p/x.go", "func f() {\n" + strings.Repeat("\tg()\n", paragraphLines) + "}\n",
			paragraphs},
		{"a function of one table", "p/x.go", "func f() {\n\tg(t{\n" + strings.Repeat("\t\t1,\n", paragraphLines) +
			"\t})\n}\n", ""},
		{"wide code", "p/x.go", "var x = 1 +" + strings.Repeat(" 1 +", 30) + " 1\n", codeWidth},
		{"a wide comment", "p/x.go", "//" + strings.Repeat(" word", 20) + "\nvar x int\n", commentWidth},
		{"a long URL", "p/x.go", "// https://" + strings.Repeat("word", 30) + "\nvar x int\n", ""},
		{"wide text", "p/x.go", "var x = `\n" + strings.Repeat(" word", 30) + "`\n", ""},
		{"an assignment in a head", "p/x.go", "func f(x int) {\n\tif x = g(); x > 0 {\n\t}\n}\n", hiddenAssign},
		{"an error in a head", "p/x.go", "func f(x int) {\n\tif x, err = g(); err != nil {\n\t}\n}\n", ""},
		{"three assignments in one", "p/x.go", "func f() {\n\ta, b, c := 1, 2, 3\n}\n", tuple},
		{"two assignments in one", "p/x.go", "func f() {\n\ta, b := 1, 2\n}\n", tuple},
		{"a swap", "p/x.go", "func f() {\n\ta[0], b = b, a[0]\n}\n", ""},
		{"a long message", "p/x.go", "func f() {\n\tlog.Info(\"" + strings.Repeat("x", maxMessage+1) + "\")\n}\n",
			logMessage},
		{"a strange attribute", "p/x.go", "func f() {\n\tt.log.Info(\"x\", \"err\", 1)\n}\n", logAttribute},
		{"a known attribute", "p/x.go", "func f() {\n\tt.log.Info(\"x\", \"error\", 1)\n}\n", ""},
		{"a text elsewhere", "p/x.go", "// See kafka-" + "rules 1.\nvar x int\n", reference},
		{"an exception without a reason", "p/x.go", "//lint:allow func-length\n\nvar x int\n", allowance},
		{"an exception of nothing", "p/x.go", "//lint:allow func-length because\n\nvar x int\n", allowance},
		{"a large interface", "p/x.go", "type i " + six, interfaceSize},
		{"a large interface, excused", "p/x.go", "// i is large.\n//\n//lint:allow interface-size a facade\ntype i " + six, ""},
		{"an exported function", "p/x.go", "func F() {}\n", exportedDoc},
		{"a documented function", "p/x.go", "// F does.\nfunc F() {}\n", ""},
		{"a method of an exported type", "p/x.go", "// T is.\ntype T int\n\nfunc (t *T) M() {}\n", exportedDoc},
		{"a method of another type", "p/x.go", "type t int\n\nfunc (x t) Len() int { return 0 }\n", ""},
		{"a method that every error has", "p/x.go",
			"// T is.\ntype T int\n\nfunc (t T) Error() string { return \"\" }\n", ""},
		{"an exported type", "p/x.go", "type T int\n", exportedDoc},
		{"an exported constant", "p/x.go", "const C = 1\n", exportedDoc},
		{"an enumeration", "p/x.go", "// T is.\ntype T int\n\nconst (\n\tA T = iota\n\tB\n)\n", ""},
		{"an enumeration of strings", "p/x.go", "// T is.\ntype T string\n\nconst (\n\tA T = \"a\"\n\tB T = \"b\"\n)\n",
			""},
		{"an exported name in a test", "p/x_test.go", "func TestX() {}\n", ""},
		{"a sleeping test", "p/x_test.go", sleep, testSleep},
		{"a sleep elsewhere", "p/x.go", sleep, ""},
		{"a sleep, excused", "p/x_test.go", strings.Replace(sleep, "(1)", "(1) //lint:allow test-sleep the pause is what is tested", 1), ""},
		{"a poll", "p/x_test.go", "import \"time\"\n\nfunc f(ok func() bool) {\n\tfor ; !ok(); time.Sleep(1) " +
			"{\n\t}\n}\n", ""},
		{"a machine's path", "p/x.go", "// In " + machinePaths[0] + "main.\nvar x int\n", machineName},
		{"a machine's path in text", "README.md", "see `" + machinePaths[1] + "x`\n", machineName},
		{"the middle of a path", "README.md", "see frame" + machinePaths[0][1:] + " and a" + machinePaths[0] + "b\n",
			""},
		{"the second path of a line", "README.md", "a" + machinePaths[0] + "b " + machinePaths[0] + "b\n", machineName},
		{"a registry", "Makefile", "GOPROXY=https://" + registryHosts[0] + "\n", machineName},
		{"bytes", "x.bin", "\x00" + machinePaths[0], ""},
		{"not formatted", "p/x.go", "var  x int\n", format},
	} {
		t.Run(c.name, func(t *testing.T) {
			src := c.src
			if strings.HasSuffix(c.file, ".go") {
				src = "// Package p is documented.\npackage p\n\n" + src
			}
			found, err := Check(fstest.MapFS{c.file: &fstest.MapFile{Data: []byte(src)}}, []string{c.file})
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case c.rule == "" && len(found) > 0:
				t.Errorf("%v", found)
			case c.rule != "" && (len(found) != 1 || found[0].Rule != c.rule):
				t.Errorf("found %v, want %s", found, c.rule)
			}
		})
	}
}

// TestDocs: an operator finds what a message of level Error means, and links lead somewhere.
func TestDocs(t *testing.T) {
	fsys := fstest.MapFS{}
	for name, text := range map[string]string{
		"docs/runbooks.md": "# Runbooks\n\n### `the disk is\nfull`\n\nSee [x](#nowhere).\n",
		"README.md": "[a](docs/runbooks.md#the-disk-is) [b](docs/gone.md) [c](docs) " +
			"[d](https://example.org/x)\n",
		"p/x.go": `// Package p is.
package p

func f() {
	log.Error("the disk is full")
	log.Error("the disk is gone")
	log.Warn("the disk is slow")
}
`,
	} {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}

	found, err := Check(fsys, []string{"docs/runbooks.md", "README.md", "p/x.go"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range found {
		got = append(got, f.Rule+" "+f.File)
	}
	want := []string{"link docs/runbooks.md", "link README.md", "runbook p/x.go"}
	if !slices.Equal(got, want) {
		t.Errorf("found %v, want %v", found, want)
	}
}

func TestPackageDoc(t *testing.T) {
	fsys := fstest.MapFS{"p/x.go": &fstest.MapFile{Data: []byte("package p\n")},
		"p/y.go": &fstest.MapFile{Data: []byte("package p\n")}}
	found, err := Check(fsys, []string{"p/x.go", "p/y.go"})
	if err != nil || len(found) != 1 || found[0].Rule != packageDoc {
		t.Error(found, err)
	}
	fsys["p/y.go"] = &fstest.MapFile{Data: []byte("// Package p is.\npackage p\n")}
	if found, err := Check(fsys, []string{"p/x.go", "p/y.go"}); err != nil || len(found) != 0 {
		t.Error(found, err)
	}
}
