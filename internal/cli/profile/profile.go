// Package profile has varve profile.
package profile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"varve/internal/base/plan"
	"varve/internal/base/textfmt"
	"varve/internal/base/urls"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/configfile"
)

// Command returns varve profile.
func Command() *cobra.Command {
	cmd := &cobra.Command{Use: "profile", Short: "Give names to clusters and the ways to log in there"}
	cmd.AddCommand(profileCreateCommand(), profileSetCommand(), profileUseCommand(), profileListCommand(),
		profilePrintCommand(), profileDeleteCommand())
	return cmd
}

// changeProfiles has change alter the profiles, writes them, and prints done.
func changeProfiles(cmd *cobra.Command, done string, change func(*connect.ProfileFile) error) error {
	all, err := connect.ReadProfiles(cmd.Context())
	if err != nil {
		return err
	}
	if err := change(all); err != nil {
		return err
	}
	if err := all.Write(cmd.Context()); err != nil {
		return fmt.Errorf("the profiles cannot be written: %w", err)
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), textfmt.Printable(done))
	return err
}

// profileName matches the names that a profile can have.
var profileName = regexp.MustCompile(`^[\pL\pN][\pL\pN._-]*$`)

func profileCreateCommand() *cobra.Command {
	var set []string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Make a profile, and use it from now on",
		Long: "Make a profile, and use it from now on. --set takes what -X takes:\n  " +
			strings.ReplaceAll(connect.ConnectionKeys(), ", ", "\n  ") + "\n\n" +
			"Only you can read the file of profiles. A profile without a password takes VARVE_PASS.",
		Example: `  varve profile create dev --set brokers=127.0.0.1:9092
  varve profile create prod -s brokers=broker-1:9092 -s tls.ca=ca.pem -s user=alice -s pass.file=alice.password`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if !profileName.MatchString(name) {
				return fmt.Errorf("profile %q: take letters, digits, dots, hyphens and underscores", name)
			}
			done := "created profile " + name + ", which is the current one"
			return changeProfiles(cmd, done, func(f *connect.ProfileFile) error {
				if _, exists := f.Profiles[name]; exists {
					return fmt.Errorf("profile %q exists: varve profile set changes it", name)
				}
				var err error
				f.Current = name
				f.Profiles[name], err = withProfileSettings(nil, set)
				return err
			})
		},
	}
	cmd.Flags().StringArrayVarP(&set, "set", "s", nil, "KEY=VALUE, as -X takes it; may be repeated")
	return cmd
}

// withProfileSettings returns the settings of a profile after changes of the form KEY=VALUE. An
// empty value removes a setting.
func withProfileSettings(before map[string]string, changes []string) (map[string]string, error) {
	settings := map[string]string{}
	maps.Copy(settings, before)
	for _, change := range changes {
		key, value, found := strings.Cut(change, "=")
		if _, isKnown := kafkaclient.Keys[key]; !isKnown || !found {
			return nil, errors.New("write KEY=VALUE, where KEY is one of " + connect.ConnectionKeys())
		}

		// The profile is used in other directories, too.
		secret, isFile := strings.CutSuffix(key, ".file")
		if value != "" && (isFile || slices.Contains([]string{"tls.ca", "tls.cert", "tls.key", "oauth.ca"}, key)) {
			var err error
			if value, err = filepath.Abs(value); err != nil {
				return nil, err
			}
		}
		if kafkaclient.IsSecret(secret) { // one replaces the other
			delete(settings, secret)
			delete(settings, secret+".file")
		}
		settings[key] = value
	}
	maps.DeleteFunc(settings, func(_, value string) bool { return value == "" })

	// A mistake shows now, and not at the first use.
	source := kafkaclient.Source{Profile: settings, Env: func(string) (string, bool) { return "", false }}
	_, err := source.Read()
	return settings, err
}

