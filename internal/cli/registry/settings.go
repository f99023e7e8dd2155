package registry

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
	"varve/internal/registry/schema"
)

// globalName stands for the whole registry in place of a subject, as in rpk.
const globalName = "{GLOBAL}"

// A ShownSetting is the level and policy, or the mode, that is in effect for a subject.
type ShownSetting struct {
	Subject string        `json:"subject"`
	Level   catalog.Level `json:"level,omitempty"`
	Policy  schema.Policy `json:"policy,omitempty"`
	Mode    catalog.Mode  `json:"mode,omitempty"`
	Error   string        `json:"error,omitempty"`
}

var (
	levelHeader = []string{"SUBJECT", "LEVEL", "POLICY", "ERROR"}
	modeHeader  = []string{"SUBJECT", "MODE", "ERROR"}
)

// A scopeAction gets or sets a setting of one scope.
type scopeAction func(ctx context.Context, c *client.Client, scope string) (ShownSetting, error)

// forScopes has cmd call do for each argument, or for the whole registry, and print the results under header.
func forScopes(cmd *cobra.Command, header []string, do scopeAction) *cobra.Command {
	return withScopes(cmd, func(ctx context.Context, r *run, scopes []string) error {
		return r.eachScope(ctx, scopes, header, do)
	})
}

// withScopes is withRegistry for a command whose arguments may stand for the whole registry.
func withScopes(cmd *cobra.Command, do func(ctx context.Context, r *run, scopes []string) error) *cobra.Command {
	global := cmd.Flags().Bool("global", false, "the whole registry in addition to the subjects")

	return withRegistry(cmd, func(ctx context.Context, r *run, scopes []string) error {
		if *global || len(scopes) == 0 {
			scopes = append([]string{""}, scopes...)
		}
		return do(ctx, r, scopes)
	})
}

func (r *run) eachScope(ctx context.Context, scopes, header []string, do scopeAction) error {
	var shown []ShownSetting
	t := &textfmt.Table{Header: header, Wide: []string{"ERROR"}}
	failed := 0
	for _, scope := range scopes {
		s, err := do(ctx, r.registry, scope)
		if err != nil {
			s, t.Wide = ShownSetting{Error: err.Error()}, nil
			failed++
		}
		s.Subject = cmp.Or(scope, globalName)
		shown = append(shown, s)
		if slices.Contains(header, "MODE") {
			t.Add(s.Subject, string(s.Mode), s.Error)
		} else {
			t.Add(s.Subject, string(s.Level), string(s.Policy), s.Error)
		}
	}
	return cmp.Or(r.Print(r.cmd.OutOrStdout(), shown, t), connect.SomeFailed(failed, len(scopes)))
}

// addChoice adds a flag that takes one of known.
func addChoice[T ~string](cmd *cobra.Command, flag string, known []T) *T {
	value := new(T)
	cmd.Flags().Func(flag, fmt.Sprintf("one of %v", known), func(text string) (err error) {
		*value, err = catalog.OneOf(text, known)
		return err
	})
	offer(cmd, flag, known...)
	return value
}

func levelGetCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "get [SUBJECT...]", Short: "Show the compatibility level of subjects, or the global one"}
	return forScopes(cmd, levelHeader, func(ctx context.Context, c *client.Client, scope string) (ShownSetting, error) {
		config, err := c.Config(ctx, scope, true)
		return ShownSetting{Level: config.Level, Policy: cmp.Or(config.Policy, schema.Strict)}, err
	})
}

func levelSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set [SUBJECT...] [--level LEVEL] [--policy POLICY]",
		Short: "Set the compatibility level or policy of subjects, or the global one",
		Example: `  varve registry compatibility-level set orders-value --level FULL_TRANSITIVE
  varve registry compatibility-level set clicks-value --policy LENIENT   # affects only JSON Schema`,
	}
	level := addChoice(cmd, "level", catalog.Levels)
	policy := addChoice(cmd, "policy", []schema.Policy{schema.Strict, schema.Lenient})
	cmd.MarkFlagsOneRequired("level", "policy")
	return forScopes(cmd, levelHeader, func(ctx context.Context, c *client.Client, scope string) (ShownSetting, error) {
		err := c.SetConfig(ctx, scope, catalog.Config{Level: *level, Policy: *policy})
		return ShownSetting{Level: *level, Policy: *policy}, err
	})
}

func modeOf(ctx context.Context, c *client.Client, scope string) (ShownSetting, error) {
	mode, err := c.Mode(ctx, scope, true)
	return ShownSetting{Mode: mode}, err
}

func modeGetCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "get [SUBJECT...]", Short: "Show the mode of subjects, or the global one"}
	return forScopes(cmd, modeHeader, modeOf)
}

func modeSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "set [SUBJECT...] --mode MODE",
		Short:   "Set the mode of subjects, or the global one",
		Example: `  varve registry mode set orders-value --mode READONLY`,
	}
	mode := addChoice(cmd, "mode", catalog.Modes)
	require(cmd, "mode")
	force := cmd.Flags().Bool("force", false, "enter IMPORT although there are schemas, and keep soft-deleted ones")
	var review output.Review
	review.AddFlags(cmd)
	review.AddAllowLossFlag(cmd)

	set := func(ctx context.Context, c *client.Client, scope string) (ShownSetting, error) {
		return ShownSetting{Mode: *mode}, c.SetMode(ctx, scope, *mode, *force)
	}
	return withScopes(cmd, func(ctx context.Context, r *run, scopes []string) error {
		p, err := planMode(ctx, r.registry, scopes, *mode, *force)
		if err != nil {
			return err
		}
		if ok, err := review.Approve(cmd, r, r.Format, p); !ok {
			return err
		}
		return r.eachScope(ctx, scopes, modeHeader, set)
	})
}

func modeResetCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "reset SUBJECT...", Short: "Have subjects follow the global mode again",
		Args: cobra.MinimumNArgs(1)}
	return forScopes(cmd, modeHeader, func(ctx context.Context, c *client.Client, scope string) (ShownSetting, error) {
		if err := c.SetMode(ctx, scope, "", false); err != nil {
			return ShownSetting{}, err
		}
		return modeOf(ctx, c, scope)
	})
}
