package scenario

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"varve/internal/config/environ"
	"varve/internal/test/testcli"
	"varve/internal/test/testfault"
	"varve/tiering"
)

// newFaultCluster returns a cluster without brokers, for typed commands.
func newFaultCluster(t *testing.T) *testfault.Cluster {
	t.Helper()
	return testfault.NewCluster(t)
}

// A typedCommand is what an operator types behind varve, without the places of Postgres and bucket.
type typedCommand string

// run runs the command.
func (l typedCommand) run(ctx context.Context, database string, bucket tiering.Bucket) error {
	return l.print(ctx, database, bucket, nil, nil)
}

// print runs the command with these outputs, of which nil ones discard.
func (l typedCommand) print(ctx context.Context, database string, bucket tiering.Bucket, stdout,
	stderr io.Writer) error {
	ctx = environ.With(ctx, append(os.Environ(), "VARVE_BUCKET_URL=file:///in-memory"))
	return testcli.ExecuteIn(context.WithValue(ctx, testcli.BucketKey{}, bucket), nil, stdout, stderr,
		words(string(l), "--url", database))
}

// output runs the command on c, and returns its standard output.
func (l typedCommand) output(t *testing.T, c *testfault.Cluster) (string, error) {
	var out testcli.Transcript
	err := l.print(t.Context(), c.URL, c.Bucket, &out, nil)
	return out.Said(), err
}

// runAs runs the command as process p.
func (l typedCommand) runAs(t *testing.T, p *testfault.Process, database string, bucket tiering.Bucket,
	meanwhile func()) error {
	t.Helper()
	faulty := p.URL(t, database)
	err := p.Run(t, func(ctx context.Context) error { return l.run(ctx, faulty, p.Bucket(bucket)) }, meanwhile)
	if p.Calm() && err != nil {
		t.Fatalf("varve %s: %v", l, err)
	}
	return err
}

// killUntil runs the command again and again, and kills it one write later each time, until it has
// left what reached looks for.
func (l typedCommand) killUntil(t *testing.T, database string, bucket tiering.Bucket, reached func() bool) {
	t.Helper()
	for n := 1; !reached(); n++ {
		if l.runAs(t, testfault.New(testfault.KilledAfter, n), database, bucket, nil) == nil || n == 100 {
			t.Fatalf("none of %d writes of varve %s leaves that state", n, l)
		}
	}
}

// mustRun runs the command on c, and fails the test if it fails.
func (l typedCommand) mustRun(t *testing.T, c *testfault.Cluster) {
	t.Helper()
	if err := l.run(t.Context(), c.URL, c.Bucket); err != nil {
		t.Fatalf("varve %s: %v", l, err)
	}
}

// wantError fails the test unless err says text.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("error %v, want %q", err, text)
	}
}
