package text

import "testing"

func TestOnlyAByteOrderMarkSelectsTheEncoding(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "k": "k", "key\n": "key\n", "\ufeffkey": "key", "\xff\xfek\x00e\x00y\x00": "key", "\xfe\xff\x00k\x00e\x00y": "key",
		"\xff\xfek\x00e": "k\ufffd", "\x9c\x00\r\xf1": "\x9c\x00\r\xf1",
	} {
		if got := Decode(saved); got != want {
			t.Errorf("%q: got %q, want %q", saved, got, want)
		}
	}
}

func TestEndLinesKeepsCRLF(t *testing.T) {
	if got := EndLines([]byte("a\r\rb\r\nc\r")); string(got) != "a\n\nb\r\nc\n" {
		t.Errorf("got %q", got)
	}
}
