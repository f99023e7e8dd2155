package setup

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"varve/internal/base/textfmt"
	"varve/internal/base/textinput"
	"varve/internal/base/urls"
	"varve/internal/cli/envfile"
	"varve/internal/config"
	"varve/internal/config/configfile"
)

// The files of a host that are not the user's own.
const (
	settingsFile    = "varve.yaml"
	authorityFile   = "ca.pem"
	certificateFile = "broker.pem"
)

// A destination is a directory of generated files: that of a host below hosts, or /etc/varve. It keeps a copy of what
// it has written. So it can tell an edit from a file that is only out of date.
type destination struct {
	dir      string
	bases    string // has those copies
	replaced string // gets edited files before they are replaced
	group    int    // that may read the files; -1: none
}

// An update replaces one file of a destination. Contents are nil for a file that does not exist.
type update struct {
	name    string
	base    []byte // as it was last generated
	current []byte
	next    []byte
}

// plan returns the updates that give the destination these files, and remove the others that it has generated.
func (d destination) plan(files map[string][]byte) ([]update, error) {
	bases, err := readFiles(d.bases)
	if err != nil {
		return nil, err
	}
	names := slices.Concat(slices.Collect(maps.Keys(files)), slices.Collect(maps.Keys(bases)))
	slices.Sort(names)

	// A running broker takes a certificate only if it trusts the authority already.
	names = slices.Compact(names)
	if i := slices.Index(names, authorityFile); i > 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, authorityFile)
	}

	var updates []update
	for _, name := range names {
		current, err := readIfExists(filepath.Join(d.dir, name))
		if err != nil {
			return nil, err
		}
		updates = append(updates, update{name: name, base: bases[name], current: current, next: files[name]})
	}
	return updates, nil
}

// apply makes an update. kept is where the old file is now, if it was not as generated, or is removed.
func (d destination) apply(u update) (kept string, err error) {
	if u.changes() && u.current != nil && (u.next == nil || !bytes.Equal(u.current, u.base)) {
		kept = unusedPath(filepath.Join(d.replaced, u.name))
		if err := writeFile(kept, u.current, -1); err != nil {
			return "", err
		}
	}
	if u.changes() {
		if err := writeFile(filepath.Join(d.dir, u.name), u.next, d.group); err != nil {
			return kept, err
		}
	}
	return kept, writeFile(filepath.Join(d.bases, u.name), u.next, -1)
}

func (u update) changes() bool {
	return !bytes.Equal(u.current, u.next) || (u.current == nil) != (u.next == nil)
}

// sinceGenerated returns the update of a host that has the file as it was last generated. An edit that agrees with the
// update may never have been installed. A file that was deleted to give up an edit stays new, since that one may have.
func (u update) sinceGenerated() update {
	isWrittenAgain := u.current == nil && u.next != nil
	if u.base != nil && !isWrittenAgain {
		u.current = u.base
	}
	return u
}

// entries returns the settings or variables in a content of the file. Other files are one entry without a name.
func (u update) entries(content []byte) (map[string]string, error) {
	switch {
	case content == nil:
		return nil, nil
	case u.name == settingsFile:
		return configfile.SettingsIn(u.name, content)
	case u.name == envfile.Name:
		return envfile.Parse(u.name, content)
	}
	return map[string]string{"": string(content)}, nil
}

// lostEdits says which edits of the current file the update would undo. It is empty if there are none.
func (u update) lostEdits() string {
	if u.current == nil || !u.changes() {
		return ""
	}
	current, err := u.entries(u.current)
	if err != nil {
		return textfmt.OneLine(err)
	}
	base, _ := u.entries(u.base) // both were generated
	next, _ := u.entries(u.next)

	var lost []string
	for _, name := range differingNames(current, next) {
		switch {
		case name == "" && u.base == nil: // nothing says that it was edited, and apply keeps a copy
		case !differs(name, current, base):
		case name == "":
			return "all of it"
		default:
			lost = append(lost, name)
		}
	}
	return strings.Join(lost, ", ")
}

// differences returns a line for each thing that the update changes, without secrets.
func (u update) differences() []string {
	switch {
	case !u.changes():
		return nil
	case u.current == nil:
		return []string{u.name + ": new"}
	case u.next == nil:
		return []string{u.name + ": removed"}
	}
	current, err := u.entries(u.current)
	next, _ := u.entries(u.next) // it was generated
	if _, isWhole := next[""]; isWhole || err != nil {
		return []string{u.name + ": replaced"}
	}

	var lines []string
	for _, name := range differingNames(current, next) {
		lines = append(lines, textfmt.Printable(fmt.Sprintf("%s: %s: %s -> %s", u.name, name, u.show(name, current),
			u.show(name, next))))
	}
	return lines
}

// show returns what may be printed of an entry.
func (u update) show(name string, entries map[string]string) string {
	value, isSet := entries[name]
	d, known := config.BrokerDef(name)
	switch {
	case !isSet:
		return "(not set)"
	case u.name == settingsFile && name == bucketSetting: // it has keys only by mistake, and Redact hides those
	case u.name != settingsFile || !known || d.Type == config.Password:
		return configfile.HiddenValue
	}
	return urls.Redact(value)
}

func differs(name string, a, b map[string]string) bool {
	one, inA := a[name]
	other, inB := b[name]
	return inA != inB || one != other
}

func differingNames(a, b map[string]string) []string {
	names := slices.Concat(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !differs(name, a, b) })
}

// readIfExists returns the content of a file, which is nil only if there is none.
func readIfExists(path string) ([]byte, error) {
	data, err := textinput.ReadBytes(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, data...), err
}

// isHidden returns true for the files that editors and operating systems leave in a directory.
func isHidden(name string) bool { return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") }

// readFiles returns the files in a directory by name, and none if it does not exist.
func readFiles(dir string) (map[string][]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	files := map[string][]byte{}
	for _, e := range entries {
		if isHidden(e.Name()) {
			continue
		}
		if e.IsDir() {
			return nil, fmt.Errorf("%s is a directory, and hosts get only files: move them up, or it elsewhere",
				filepath.Join(dir, e.Name()))
		}
		if files[e.Name()], err = readIfExists(filepath.Join(dir, e.Name())); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// writeFile replaces a file in one step, because a broker may read it at any moment, or removes it if content is nil.
// Only its owner can read it, and the group unless that is -1.
func writeFile(path string, content []byte, group int) error {
	if content == nil {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".new")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name()) // after the rename there is nothing to remove

	_, err = file.Write(content)
	if err == nil && group >= 0 {
		err = errors.Join(file.Chown(-1, group), file.Chmod(0o640))
	}
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}

// unusedPath returns path, with a number if that exists.
func unusedPath(path string) string {
	unused := path
	for n := 2; exists(unused); n++ {
		unused = fmt.Sprint(path, ".", n)
	}
	return unused
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
