// Package apply has varve apply, which brings a cluster to the state of a file.
package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/admin/apply"
	"varve/internal/base/textfmt"
	"varve/internal/base/textinput"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/config/environ"
	"varve/internal/replication/bucketpath"
)

const applyLong = `Make topics, schemas, settings of brokers, users, ACLs and quotas as a file says.

What the file does not name stays as it is. Only "delete: true" deletes something, and only "unset" takes a setting back.
Topics, schemas, settings and quotas are checked before anything is changed. If a step fails all the same, the command
stops there. Run it again to go on: a second run changes nothing that is done.

The file may have several YAML documents, and KafkaTopic resources of Strimzi.

  topics:
    - name: orders
      partitions: 12
      settings: {retention.ms: 7d}
  schemas:
    - subject: orders-value
      file: order.avsc
  users:
    - name: billing
      password: {env: BILLING_PASSWORD}
  acls:
    - principal: User:billing
      allow: [read]
      topic: orders
      group: billing

docs/cli.md has all fields.`

// applyOptions are the flags and the state of varve apply.
type applyOptions struct {
	connect.ClientFlags
	sure         output.Confirmation
	path         string
	onlyPlan     bool
	setPasswords bool

	cluster apply.Cluster
}

// An AppliedStep is what varve apply says of a step.
type AppliedStep struct {
	clusterfile.Step
	Done  bool   `json:"done"`
	Error string `json:"error,omitempty"`
}

// Command returns varve apply.
func Command() *cobra.Command {
	var a applyOptions
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Make topics, schemas, settings, users, ACLs and quotas as a file says",
		Long:  applyLong,
		Example: `  varve apply -f cluster.yaml --plan
  varve apply -f cluster.yaml --profile prod`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			file, err := a.readFile(cmd)
			if err != nil {
				return err
			}
			return a.Ask(cmd, func(ctx context.Context, _ *kadm.Client) error {
				a.cluster = apply.Cluster{Client: a.Client, Timeout: connect.RequestTimeout}
				if len(file.Schemas) > 0 {
					if a.cluster.Registry, err = a.Registry(ctx, a.Client); err != nil {
						return err
					}
					defer a.cluster.Registry.Close()
				}
				return a.run(ctx, cmd, file)
			})
		},
	}

	a.AddFlags(cmd)
	a.AddRegistryFlag(cmd)
	a.sure.AddFlag(cmd)
	cmd.Flags().StringVarP(&a.path, "file", "f", "", "the file, in YAML; - is standard input")
	cmd.Flags().BoolVar(&a.onlyPlan, "plan", false, "only show what would change")
	cmd.Flags().BoolVar(&a.setPasswords, "set-passwords", false, "set the passwords of users who exist, too")
	_ = cmd.MarkFlagRequired("file") // fails only for a flag that is not there
	return cmd
}

func (a *applyOptions) readFile(cmd *cobra.Command) (*clusterfile.File, error) {
	var data []byte
	var err error
	if a.path == "-" {
		data, err = io.ReadAll(cmd.InOrStdin())
	} else {
		data, err = os.ReadFile(a.path)
	}
	if err != nil {
		return nil, fmt.Errorf("--file: %w", err)
	}
	text, err := textinput.Decode(a.path, data)
	if err != nil {
		return nil, err
	}
	file, mistakes := clusterfile.Parse(text)
	if len(mistakes) == 0 {
		mistakes = readSchemas(file.Schemas, filepath.Dir(a.path))
	}
	return file, a.refuse(cmd, mistakes)
}

// readSchemas replaces the files of schemas by their text. A path that is relative begins in dir.
func readSchemas(schemas []clusterfile.Schema, dir string) (mistakes []clusterfile.Mistake) {
	for i, s := range schemas {
		if s.File == "" {
			continue
		}
		text, err := textinput.ReadFile(resolve(s.File, dir))
		if err == nil && text == "" {
			err = fmt.Errorf("%s is empty", s.File)
		}
		if err != nil {
			mistakes = append(mistakes, clusterfile.Mistake{Line: s.Line,
				Text: fmt.Sprintf("schema %s: %v", s.Subject, err)})
		}
		schemas[i].Text, schemas[i].File = text, ""
	}
	return mistakes
}

