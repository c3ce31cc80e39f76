package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Confirm prompts for confirmation and returns an error unless the user types
// "yes".
func (e Env) Confirm(text string) error {
	fmt.Fprintf(e.Err, "%s\nContinue? Type yes: ", e.ScopeHints(text))
	line, err := bufio.NewReader(e.In).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if strings.TrimSpace(line) != "yes" {
		return errors.New("not confirmed; nothing was changed (--yes skips this question)")
	}
	return nil
}
