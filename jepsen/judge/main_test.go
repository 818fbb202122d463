package main

import (
	"io"
	"strings"
	"testing"
)

// history makes events of lines such as "0 invoke write 7": process, type, operation and value.
func history(t *testing.T, lines ...string) string {
	t.Helper()
	text := ""
	for index, line := range lines {
		words := strings.Fields(line)
		text += `{"index":` + string(rune('0'+index)) + `,"process":` + words[0] + `,"type":"` + words[1] + `","f":"` + words[2] +
			`","value":["k0",` + words[3] + "]}\n"
	}
	return text
}

func TestVerdicts(t *testing.T) {
	for _, test := range []struct {
		what  string
		good  bool
		lines []string
	}{
		{"a read of the last write", true, []string{"0 invoke write 7", "0 ok write 7", "1 invoke read null", "1 ok read 7"}},
		{"a stale read", false, []string{"0 invoke write 7", "0 ok write 7", "1 invoke read null", "1 ok read null"}},
		{"a read during the write", true, []string{"0 invoke write 7", "1 invoke read null", "1 ok read null", "0 ok write 7"}},
		{"an unknown write that came true", true, []string{"0 invoke write 7", "0 info write 7", "1 invoke read null", "1 ok read 7"}},
		{"an unknown write that came true before and not later", false, []string{
			"0 invoke write 7", "0 info write 7", "1 invoke read null", "1 ok read 7", "1 invoke read null", "1 ok read null",
		}},
		{"a lost update", false, []string{
			"0 invoke write 7", "0 ok write 7", "0 invoke cas [7,8]", "1 invoke cas [7,9]", "0 ok cas [7,8]", "1 ok cas [7,9]",
		}},
		{"a delete of what is not there", true, []string{"0 invoke delete-if 7", "0 ok delete-if 7", "1 invoke read null", "1 ok read null"}},
		{"an unknown delete that was never done", true, []string{
			"0 invoke write 8", "0 ok write 8", "1 invoke delete-if 7", "1 info delete-if 7", "0 invoke read null", "0 ok read 8",
		}},
		{"a delete of another value", false, []string{"0 invoke write 8", "0 ok write 8", "1 invoke delete-if 7", "1 ok delete-if 7"}},
	} {
		registers, err := read(strings.NewReader(history(t, test.lines...)))
		if err != nil {
			t.Fatal(test.what, err)
		}
		if good := judge(registers, io.Discard); good != test.good {
			t.Errorf("%s: %v", test.what, good)
		}
	}
}
