package display

import "testing"

func TestTruncationKeepsWholeCharacters(t *testing.T) {
	for _, s := range []string{"", "abc", "aé中😀b😀中é", "\x80\x80\x80\x80\x80", "é\x80\xf0\x9f中\xe4"} {
		for limit := range len(s) + 2 {
			prefix, clipped := s, s
			if len(s) > limit {
				for offset := range s {
					if offset <= limit {
						prefix, clipped = s[:offset], s[:offset]+"..."
					}
				}
			}
			if p, c := Prefix(s, limit), Clip(s, limit); p != prefix || c != clipped {
				t.Errorf("%q, limit %d: Prefix is %q, want %q; Clip is %q, want %q", s, limit, p, prefix, c, clipped)
			}
		}
	}
}

func TestTruncationByCharacterCount(t *testing.T) {
	for limit, want := range []string{"...", "中...", "中文", "中文"} {
		if got := ClipRunes("中文", limit); got != want {
			t.Errorf("limit %d: %q, want %q", limit, got, want)
		}
	}
}

func TestSizeIsFormattedInBinaryUnits(t *testing.T) {
	for n, want := range map[int64]string{
		-5: "0 B", 0: "0 B", 1023: "1023 B", 1536: "1.5 KiB", 10 << 20: "10 MiB", 1 << 30: "1.0 GiB", 1 << 40: "1.0 TiB", 1 << 50: "1.0 PiB",
	} {
		if got := Size(n); got != want {
			t.Errorf("%d: %q, want %q", n, got, want)
		}
	}
}

func TestTruncatedListShowsNumberOfOmittedItems(t *testing.T) {
	for n, want := range []string{"", "a", "a, b", "a, b and 1 more"} {
		if got := List([]string{"a", "b", "c"}[:n], 2); got != want {
			t.Errorf("%d items: got %q, want %q", n, got, want)
		}
	}
}
