package setup

import (
	"strings"
	"testing"
)

const sample = "# all\nlog.dirs: /data # fast\nsuper.users:\n- User:a # first\n# between\n- User:b\n\n" +
	"hosts:\n  a:\n  b:\n    broker.rack: x\n"

func TestMistakesHaveTheirLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"log.dirs: /a\nlog.dris: /b":             "f:2: log.dris is no setting",
		"log.dirs: /a\nLOG.DIRS: /b":             "f:2: log.dirs is in line 1, too",
		"host:\n  a:":                            "f:1: host is no setting: hosts go below the key hosts",
		"hosts:\n\ta:":                           "f:2: the line begins with a tab",
		"hosts:\n- a\n- b":                       "f:2: write each host on an indented line",
		"hosts:\n  a: zone-a":                    "f:2: write a host's settings below it",
		"hosts:\n  a:\n    rack: x":              "f:3: rack is no setting: write broker.rack",
		"hosts:\n  a:\n  broker.rack: x":         "f:3: broker.rack is a setting, and no host",
		"hosts:\n  a:\nb.example.com:":           "f:3: b.example.com is no setting: hosts go below",
		"hosts:\n  a:9092:":                      `f:2: "a:9092" is no host`,
		"log.dirs: /a\n---\nnode.id: 1":          "f:2: a second YAML document",
		"log.dirs: /a\nssl.key.password: *hush":  "f:2: a value that begins with * needs quotes",
		"log.dirs: /a\nssl.key.password: !hush":  "f:2: a value that begins with ! needs quotes",
		"log.dirs=/a":                            "f:1: write one setting to a line",
		"log.dirs: /a\nssl.key.password: hush: ": "f:2: this or the next line is not YAML",
	} {
		_, err := parseDescription("f", []byte(text))
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestEditsLeaveTheRestOfTheText(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write(descriptionFile, "")
	d, err := parseDescription(r.dir+"/"+descriptionFile, []byte("\ufeff"+strings.ReplaceAll(sample, "\n", "\r\n")))
	r.must(err)
	r.must(d.setShared("log.dirs", "/a: b"))
	r.must(d.setShared("super.users", "User:c"))
	r.must(d.setShared("num.partitions", "6"))
	r.must(d.setOwn("a", rackSetting, "010"))
	r.must(d.remove(hostsKey, "b"))
	r.must(d.addHost("::1"))
	r.must(d.save())

	want := "# all\nlog.dirs: '/a: b' # fast\nsuper.users: User:c # first\nnum.partitions: 6\n# between\n\n" +
		"hosts:\n  a:\n    broker.rack: \"010\"\n  ::1:\n"
	if got := r.read(descriptionFile); got != strings.ReplaceAll(want, "\n", "\r\n") {
		t.Errorf("the file is\n%s", got)
	}

	d, err = parseDescription("f", []byte("hosts:\n  a: {log.dirs: /a}\n"))
	r.must(err)
	if err := d.setOwn("a", rackSetting, "x"); err == nil || !strings.Contains(err.Error(), "f:2: broker.rack cannot") {
		t.Errorf("an edit within braces: %v", err)
	}
}

// TestAValueThatIsNoTextIsRefused: YAML would read its bytes as other characters. The message has no part of it.
func TestAValueThatIsNoTextIsRefused(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"hush\xe9", strings.Repeat("hush\xe9", 40)} {
		d, err := parseDescription("f", []byte(sample))
		if err != nil {
			t.Fatal(err)
		}

		for _, err := range []error{d.setShared("ssl.key.password", value), d.setOwn("a", rackSetting, value)} {
			if err == nil || !strings.Contains(err.Error(), "is not UTF-8") || strings.Contains(err.Error(), "hush") {
				t.Errorf("%q: %v", value, err)
			}
		}
		if d.text != sample {
			t.Errorf("%q changes the text to\n%s", value, d.text)
		}
	}
}

// FuzzDescription: an edit either fails, or has its effect.
func FuzzDescription(f *testing.F) {
	f.Add(sample, "x")
	f.Add("hosts: {a: }", "a\nb")
	f.Add(sample, strings.Repeat("\xd2", 100))
	f.Add("log.dirs: |\n  /a\nhosts:\n  a: &x\n    node.id: 1\n  b: *x", " null")
	f.Fuzz(func(t *testing.T, text, value string) {
		d, err := parseDescription("f", []byte(text))
		if err != nil || d.addHost("a") != nil || d.setOwn("a", rackSetting, value) != nil {
			return
		}
		if got := d.settingsOf("a", "")[rackSetting]; got != value {
			t.Errorf("the rack is %q, want %q, in\n%s", got, value, d.text)
		}
	})
}
