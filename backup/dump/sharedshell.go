package dump

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
)

// sharedShell holds an idle shell where the database runs. A step runs its short scripts in that shell, because
// a Docker exec takes much longer than a query. Each script is still a new process with its own connection.
// A nil sharedShell runs nothing.
type sharedShell chan *session

// maxSharedInput is the size of the largest input that passes through the shell. It fits into a pipe.
const maxSharedInput = 60 << 10

// accepts reports whether the shell can run a script with the given input. Shells cannot quote NUL, and
// some alter bytes outside ASCII.
func (idle sharedShell) accepts(stdin string, words ...string) bool {
	unsafe := func(r rune) bool { return r > '~' || (r < ' ' && r != '\n' && r != '\t') }
	return idle != nil && len(stdin) <= maxSharedInput && !strings.ContainsFunc(stdin+strings.Join(words, ""), unsafe)
}

// take returns the idle shell, or starts one if it is busy or has exited.
func (idle sharedShell) take(ctx context.Context, t tools) *session {
	select {
	case s := <-idle:
		if !s.exited() {
			return s
		}
	default:
	}
	// The shell outlives this call. It holds no variables, so that each script gets only its own.
	bare := tools{at: t.at, moved: t.moved, overTCP: new(atomic.Bool)}
	return bare.open(context.WithoutCancel(ctx), "exec sh -s")
}

// put keeps a shell for the next script, unless there is one already.
func (idle sharedShell) put(s *session) {
	select {
	case idle <- s:
	default:
		s.abort()
	}
}

// close stops the idle shell.
func (idle sharedShell) close() {
	select {
	case s := <-idle:
		s.abort()
	default:
	}
}

// sharedCall runs a script and prints its output, its exit code, its error output and a marker. It is one compound
// command, so the shell runs nothing if the text is truncated. The input and the variables are in no argument list.
const sharedCall = `{
{ words=$({ printf %%s %[1]s | %[2]s; } 2>&1 >&4 4>&-); } 4>&1
printf '\n%[3]s exit %%s %%s\n%[3]s\n' "$?" "$words"
}
`

// ask is tools.ask in the shell.
func (idle sharedShell) ask(ctx context.Context, t tools, script, stdin string, args []string) (string, error) {
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	var command []string
	for _, variable := range t.env() {
		name, value, _ := strings.Cut(variable, "=")
		command = append(command, name+"="+quoteShell(value))
	}
	for _, word := range argvOf(script, args) {
		command = append(command, quoteShell(word))
	}
	s := idle.take(ctx, t)
	keep := context.AfterFunc(ctx, s.stop)
	lines, err := s.say(ctx, fmt.Sprintf(sharedCall, quoteShell(stdin), strings.Join(command, " "), s.mark))
	if keep() && err == nil {
		idle.put(s)
	} else {
		s.abort()
	}
	if err != nil {
		return "", err
	}
	out, result, _ := strings.Cut(strings.Join(lines, "\n"), s.mark+" exit ")
	number, stderr, _ := strings.Cut(result, " ")
	code, err := strconv.Atoi(number)
	if err != nil {
		return "", fmt.Errorf("read the exit code of the database client: %w", err)
	}
	return strings.TrimSpace(out), exitError(code, stderr)
}

func quoteShell(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