func profileSetCommand() *cobra.Command {
	var asked string
	cmd := &cobra.Command{
		Use:     "set KEY=VALUE...",
		Short:   "Change settings of the current profile; an empty value removes one",
		Example: `  varve profile set user=bob pass.file=bob.password`,
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, changes []string) error {
			return changeProfiles(cmd, "the profile is changed", func(f *connect.ProfileFile) error {
				name, settings, err := f.Chosen(cmd.Context(), asked)
				if err == nil {
					f.Profiles[name], err = withProfileSettings(settings, changes)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&asked, "profile", "", "change this profile instead [env: "+connect.ProfileEnv+"]")
	return cmd
}

func profileUseCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "use NAME",
		Short:   "Make a profile the current one",
		Example: `  varve profile use prod`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeProfiles(cmd, "the current profile is "+args[0], func(f *connect.ProfileFile) error {
				f.Current = args[0]
				_, err := f.Find(args[0])
				return err
			})
		},
	}
}

// localProfiles is the target of a question about a profile, which concerns no cluster.
type localProfiles struct{}

// Describe implements output.Target.
func (localProfiles) Describe(context.Context) (string, error) {
	return "Your profiles on this machine; the cluster stays as it is", nil
}

func planDeletion(f *connect.ProfileFile, name string) (p plan.Plan, _ error) {
	settings, err := f.Find(name)
	if err != nil {
		return p, err
	}
	if f.Current == name {
		p.Change("leaves no current profile, so that commands go to %s", kafkaclient.DefaultBrokers)
	}
	keys := cmp.Or(strings.Join(slices.Sorted(maps.Keys(settings)), ", "), "none")
	p.Remove("profile %s, with its settings: %s", name, keys)
	return p, nil
}

func profileDeleteCommand() *cobra.Command {
	var review output.Review
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete a profile",
		Example: `  varve profile delete staging`,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := connect.ReadProfiles(cmd.Context())
			if err != nil {
				return err
			}
			p, err := planDeletion(all, args[0])
			if err != nil {
				return err
			}
			if ok, err := review.Approve(cmd, localProfiles{}, output.Format{}, p); !ok {
				return err
			}

			return changeProfiles(cmd, "deleted profile "+args[0], func(f *connect.ProfileFile) error {
				_, err := f.Find(args[0])
				delete(f.Profiles, args[0])
				if f.Current == args[0] {
					f.Current = ""
				}
				return err
			})
		},
	}
	review.AddFlags(cmd)
	return cmd
}

// A ShownProfile is what varve profile list and print say of a profile.
type ShownProfile struct {
	Name     string            `json:"name"`
	Current  bool              `json:"current"`
	Settings map[string]string `json:"settings"`
}

// showProfile returns a profile without its secrets.
func showProfile(f *connect.ProfileFile, name string) ShownProfile {
	shown := ShownProfile{Name: name, Current: name == f.Current, Settings: map[string]string{}}
	for key, value := range f.Profiles[name] {
		if kafkaclient.IsSecret(key) && value != "" {
			value = configfile.HiddenValue
		}
		shown.Settings[key] = urls.Redact(value)
	}
	return shown
}

func profileListCommand() *cobra.Command {
	var out output.Format
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the profiles",
		Aliases: []string{"ls"},
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := connect.ReadProfiles(cmd.Context())
			if err := errors.Join(out.Check(), err); err != nil {
				return err
			}

			shown := []ShownProfile{}
			t := &textfmt.Table{Header: []string{"NAME", "CURRENT", "BROKERS", "USER"}}
			for _, name := range slices.Sorted(maps.Keys(all.Profiles)) {
				p := showProfile(all, name)
				shown = append(shown, p)
				t.Add(name, p.Current, p.Settings["brokers"], p.Settings["user"])
			}
			return out.Print(cmd.OutOrStdout(), shown, t)
		},
	}
	out.AddFlag(cmd)
	return cmd
}

func profilePrintCommand() *cobra.Command {
	var out output.Format
	cmd := &cobra.Command{
		Use:   "print [NAME]",
		Short: "Print the settings of a profile, without its password",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := connect.ReadProfiles(cmd.Context())
			if err := errors.Join(out.Check(), err); err != nil {
				return err
			}
			name, _, err := all.Chosen(cmd.Context(), strings.Join(args, ""))
			if err != nil {
				return err
			}

			p := showProfile(all, name)
			t := &textfmt.Table{}
			t.Add("name", name)
			for _, key := range slices.Sorted(maps.Keys(p.Settings)) {
				t.Add(key, p.Settings[key])
			}
			return out.Print(cmd.OutOrStdout(), p, t)
		},
	}
	out.AddFlag(cmd)
	return cmd
}
