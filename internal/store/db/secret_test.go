package db

import "testing"

func TestPasswordFiles(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"\ufeffpä\r\n": "pä", "\xff\xfep\x00\xe4\x00\r\x00\n\x00": "pä", " p\xe4\nb\n": " p\xe4\nb",
	} {
		if got, err := filled([]byte(file), "empty"); got != want || err != nil {
			t.Errorf("%q: %q, %v", file, got, err)
		}
	}
}
