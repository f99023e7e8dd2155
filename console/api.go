package console

import (
	"context"
	"io"
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/httpapi"
	"varve/security"
)

// APIRoot is the path below which programs call the broker.
const APIRoot = httpapi.APIRoot

// A Call is something that programs can ask of the handler that Console.API returns.
type Call struct {
	// Long is true if the call may wait for uploads, or copy objects.
	Long bool
	// Answer does the work, and returns a value that has a form in JSON. It has to check the
	// caller's permissions. What it writes to out reaches the caller line by line.
	Answer func(ctx context.Context, caller *Caller, body []byte, out io.Writer) (any, error)
}

// API returns the handler of the requests below APIRoot. calls has each call by the rest of its
// path. The handler lets in exactly those whom the console lets in, and no browser.
//
// Deprecated: brokers serve the admin API without a console. See docs/admin-api.md.
func (c *Console) API(calls map[string]Call) http.Handler {
	routes := map[string]httpapi.Route{}
	for path, call := range calls {
		handle := func(ctx context.Context, who admin.Caller, body []byte, progress admin.Progress) (any, error) {
			return call.Answer(ctx, &Caller{who}, body, progress.Lines())
		}
		routes[path] = httpapi.Route{Long: call.Long, Handle: handle}
	}
	return httpapi.NewRouter(httpapi.Auth{Gate: httpapi.Gate(c.cfg.Gate), Authorizer: c.cfg.Authorizer,
		Record: c.cfg.Refusals.Record,
		Client: func(as httpapi.Credentials) []kgo.Opt { return c.cfg.Client(Person(as)) }}, routes)
}

// A Caller has logged in to the handler that Console.API returns. It is safe for concurrent use.
type Caller struct{ who admin.Caller }

// Principal returns who the caller is for ACLs.
func (c *Caller) Principal() security.Principal { return c.who.Principal() }

// May returns true if the caller has a permission from its address.
func (c *Caller) May(operation kmsg.ACLOperation, on security.Resource) bool {
	return c.who.May(operation, on)
}

// Require returns an error if the caller lacks a permission, and tells the audit log of that. The
// error names a group only if the caller may describe it.
func (c *Caller) Require(operation kmsg.ACLOperation, on security.Resource) error {
	return c.who.Require(operation, on)
}

// Made tells the audit log that the caller has made a topic, or has tried to and met err. It
// leaves out a refusal, of which Require has told.
func (c *Caller) Made(topic, how string, err error) {
	c.who.Audit(kmsg.ACLOperationCreate, admin.TopicResource(topic), how, err)
}
