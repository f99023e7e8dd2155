package testcli

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"

	"varve/internal/cli"
	"varve/internal/config/environ"
)

// Execute runs a command until it ends or ctx does. A nil stream is empty, or discards.
func Execute(ctx context.Context, t *testing.T, in io.Reader, stdout, stderr io.Writer, args ...string) error {
	return ExecuteIn(environ.With(ctx, Environment(t)), in, stdout, stderr, args)
}

// ExecuteIn is execute with the environment in ctx. Unlike Run, it returns the error itself.
func ExecuteIn(ctx context.Context, in io.Reader, stdout, stderr io.Writer, args []string) error {
	cmd := cli.Root()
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

// RunVarve runs a command, and returns its standard output.
func RunVarve(t *testing.T, args ...string) (string, error) {
	out, _, err := RunWithStderr(t, args...)
	return out, err
}

// RunWithStderr runs a command, and returns both of its outputs.
func RunWithStderr(t *testing.T, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), ProcessTime)
	defer cancel()
	var out, errs Transcript
	err = Execute(ctx, t, nil, &out, &errs, args...)
	return out.Said(), errs.Said(), err
}

// TableGaps matches what aligns the columns of a table.
var TableGaps = regexp.MustCompile(` {2,}`)

// VarveSays is RunVarve with columns one space apart.
func VarveSays(t *testing.T, args ...string) (string, error) {
	out, err := RunVarve(t, args...)
	return TableGaps.ReplaceAllString(out, " "), err
}

// MustSay wants a command to succeed, and VarveSays to return want among other things.
func MustSay(t *testing.T, want string, args ...string) string {
	t.Helper()
	out, err := VarveSays(t, args...)
	if err != nil || !strings.Contains(out, want) {
		t.Fatalf("varve %s: %v\n%s\nwant\n%s", strings.Join(args, " "), err, out, want)
	}
	return out
}

// MustRefuse wants a command to fail, with want in its output or its error.
func MustRefuse(t *testing.T, want string, args ...string) {
	t.Helper()
	out, err := VarveSays(t, args...)
	if err == nil || !strings.Contains(out+err.Error(), want) {
		t.Fatalf("varve %s: %v\n%s\nwant an error with\n%s", strings.Join(args, " "), err, out, want)
	}
}

// Words splits a command line that needs no quotes.
func Words(line string, more ...string) []string { return append(strings.Fields(line), more...) }
