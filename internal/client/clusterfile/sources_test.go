package clusterfile

import (
	"slices"
	"testing"
)

func TestSeveralFiles(t *testing.T) {
	t.Parallel()
	sources := Sources{{"one", "topics:\n- name: a\n"}, {"two", "\nsettings: {x: 1}\ntopics:\n- name: b\n"}}
	file, mistakes := sources.Parse()
	if len(mistakes) > 0 || len(file.Topics) != 2 {
		t.Fatalf("%+v, %v", file, mistakes)
	}
	for position, want := range map[int]string{file.Topics[0].Line: "one:2: ", file.Topics[1].Line: "two:4: ",
		file.Brokers.Line: "two:2: "} {
		if got := sources.Describe(Mistake{Line: position}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}

	sources = append(sources, Source{"empty", ""},
		Source{"late", "unset: x\ntopics:\n- {name: a, delete: true}\n- name: c\n- name: c\n"})
	_, mistakes = sources.Parse()
	var got []string
	for _, m := range mistakes {
		got = append(got, sources.Describe(m))
	}
	want := []string{
		"empty: the file is empty: write settings, topics, schemas, users, acls or quotas",
		"late:1: setting x is in two:2 already: keep one of them",
		"late:3: topic a is in one:2 already: keep one of them",
		"late:5: topic c is in line 4 already: keep one of them",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
