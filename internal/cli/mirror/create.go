package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/admin/mirrorops"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/httpapi"
	"varve/internal/mirror"
)

// linkFlags are the options that create and alter share.
type linkFlags struct {
	include, exclude, groups     []string
	settings                     []string
	acls, schemas, followDeletes bool
	rate                         float64 // MB a second
}

func (f *linkFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.include, "include", nil, "copy the topics whose whole name matches this regular expression")
	flags.StringArrayVar(&f.exclude, "exclude", nil, "leave out the topics whose whole name matches this one")
	flags.StringArrayVar(&f.groups, "groups", nil, "copy the offsets of the groups that match this one (default: all)")
	flags.StringArrayVar(&f.settings, "set", nil, "NAME=VALUE: a setting of all topics, in place of the source's")
	flags.BoolVar(&f.acls, "acls", false, "follow the source's ACLs")
	flags.BoolVar(&f.schemas, "schemas", false, "fail unless the file names a schema.registry.url to follow")
	flags.BoolVar(&f.followDeletes, "follow-deletes", false, "delete records when the source does, as a standby")
	flags.Float64Var(&f.rate, "rate", 0, "most MB per second that each broker fetches (default: no limit)")
}

func (f *linkFlags) options() (mirrorstate.Options, error) {
	o := mirrorstate.Options{ACLs: f.acls, Schemas: f.schemas, FollowDeletes: f.followDeletes,
		Rate: int64(math.Ceil(f.rate * 1e6)), Settings: map[string]string{}}
	for _, text := range f.settings {
		name, value, found := strings.Cut(text, "=")
		if !found {
			return o, fmt.Errorf("--set %s: want NAME=VALUE", text)
		}
		o.Settings[name] = value
	}

	var includeErr, excludeErr, groupsErr error
	o.Include, includeErr = mirror.JoinPatterns("--include", f.include)
	o.Exclude, excludeErr = mirror.JoinPatterns("--exclude", f.exclude)
	o.Groups, groupsErr = mirror.JoinPatterns("--groups", f.groups)
	return o, cmp.Or(includeErr, excludeErr, groupsErr)
}

func createCommand() *cobra.Command {
	var o options
	var link linkFlags
	var prefix string
	var update bool
	cmd := &cobra.Command{Use: "create NAME", Short: "Begin to follow a cluster", Args: cobra.ExactArgs(1),
		Long: `Begin to follow the cluster of NAME.properties, a client file in each broker's varve.mirror.sources.dir.
Its topics, also later ones, get read-only copies that keep every record for ever, even if the source compacts.
The source is only read.`,
		Example: `  varve mirror create prod --include 'orders.*' --set varve.table.enable=true
  varve mirror create primary --follow-deletes --acls --schemas`}
	link.add(cmd)
	cmd.Flags().StringVar(&prefix, "prefix", "", "put this before the names of the topics")
	cmd.Flags().BoolVar(&update, "update", false, "replace all options of an existing mirror by these; see also alter")
	o.review.AddFlags(cmd)
	o.review.AddAllowLossFlag(cmd)

	return o.bind(cmd, func(args []string) error {
		options, err := link.options()
		if err != nil {
			return err
		}
		options.Prefix = prefix

		req := mirrorops.CreateRequest{Name: args[0], Options: options, Update: update, DryRun: o.review.DryRun,
			AllowLoss: o.review.AllowLoss}
		preview := req
		preview.DryRun = true
		return runPlanned(cmd, &o, httpapi.CreateMirror, req, preview)
	})
}

func alterCommand() *cobra.Command {
	var o options
	var link linkFlags
	var addInclude, addExclude, unset []string
	cmd := &cobra.Command{Use: "alter NAME", Short: "Change some options of a mirror", Args: cobra.ExactArgs(1),
		Long: `Change the given options of a mirror, and keep the others. --include and --exclude replace its patterns.
A topic that they no longer select is paused, and keeps its records.`,
		Example: `  varve mirror alter prod --add-include payments
  varve mirror alter prod --add-exclude 'personal.*' --dry-run
  varve mirror alter primary --follow-deletes=false`}
	link.add(cmd)
	flags := cmd.Flags()
	flags.StringArrayVar(&addInclude, "add-include", nil, "also copy the topics that match this regular expression")
	flags.StringArrayVar(&addExclude, "add-exclude", nil, "also leave out the topics that match this one")
	flags.StringArrayVar(&unset, "unset", nil, "withdraw an earlier --set of this name")
	o.review.AddFlags(cmd)
	o.review.AddAllowLossFlag(cmd)

	return o.bind(cmd, func(args []string) error {
		options, err := link.options()
		include, includeErr := mirror.JoinPatterns("--add-include", addInclude)
		exclude, excludeErr := mirror.JoinPatterns("--add-exclude", addExclude)
		if err := cmp.Or(err, includeErr, excludeErr); err != nil {
			return err
		}

		req := mirrorops.AlterRequest{Name: args[0], AddInclude: include, AddExclude: exclude,
			Set: options.Settings, Unset: unset, DryRun: o.review.DryRun, AllowLoss: o.review.AllowLoss,
			Include:       ifGiven(cmd, "include", options.Include),
			Exclude:       ifGiven(cmd, "exclude", options.Exclude),
			Groups:        ifGiven(cmd, "groups", options.Groups),
			ACLs:          ifGiven(cmd, "acls", options.ACLs),
			Schemas:       ifGiven(cmd, "schemas", options.Schemas),
			FollowDeletes: ifGiven(cmd, "follow-deletes", options.FollowDeletes),
			Rate:          ifGiven(cmd, "rate", options.Rate)}
		if req.IsEmpty() {
			return errors.New("give an option to change: see varve mirror alter --help")
		}

		preview := req
		preview.DryRun = true
		return runPlanned(cmd, &o, httpapi.AlterMirror, req, preview)
	})
}

func ifGiven[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}
