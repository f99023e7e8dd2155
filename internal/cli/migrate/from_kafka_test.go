package migrate

import "testing"

func TestRepeatedPatternsAddUp(t *testing.T) {
	t.Parallel()
	flags := fromKafkaCommand().Flags()
	args := []string{"--include=(?i)b", "--include=a{1,2}", "--exclude=(?i)b", "--exclude=a{1,2}"}
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}

	for _, flag := range []string{"include", "exclude"} {
		expressions, err := flags.GetStringArray(flag)
		if err != nil {
			t.Fatal(err)
		}
		names, err := namesOfFlag(flag, expressions)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]bool{"aa": true, "B": true, "A": false, "ab": false} {
			if names.MatchString(name) != want {
				t.Errorf("--%s: %s matches %s: %t", flag, names, name, !want)
			}
		}
	}
}
