package cli_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"varve/internal/cli"
	"varve/internal/test/testcli"
)

// adviceFile says which test runs each advised command that changes something.
const adviceFile = "testdata/advice.txt"

// unknownText stands for what a message gets only at run time.
const unknownText = " VALUE "

var (
	repository = os.DirFS("../..")

	// notTheProduct matches the directories whose texts no user sees.
	notTheProduct = regexp.MustCompile(`^(\.\w.*|e2e|bench|docs|internal/test|(.*/)?testdata)$`)
	// otherTexts matches the console's templates and the alert rules.
	otherTexts = regexp.MustCompile(`^(console/.*\.html|deploy/prometheus/.*\.rules\.yml)$`)
	// placeholder matches a verb of fmt, and an action of a template.
	placeholder = regexp.MustCompile(`%(\[\d+\])?[sdqvw]|\{\{.*?\}\}`)
	// helpName matches the names of the fields and constants that have a help text, and no message.
	helpName = regexp.MustCompile(`(Short|Long|Example|Help|Doc)$`)
)

// notCommands are the beginnings of what follows the word varve in texts that name no command.
var notCommands = []string{"VALUE VALUE", "canceller", "looks whether", "in the URL", "profile writes",
	"mirror changes", "mirror sets", "* /etc/varve", "cluster config has set", "topic consume or kcat"}

// A shownText is a text of the product that may name commands.
type shownText struct {
	file, text string
	isHelp     bool
}

// eachFile calls visit with the files of the repository that are not in a directory which skip matches.
func eachFile(t *testing.T, skip *regexp.Regexp, visit func(name string, read func() string)) {
	t.Helper()
	check(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && skip.MatchString(name) {
			return fs.SkipDir
		}
		visit(name, func() string {
			data, err := fs.ReadFile(repository, name)
			check(t, err)
			return string(data)
		})
		return nil
	}))
}

func shownTexts(t *testing.T) (texts []shownText) {
	t.Helper()
	eachFile(t, notTheProduct, func(name string, read func() string) {
		if otherTexts.MatchString(name) {
			texts = append(texts, shownText{file: name, text: read()})
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return
		}
		if source := read(); strings.Contains(source, "varve ") {
			file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
			check(t, err)
			texts = append(texts, stringsIn(name, file, false)...)
		}
	})
	return texts
}

// stringsIn returns the string literals below a node. Those that + joins count as one.
func stringsIn(file string, root ast.Node, isHelp bool) (texts []shownText) {
	ast.Inspect(root, func(node ast.Node) bool {
		if !isHelp && holdsHelp(node) {
			texts = append(texts, stringsIn(file, node, true)...)
			return false
		}
		sum, ok := node.(ast.Expr)
		if !ok {
			return true
		}
		text, others := joinStrings(sum)
		if text == unknownText {
			return true
		}

		texts = append(texts, shownText{file, text, isHelp})
		for _, other := range others {
			texts = append(texts, stringsIn(file, other, isHelp)...)
		}
		return false
	})
	return texts
}

func holdsHelp(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.KeyValueExpr:
		key, ok := n.Key.(*ast.Ident)
		return ok && helpName.MatchString(key.Name)
	case *ast.ValueSpec:
		return helpName.MatchString(n.Names[0].Name)
	}
	return false
}

// joinStrings returns the text of a sum, and its operands that are no string literals.
func joinStrings(e ast.Expr) (text string, others []ast.Expr) {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		left, inLeft := joinStrings(sum.X)
		right, inRight := joinStrings(sum.Y)
		return left + right, append(inLeft, inRight...)
	}
	if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		text, _ := strconv.Unquote(literal.Value) // the parser has checked it
		return text, nil
	}
	return unknownText, []ast.Expr{e}
}

// resolveAdvice returns the command that args name, and the long names of their flags.
func resolveAdvice(root *cobra.Command, args []string) (cmd *cobra.Command, flags []string, _ error) {
	for cmd = root; len(args) > 0; args = args[1:] {
		i := slices.IndexFunc(cmd.Commands(), func(inner *cobra.Command) bool {
			return inner.Name() == args[0] || inner.HasAlias(args[0])
		})
		if i < 0 {
			break
		}
		cmd = cmd.Commands()[i]
	}

	// varve restore and varve migrate work themselves, and also hold a command.
	isGroup := cmd.HasSubCommands() && cmd.Name() != "restore" && !slices.Contains(cmd.ValidArgs, append(args, "")[0])
	if isGroup && len(args) > 0 && args[0] == strings.ToLower(args[0]) && !strings.HasPrefix(args[0], "-") {
		return nil, nil, fmt.Errorf("%s has no command %q", cmd.CommandPath(), args[0])
	}

	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	for _, arg := range args {
		name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if arg == "--" {
			break
		}
		if !strings.HasPrefix(arg, "-") || name == "" || name[0] <= '9' { // such as a negative number
			continue
		}

		flag := cmd.Flag(name)
		if !strings.HasPrefix(arg, "--") {
			flag = cmd.Flags().ShorthandLookup(name[:1])
		}
		if flag == nil {
			return nil, nil, fmt.Errorf("%s has no flag %s", cmd.CommandPath(), arg)
		}
		flags = append(flags, "--"+flag.Name)
	}
	return cmd, flags, nil
}