func resolve(path, dir string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// refuse returns an error if there are mistakes. Of several, each gets a line of its own first.
func (a *applyOptions) refuse(cmd *cobra.Command, mistakes []clusterfile.Mistake) error {
	switch len(mistakes) {
	case 0:
		return nil
	case 1:
		return errors.New(mistakes[0].In(a.path))
	}
	for _, m := range mistakes {
		fmt.Fprintln(cmd.ErrOrStderr(), textfmt.Printable(m.In(a.path)))
	}
	return fmt.Errorf("%d mistakes in %s: nothing was changed", len(mistakes), a.path)
}

func (a *applyOptions) run(ctx context.Context, cmd *cobra.Command, file *clusterfile.File) error {
	now, err := a.cluster.Read(ctx, file)
	if err != nil {
		return errors.New(kafkaops.Reason(err))
	}

	connection, err := a.Read(ctx)
	if err != nil {
		return err
	}
	now.Caller, _ = connection.Login()

	// All that can be known to fail is found before the first change.
	steps, mistakes := clusterfile.Plan(file, now, a.setPasswords)
	steps, refused := a.cluster.PlanSchemas(ctx, file.Schemas, steps)
	mirrors, err := a.planMirrors(ctx, file.Mirrors)
	if err != nil {
		return err
	}
	steps = append(steps, mirrors...)
	mistakes = slices.Concat(mistakes, refused, a.cluster.Check(ctx, steps, a.onlyPlan))
	if !a.onlyPlan { // whoever reviews a plan need not have the secrets
		mistakes = append(mistakes, a.findPasswords(ctx, steps)...)
	}
	if ctx.Err() != nil {
		return output.ErrDeclined
	}
	if err := a.refuse(cmd, mistakes); err != nil {
		return err
	}

	applied := []AppliedStep{}
	for _, step := range steps {
		applied = append(applied, AppliedStep{Step: step})
	}
	var failure error
	if !a.onlyPlan && len(steps) > 0 {
		if err := a.sure.AskAbout(cmd, a, stepTable(applied, false), "Make these changes?"); err != nil {
			return err
		}
		failure = a.takeSteps(ctx, cmd, steps, applied)
	}

	if slices.ContainsFunc(steps, func(s clusterfile.Step) bool {
		return s.Settings.Set[config.ReplicationPath] == string(bucketpath.Bucket)
	}) {
		defer fmt.Fprint(cmd.ErrOrStderr(), bucketpath.Advice)
	}

	keepsPasswords := !a.setPasswords &&
		slices.ContainsFunc(file.Users, func(u clusterfile.User) bool { return !u.Delete && now.Users[u.Name] })
	return errors.Join(failure, a.printSteps(cmd, applied, keepsPasswords))
}

// findPasswords reads the passwords that the steps set.
func (a *applyOptions) findPasswords(ctx context.Context, steps []clusterfile.Step) (mistakes []clusterfile.Mistake) {
	a.cluster.Passwords = map[string]string{}
	for _, step := range steps {
		if step.Kind != clusterfile.OfUser || step.Action == clusterfile.Delete {
			continue
		}
		password, err := readSecret(ctx, step.Password, filepath.Dir(a.path))
		if err != nil {
			mistakes = append(mistakes, clusterfile.Mistake{Line: step.Line,
				Text: fmt.Sprintf("the password of %s: %v", step.Name, err)})
		}
		a.cluster.Passwords[step.Name] = password
	}
	return mistakes
}

// readSecret returns the value of a variable, or the first line of a file. A path that is relative
// begins in dir.
func readSecret(ctx context.Context, s clusterfile.Secret, dir string) (string, error) {
	if s.Env != "" {
		if environ.From(ctx).Get(s.Env) == "" {
			return "", fmt.Errorf("set the variable %s", s.Env)
		}
		return environ.From(ctx).Get(s.Env), nil
	}

	path := resolve(s.File, dir)
	data, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return textinput.Secret(path, data)
}

// printSteps prints the steps, and below them what they come to.
func (a *applyOptions) printSteps(cmd *cobra.Command, steps []AppliedStep, keepsPasswords bool) error {
	count := map[clusterfile.Action]int{}
	for _, step := range steps {
		if step.Done || a.onlyPlan {
			count[step.Action]++
		}
	}

	summary := &textfmt.Table{}
	tables := []*textfmt.Table{stepTable(steps, !a.onlyPlan), summary}
	layout := "%d created, %d changed, %d deleted"
	if a.onlyPlan {
		layout = "%d to create, %d to change, %d to delete; nothing was changed"
	}
	if len(steps) == 0 {
		summary.Add("nothing to change")
		tables = tables[1:]
	} else {
		summary.Add(fmt.Sprintf(layout, count[clusterfile.Create], count[clusterfile.Change],
			count[clusterfile.Delete]))
	}

	if keepsPasswords {
		summary.Add("users who exist keep their passwords, which brokers do not tell: --set-passwords sets them")
	}
	return a.Print(cmd.OutOrStdout(), steps, tables...)
}

// stepTable returns steps for people, with a line for each detail.
func stepTable(steps []AppliedStep, withStatus bool) *textfmt.Table {
	t := &textfmt.Table{Header: []string{"STATUS", "ACTION", "KIND", "NAME", "LINE", "DETAILS"}, Wide: []string{"LINE"}}
	for _, step := range steps {
		status := "not done"
		switch {
		case step.Done:
			status = "OK"
		case step.Error != "":
			status = "FAILED"
		}
		t.Add(status, step.Action, step.Kind, step.Name, step.Line, step.Details[0])
		for _, detail := range step.Details[1:] {
			t.Rows = append(t.Rows, []string{"", "", "", "", "", textfmt.Printable(detail)})
		}
	}

	if !withStatus {
		t.Header = t.Header[1:]
		for i := range t.Rows {
			t.Rows[i] = t.Rows[i][1:]
		}
	}
	return t
}

// takeSteps takes the steps in their order, and notes in each how it went. It stops at the first
// failure, because later steps delete what earlier ones replace.
func (a *applyOptions) takeSteps(ctx context.Context, cmd *cobra.Command, planned []clusterfile.Step,
	steps []AppliedStep) error {
	shown := output.NewProgress(cmd.ErrOrStderr(), output.IsTerminal(cmd.ErrOrStderr()), int64(len(steps)), "changes")
	defer shown.Clear()

	for len(steps) > 0 {
		var first error
		results := a.cluster.TakeNext(ctx, planned[len(planned)-len(steps):])
		for i, err := range results {
			step := &steps[i]
			step.Done = err == nil
			if err != nil {
				step.Error = kafkaops.Reason(err)
				first = cmp.Or(first, fmt.Errorf("%s:%d: %s %s: %s. Run the command again to go on", a.path, step.Line,
					step.Kind, step.Name, step.Error))
			}
		}
		if first != nil {
			return first
		}
		shown.Add(len(results))
		steps = steps[len(results):]
	}
	return nil
}
