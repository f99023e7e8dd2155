package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/client/kafkaclient"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/registry/client"
	"varve/internal/registry/importer"
	"varve/internal/store/mirrors"
	"varve/internal/store/postgres"
)

const (
	schemaInterval = 5 * time.Second
	schemaTimeout  = 10 * time.Minute
)

// openRegistry takes the settings of Confluent's clients. The registry never gets the login for the brokers.
func (c *connection) openRegistry() (*client.Client, error) {
	file, err := c.read()
	if err != nil {
		return nil, err
	}
	own := map[string]string{"sasl.mechanism": "PLAIN", "basic.auth.user.info": file["basic.auth.user.info"]}
	for name, value := range file {
		if name, found := strings.CutPrefix(name, "schema.registry."); found {
			own[name] = strings.TrimSpace(value)
		}
	}
	address, _, _ := strings.Cut(own["url"], ",")
	if address == "" {
		return nil, fmt.Errorf("%s.properties lacks schema.registry.url", c.name)
	} else if own["security.protocol"] = "PLAINTEXT"; strings.HasPrefix(address, "https:") {
		own["security.protocol"] = "SSL"
	}
	source := kafkaclient.Source{File: own, Env: noEnvironment}
	if user, password, found := strings.Cut(strings.TrimSpace(own["basic.auth.user.info"]), ":"); found {
		source.X = []string{"user=" + user, "pass=" + password}
	}
	cfg, err := source.Read()
	if err != nil {
		return nil, err
	}
	transport, err := cfg.RegistryTransport(address)
	if err != nil {
		return nil, err
	}
	return client.New(address, transport)
}

func noProgress(int, int) {}

func (c *connection) readSchemas(ctx context.Context) (importer.Snapshot, error) {
	from, err := c.openRegistry()
	if err != nil {
		return importer.Snapshot{}, err
	}
	defer from.Close()
	return importer.Read(ctx, from, nil, noProgress)
}

// PlanSchemas checks the source's registry for a link that is being created or changed, and sets its LinkSchemas. old
// is the link as it is stored, or nil. It stores nothing.
func (v *View) PlanSchemas(ctx context.Context, _ *mirrorstate.Link, _ *plan.Plan) error {
	if !v.Link.Schemas {
		return nil
	}
	if other := mirrorstate.SchemaLink(v.Image); other != nil && other.Name != v.Link.Name {
		return fmt.Errorf("mirror %s copies schemas already, and ids would collide", other.Name)
	}
	_, err := v.conn.readSchemas(ctx)
	return err
}

func (c *Controller) importSchemas(ctx context.Context, link string) error {
	ctx, cancel := context.WithTimeout(ctx, schemaTimeout)
	defer cancel()
	source, err := (&connection{dir: c.Config.MirrorSources, name: link}).readSchemas(ctx)
	if err != nil {
		return err
	}
	target, err := importer.ReadTarget(ctx, c.Registry, source, noProgress, noProgress)
	if err != nil {
		return err
	}
	plan := importer.NewPlan(source, target, importer.Options{}, noProgress)
	if n := len(plan.Conflicts); n > 0 {
		return fmt.Errorf("%s, such as %s: %s. See varve registry import --dry-run", textfmt.Count(n, "conflict"),
			plan.Conflicts[0].Subject, plan.Conflicts[0].Text)
	} else if plan.IsEmpty() {
		return nil
	}
	return plan.Run(ctx, c.Registry, noProgress)
}

// syncSchemas reads both registries whole, since the API tells no changes. So it takes a tenth of the time at most.
func (c *Controller) syncSchemas(ctx context.Context) error {
	link, began := mirrorstate.SchemaLink(c.Image()), time.Now()
	if link == nil || began.Before(c.nextImport) && !jobs.IsManual(ctx) {
		return nil
	}
	report := mirrorstate.SchemaReport{Began: began}
	if err := c.importSchemas(ctx, link.Name); err != nil {
		report = mirrorstate.SchemaReport{Problem: "importing schemas: " + ProblemOf(err)}
	} else {
		c.nextImport = began.Add(10 * time.Since(began))
	}
	return c.Store.SaveMirrorState(ctx, link.ID, mirrors.Schemas, report)
}

// AwaitSchemas returns when the registry has what the source of a link had at the time of the call.
func AwaitSchemas(ctx context.Context, store *postgres.Store, link *mirrorstate.Link) error {
	for asked := time.Now(); time.Since(asked) < schemaTimeout && wait.Sleep(ctx, time.Second); {
		var report mirrorstate.SchemaReport
		if err := store.LoadMirrorState(ctx, link.ID, mirrors.Schemas, &report); err != nil ||
			report.Began.After(asked) {
			return err
		} else if report.Problem != "" {
			return errors.New(report.Problem)
		}
	}
	return fmt.Errorf("the schemas of mirror %s are not imported yet", link.Name)
}
