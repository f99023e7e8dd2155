package configfile

import (
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"varve/internal/config"
)

// TestExampleConfig: the example in deploy is read by the loader and accepted.
func TestExampleConfig(t *testing.T) {
	set, err := Load(t.Context(), "../../../deploy/varve.yaml")
	if err != nil {
		t.Fatal(err)
	}
	b, err := config.NewBroker(set)
	if err != nil {
		t.Fatal(err)
	}
	if b.NodeID != config.NoNodeID || b.Listeners[0].Address != "127.0.0.1:9092" ||
		b.LogDirs[0] != "/var/lib/varve" ||
		!strings.HasPrefix(b.BucketURL, "s3://") || b.Topic(nil).RetentionMs != -1 {
		t.Errorf("%+v", b)
	}
}

// TestSettings: both formats say the same, the environment wins, and what is not a setting is an
// error.
func TestSettings(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	// Both files have other values for what the environment sets.
	t.Setenv("VARVE_NUM_PARTITIONS", "7")
	t.Setenv("VARVE_METADATA_URL", "postgres://elsewhere")
	for _, path := range []string{
		write("a.yaml", "node.id: 3\nbroker.rack:\nlog.dirs: [/a, /b]\nnum.partitions: 2\nvarve.metadata.url: "+
			"postgres://here\n"),
		write("a.properties", "# comment \\\nnode.id=3\nlog.dirs=/a,\\\n/b\nnum.partitions = "+
			"2\nvarve.metadata.url=postgres://here\n"),
	} {
		set, err := Load(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		b, err := config.NewBroker(set)
		if err != nil {
			t.Fatal(err)
		}
		if b.NodeID != 3 || len(b.LogDirs) != 2 || b.NumPartitions != 7 || b.Rack != "" ||
			b.MetadataURL != "postgres://elsewhere" {
			t.Errorf("%s: %+v", path, b)
		}
	}

	// The error names the flag that brought the file.
	for _, path := range []string{filepath.Join(dir, "absent.yaml"), filepath.Join(dir, "absent.properties"),
		write("b.yaml", "log:\n  dirs: /a\n"), write("b.properties", "what\n")} {
		if _, err := Load(t.Context(), path); err == nil || !strings.Contains(err.Error(), "--config") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// TestFilesAsPeopleSaveThem: whatever a Java tool or an editor made of a file, it says the same.
func TestFilesAsPeopleSaveThem(t *testing.T) {
	const plain = "# Größe\nnode.id=3\nlisteners=PLAINTEXT://127.0.0.1:9092\nlog.dirs=/日誌/a " +
		"b,/c\nvarve.metadata.url=postgres://u:a\\b@db/x?y=z\n"
	wide := func(order binary.AppendByteOrder, text string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	yaml := "node.id: 3\nlisteners: PLAINTEXT://127.0.0.1:9092\nlog.dirs: [/日誌/a b, /c]\nvarve.metadata.url: " +
		"postgres://u:a\\b@db/x?y=z\n"
	want := map[string]string{"node.id": "3", "listeners": "PLAINTEXT://127.0.0.1:9092", "log.dirs": "/日誌/a b,/c",
		"varve.metadata.url": `postgres://u:a\b@db/x?y=z`}
	for name, text := range map[string]string{
		"plain.properties": plain, "varve.conf": plain, "varve": plain, "CAPITALS.PROPERTIES": plain,
		"mark.properties":       "\ufeff" + plain,
		"mark-setting.props":    "\ufeff" + strings.TrimPrefix(plain, "# Größe\n"),
		"notepad.properties":    wide(binary.LittleEndian, strings.ReplaceAll(plain, "\n", "\r\n")),
		"big-endian.properties": wide(binary.BigEndian, plain),
		"old-mac.properties":    strings.ReplaceAll(plain, "\n", "\r"),
		"java-stores.properties": `#Mon Dec 21` + "\n" + `node.id=3` + "\n" + `listeners=PLAINTEXT\://127.0.0.1\:9092` +
			"\n" + `log.dirs=/\u65E5\u8A8C/a b,/c` + "\n" + `varve.metadata.url=postgres\://u\:a\\b@db/x?y\=z`,
		"colons.properties": strings.NewReplacer("node.id=", "node.id: ", "listeners=", "listeners ", "log.dirs=",
			"log.dirs : ").Replace(plain),
		"yaml.yaml": yaml, "CAPITALS.YAML": yaml, "mark.yml": "\ufeff" + yaml,
		"powershell.yaml": wide(binary.LittleEndian, yaml),
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if set, err := Load(t.Context(), path); err != nil || !maps.Equal(set, want) {
			t.Errorf("%s: %q, %v", name, set, err)
		}
	}
}

// TestTextInYAMLStaysAsItIs: where text is wanted, what looks like a number, a date or a truth
// value is none. Numbers are read as YAML has them, as in released versions.
func TestTextInYAMLStaysAsItIs(t *testing.T) {
	for _, text := range []string{"1.10", "007", "1e3", "0x10", "0o17", "yes", "No", "true", "2026-12-21", "1_000",
		"~a", "12:30:45", ".5", "+1"} {
		path := filepath.Join(t.TempDir(), "varve.yaml")
		file := "Broker.Rack: " + text + " # where it stands\nlog.dirs: [/a, " + text + "]\nnode.id: 010\n"
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		set, err := Load(t.Context(), path)
		if err != nil || set["broker.rack"] != text || set["log.dirs"] != "/a,"+text || set["node.id"] != "8" {
			t.Errorf("%s: %q, %v", text, set, err)
		}
	}
}

// TestPropertiesAsJavaWritesThem: java.util.Properties.store escapes what would end a name or begin
// a comment. Any other backslash is one that somebody wrote, and stays.
func TestPropertiesAsJavaWritesThem(t *testing.T) {
	for line, want := range map[string]string{
		`broker.rack=a\:b\=c\#d\!e\\f`:        `a:b=c#d!e\f`,
		`broker.rack=\ a`:                     `a`, // a broker takes no blanks around a value
		`broker.rack = a \`:                   `a`,
		"broker.rack=a\\\n   b\\\n\t!c":       `ab!c`,
		`broker.rack:a:b`:                     `a:b`,
		"broker.rack\ta=b":                    `a=b`,
		`  broker.rack   =   a`:               `a`,
		`broker.rack=\u65E5\u8A8C`:            `日誌`,
		`broker.rack=\uD83D\uDE00`:            `😀`,
		`broker.rack=\u003Da`:                 `=a`,
		`broker.rack=C:\temp\new`:             `C:\temp\new`,
		`broker.rack=pass\word\uncle\u12`:     `pass\word\uncle\u12`,
		`broker.rack=^\d+\.\w*$`:              `^\d+\.\w*$`,
		`broker.rack=${HOME}${broker.rack}${`: `${HOME}${broker.rack}${`,
		`broker\.rack=a`:                      ``,
	} {
		set := map[string]string{}
		err := ParseProperties(line, set)
		if got := strings.TrimSpace(set["broker.rack"]); err != nil || got != want {
			t.Errorf("%s: %q, want %q, %v", line, set, want, err)
		}
	}
}

// TestSettingsThatCannotBeRead: the error names the line and what to do, and nothing of the text,
// which may be a password.
func TestSettingsThatCannotBeRead(t *testing.T) {
	for name, c := range map[string]struct{ text, want string }{
		"cp1251.yaml":        {"node.id: 1\nbroker.rack: \xca\xe8\xe5\xe2\n", "cp1251.yaml:2: not text in UTF-8"},
		"twice.yaml":         {"node.id: 1\n---\nnode.id: 2\n", "line 3: node.id is in line 1, too"},
		"tag.yaml":           {"ssl.key.password: !secret\n", "line 1: a value that begins with !"},
		"users.yaml":         {"super.users:\n- User: secret\n", "super.users is a section"},
		"two.json":           {"{}\n{}", "line 2 is not JSON"},
		"comment.properties": {"# K\xf6ln\nnode.id=1\n", ""},
		"broken.properties":  {"varve.metadata.url=postgres://varve:\nsecret@db\n", "line 2 is not name=value"},
		"broken.yaml":        {"\nsecret@db\n", "line 2 is not name: value"},
		"alias.yaml":         {"node.id: 1\ndelegation.token.secret.key: *secret\n", "line 2 cannot be read"},
		"broken.env":         {"node.id=1\nsecret@db\n", "line 2 cannot be read"},
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(t.Context(), path)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) ||
			strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// FuzzProperties: whatever somebody takes for a settings file is read, or refused with the number
// of a line.
func FuzzProperties(f *testing.F) {
	f.Add("node.id=1\n\\")
	f.Add("\\u12\\\\=\\\n#\\")
	f.Fuzz(func(t *testing.T, text string) {
		err := ParseProperties(text, map[string]string{})
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("%q: %v", text, err)
		}
	})
}
