package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"varve/internal/base/textinput"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/environ"
)

const (
	// ProfileEnv names the profile to use.
	ProfileEnv = "VARVE_PROFILE"
	// ProfilesFileEnv names another file of profiles than the user's own.
	ProfilesFileEnv = "VARVE_PROFILES_FILE"
)

// A ProfileFile has the connections that a person has given names.
type ProfileFile struct {
	Current string `yaml:"current"` // empty: none
	// Profiles has the settings of each, by the names that -X takes.
	Profiles map[string]map[string]string `yaml:"profiles"`
}

// profilesPath returns where the profiles are. It is empty for a user without a home, as in many
// containers.
func profilesPath(ctx context.Context) string {
	if path := environ.From(ctx).Get(ProfilesFileEnv); path != "" {
		return path
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "varve", "profiles.yaml")
}

// lineOfError matches where the YAML library has found a mistake.
var lineOfError = regexp.MustCompile(`line \d+`)

// ReadProfiles returns the user's profiles. Without a file there are none.
func ReadProfiles(ctx context.Context) (*ProfileFile, error) {
	path := profilesPath(ctx)
	text, err := textinput.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the profiles cannot be read: %w", err)
	}

	f := &ProfileFile{}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		// The library's own error quotes the text, which may be a password.
		where := strings.TrimSpace(path + " " + lineOfError.FindString(err.Error()))
		return nil, fmt.Errorf("%s is not as varve profile writes it: fix or delete the file", where)
	}
	for {
		var more any
		err := decoder.Decode(&more)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil || more != nil {
			return nil, fmt.Errorf("%s has several YAML documents: remove the --- between them", path)
		}
	}
	if f.Profiles == nil {
		f.Profiles = map[string]map[string]string{}
	}

	// A setting that is mistyped might leave a connection without encryption.
	for name, settings := range f.Profiles {
		for key := range settings {
			if _, isKnown := kafkaclient.Keys[key]; !isKnown {
				return nil, fmt.Errorf("%s: profile %q has a setting that is none of %s", path, name, ConnectionKeys())
			}
		}
	}
	if _, exists := f.Profiles[f.Current]; f.Current != "" && !exists {
		return nil, fmt.Errorf("%s: the current profile %q is not in the file: fix the line current", path, f.Current)
	}
	return f, nil
}

// ConnectionKeys lists the settings that a profile can have.
func ConnectionKeys() string { return strings.Join(slices.Sorted(maps.Keys(kafkaclient.Keys)), ", ") }

// Find returns the settings of a profile, or an error if there is none of that name.
func (f *ProfileFile) Find(name string) (map[string]string, error) {
	settings, exists := f.Profiles[name]
	if !exists {
		return nil, fmt.Errorf("there is no profile %q: varve profile list names all", name)
	}
	return settings, nil
}

// Write replaces the file as a whole. Only its owner can read the new one.
func (f *ProfileFile) Write(ctx context.Context) error {
	path := profilesPath(ctx)
	if path == "" {
		return fmt.Errorf("there is no home directory for profiles: name a file with %s", ProfilesFileEnv)
	}
	if target, err := filepath.EvalSymlinks(path); err == nil { // a link stays a link
		path = target
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no file that could keep profiles: name another with %s", path, ProfilesFileEnv)
	}

	text, err := yaml.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}

	next, err := os.CreateTemp(filepath.Dir(path), ".profiles-*") // has the mode 0600
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(next.Name()) }() // it is gone if all went well
	_, err = next.Write(text)
	if err := errors.Join(err, next.Sync(), next.Close()); err != nil {
		return err
	}
	return os.Rename(next.Name(), path)
}

// Chosen returns the name and the settings of the profile that is asked for. Without a name, that
// is the one of the environment, or else the current one.
func (f *ProfileFile) Chosen(ctx context.Context, asked string) (name string, settings map[string]string, err error) {
	for _, name := range []string{asked, environ.From(ctx).Get(ProfileEnv), f.Current} {
		if name != "" {
			settings, err := f.Find(name)
			return name, settings, err
		}
	}
	return "", nil, errors.New("no profile is in use: choose one with varve profile use NAME")
}