// changesSomething reports whether a command with these flags can change a cluster.
func changesSomething(cmd *cobra.Command, flags []string) bool {
	onlyReads := func(flag string) bool { return flag == "--help" || flag == "--dry-run" || flag == "--drill" }
	name := strings.TrimPrefix(cmd.CommandPath(), "varve ")
	if slices.ContainsFunc(flags, onlyReads) {
		return false
	}
	return name == "restore" || name == "migrate" || !cmd.HasSubCommands() && !otherCommands.MatchString(name)
}

// TestAdvisedCommandsExistAndAreRun: each command that a message, a help text, the console or an alert names exists,
// and has the flags. One in a message that changes something has a line in adviceFile.
func TestAdvisedCommandsExistAndAreRun(t *testing.T) {
	t.Parallel()
	root, advised := cli.Root(), map[string]bool{}
	for _, shown := range shownTexts(t) {
		for _, args := range testcli.AdvisedIn(placeholder.ReplaceAllString(shown.text, unknownText)) {
			line := strings.Join(args, " ")
			if slices.ContainsFunc(notCommands, func(prose string) bool { return strings.HasPrefix(line, prose) }) {
				continue
			}

			cmd, flags, err := resolveAdvice(root, args)
			if err != nil {
				t.Errorf("%s names `varve %s`, but %v", shown.file, line, err)
			} else if !shown.isHelp && changesSomething(cmd, flags) {
				command := strings.Join(append([]string{cmd.CommandPath()}, flags...), " ")
				advised[path.Dir(shown.file)+": "+command] = true
			}
		}
	}

	runs := readAdviceFile(t)
	for _, advice := range slices.Sorted(maps.Keys(advised)) {
		if runs[advice] == "" {
			t.Errorf("run this advice with testcli.RunAdvice, and add it to %s:\n%s: TestName", adviceFile, advice)
		}
	}
	following := testsThatFollowAdvice(t)
	for advice, test := range runs {
		if !advised[advice] {
			t.Errorf("%s has advice that no message gives: %s", adviceFile, advice)
		}
		if test != "mention" && test != "not run" && !following[test] {
			t.Errorf("%s names %s, which does not exist, or calls neither Advice nor RunAdvice", adviceFile, test)
		}
	}
}

// readAdviceFile returns the last field of each line, by the others.
func readAdviceFile(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(adviceFile)
	check(t, err)
	runs := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if i := strings.LastIndex(line, ": "); i > 0 && !strings.HasPrefix(line, "#") {
			runs[line[:i]] = strings.TrimSpace(line[i+1:])
		}
	}
	return runs
}

func testsThatFollowAdvice(t *testing.T) map[string]bool {
	t.Helper()
	function := regexp.MustCompile(`(?ms)^func (?:\(.*?\) )?(\w+)\(.*?^}`) // a subtest may be a method
	found := map[string]bool{}
	eachFile(t, regexp.MustCompile(`^\.\w`), func(name string, read func() string) {
		if !strings.HasSuffix(name, "_test.go") {
			return
		}
		if source := read(); strings.Contains(source, "Advice(") {
			for _, test := range function.FindAllStringSubmatch(source, -1) {
				found[test[1]] = found[test[1]] || strings.Contains(test[0], "Advice(")
			}
		}
	})
	return found
}

func TestAdviceIsReadAsAShellWould(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][][]string{
		"run `varve tier verify` first":                 {{"tier", "verify"}},
		"see varve doctor, or varve topic list -r a.*.": {{"doctor"}, {"topic", "list", "-r", "a.*"}},
		`hint="use varve tier move 's3://b?a=1&c' -x"`:  {{"tier", "move", "s3://b?a=1&c", "-x"}},
		"varve tier move s3://b?a=1&c":                  {{"tier", "move", "s3://b?a=1"}},
		`<pre>varve group delete 'it'\''s'</pre>`:       {{"group", "delete", "it's"}},
		"varve apply \\\n  -f a.yaml\nthen wait":        {{"apply", "-f", "a.yaml"}},
		"/etc/varve is no command":                      nil,
	} {
		if got := testcli.AdvisedIn(text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}

	mistakes := []string{"teir verify", "tier verfy", "tier verify --all", "tier verify -z", "migrate sideways"}
	for _, line := range mistakes {
		if _, _, err := resolveAdvice(cli.Root(), words(line)); err == nil {
			t.Errorf("varve %s counts as a command", line)
		}
	}
}
