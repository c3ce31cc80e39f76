package balance_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEarlyHintsNameTheServicesWhosePagesDoNotLoad(t *testing.T) {
	b := shop(t)
	over := func(protocol, line string) string {
		return strings.Replace(line, `"status"`, `"protocol":"`+protocol+`","status"`, 1)
	}
	write(t, b.AccessLog,
		over("HTTP/2.0", request(-60, "/", 103, "")), over("HTTP/1.1", request(0, "/", 103, "")), over("HTTP/2.0", request(0, "/", 200, "")),
		over("HTTP/2.0", request(0, "/cart/1", 103, "")), request(0, "/cart/2", 103, ""))
	if err := os.Chtimes(b.AccessLog, noon, noon); err != nil {
		t.Fatal(err)
	}
	if got, err := b.EarlyHints(noon); err != nil || !slices.Equal(got, []string{"cart"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
