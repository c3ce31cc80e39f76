package instances

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

const (
	saveTimeout = 10 * time.Second
	// A saved log has at most maxSavedLines lines and maxSavedBytes bytes.
	maxSavedLines = 5000
	maxSavedBytes = 1 << 20
	// A host retains at most maxSavedLogs logs with maxSavedTotal bytes.
	maxSavedLogs  = 4000
	maxSavedTotal = 64 << 20
	// The last minSavedPerName logs of each name come first, so that a crash loop or a frequent job displaces no
	// other log. Earlier logs stay while the name's logs have at most maxSavedBytes, in blocks of blockSize.
	minSavedPerName = 10
	blockSize       = 4096
	// gapEnding ends the name of an empty file that has the time of the last removed log of its series.
	// The file stays for gapRetention, as long as the events that lead to the series.
	gapEnding    = "@gap"
	gapRetention = 14 * 24 * time.Hour
)

// SavedLogs stores the end of the logs of the containers that this host has removed. Logs may
// contain secrets, so the files are encrypted.
type SavedLogs struct {
	Dir string
	// Tail writes the log of a container.
	Tail func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error
	// Key returns the AES key of the files.
	Key func(ctx context.Context) ([]byte, error)

	// mu serializes changes to Dir.
	mu sync.Mutex
}

// seriesOf returns the part of a file name that the successive instances with one name and
// outcome share. The complete name is SERIES@CONTAINER.
func seriesOf(instance string, failed bool) string {
	if failed {
		return instance + ".failed"
	}
	return instance + ".stopped"
}

// SaveFailed stores the log of a failed instance under the instance's name.
func (s *SavedLogs) SaveFailed(ctx context.Context, instance, container string) error {
	return s.save(ctx, seriesOf(instance, true), container)
}

// SaveStopped is like SaveFailed, for an instance that has not failed.
func (s *SavedLogs) SaveStopped(ctx context.Context, instance, container string) error {
	return s.save(ctx, seriesOf(instance, false), container)
}

// ReadEnd returns the end of what a container has logged since a time, and stores nothing.
func (s *SavedLogs) ReadEnd(ctx context.Context, container string, since time.Time) (string, error) {
	var end logEnd
	err := s.Tail(ctx, container, exchange.LogQuery{Tail: maxSavedLines, Since: since}, &end, &end)
	return string(end.text), err
}

// save stores the log of an instance's container, and removes the oldest logs beyond the limits.
func (s *SavedLogs) save(ctx context.Context, series, container string) error {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	var end logEnd
	if err := s.Tail(ctx, container, exchange.LogQuery{Tail: maxSavedLines, Timestamps: true}, &end, &end); err != nil {
		return err
	}
	aead, err := s.cipher(ctx)
	if err != nil {
		return err
	}
	end.trim()
	name := series + "@" + container
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.store(name, aead.Seal(nil, nil, end.text, []byte(name)), time.Now()); err != nil {
		return fmt.Errorf("store the log: %w", err)
	}
	return s.prune()
}

// store writes a file without syncing it, which would delay every replacement. A file that a
// power loss has damaged fails to decrypt.
func (s *SavedLogs) store(name string, content []byte, at time.Time) error {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	if err := diskspace.Check(diskspace.Visible(s.Dir), int64(len(content))); err != nil {
		return err
	}
	partial := filepath.Join(s.Dir, "partial")
	if err := os.WriteFile(partial, content, 0o600); err != nil {
		return err
	}
	// The file system's own timestamps are too coarse to order the files.
	if err := os.Chtimes(partial, time.Time{}, at); err != nil {
		return err
	}
	return os.Rename(partial, filepath.Join(s.Dir, name))
}

func (s *SavedLogs) prune() error {
	files, err := s.list("")
	for _, gap := range files {
		if isGap(gap) && time.Since(gap.ModTime()) > gapRetention {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, gap.Name())))
		}
	}
	for _, f := range beyondLimits(slices.DeleteFunc(files, isGap)) {
		series, _, _ := strings.Cut(f.Name(), "@")
		err = errors.Join(err, os.Remove(filepath.Join(s.Dir, f.Name())), s.store(series+gapEnding, nil, f.ModTime()))
	}
	return err
}

func isGap(f fs.FileInfo) bool { return strings.HasSuffix(f.Name(), gapEnding) }

// beyondLimits returns the logs to remove. Both lists start with the oldest.
func beyondLimits(files []fs.FileInfo) (removed []fs.FileInfo) {
	var recent, earlier []fs.FileInfo
	counts, sizes := map[string]int{}, map[string]int64{}
	for _, f := range slices.Backward(files) {
		series, _, _ := strings.Cut(f.Name(), "@")
		counts[series]++
		switch sizes[series] += max(f.Size(), blockSize); {
		case counts[series] <= minSavedPerName:
			recent = append(recent, f)
		case sizes[series] <= maxSavedBytes:
			earlier = append(earlier, f)
		default:
			removed = append(removed, f)
		}
	}
	count, size := 0, int64(0)
	for _, f := range slices.Concat(recent, earlier) {
		if count == maxSavedLogs || size+f.Size() > maxSavedTotal {
			removed = append(removed, f)
		} else {
			count, size = count+1, size+f.Size()
		}
	}
	slices.SortFunc(removed, byTime)
	return removed
}

func byTime(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) }

// RemoveProject deletes the logs of a side project, including imported ones.
func (s *SavedLogs) RemoveProject(project string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	files, err := s.list("")
	for _, f := range files {
		// The outcome is removed first, because a project may have the name of an instance, such as web-1.
		series, _, _ := strings.Cut(originalName(f.Name()), "@")
		if instance := strings.TrimSuffix(series, filepath.Ext(series)); strings.HasPrefix(instance, project+".") {
			err = errors.Join(err, os.Remove(filepath.Join(s.Dir, f.Name())))
		}
	}
	return err
}

// list returns the files whose names start with prefix, oldest first.
func (s *SavedLogs) list(prefix string) (files []fs.FileInfo, err error) {
	entries, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the saved logs: %w", err)
	}
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), prefix) {
			continue
		}
		info, err := entry.Info()
		if err != nil {
			return nil, fmt.Errorf("list the saved logs: %w", err)
		}
		files = append(files, info)
	}
	slices.SortFunc(files, byTime)
	return files, nil
}

// write writes the saved lines that q selects. If q has no start time, it selects only the last
// instance with the name. An unreadable file does not hide the others. prefix selects
// imported logs, and is empty for this host's own.
func (s *SavedLogs) write(ctx context.Context, prefix string, q exchange.LogQuery, out io.Writer) error {
	s.mu.Lock()
	files, err := s.list(prefix + seriesOf(cmp.Or(q.Failed, q.Stopped), q.Failed != "") + "@")
	s.mu.Unlock()
	var incomplete error
	if at := slices.IndexFunc(files, isGap); at >= 0 && !q.Since.IsZero() && files[at].ModTime().After(q.Since) {
		incomplete = fmt.Errorf("the logs of the containers that were removed until %s were dropped to save space",
			files[at].ModTime().UTC().Format(time.RFC3339))
	}
	if files = slices.DeleteFunc(files, isGap); len(files) == 0 {
		return cmp.Or(err, incomplete)
	}
	if q.Since.IsZero() {
		files = files[len(files)-1:]
	}
	aead, err := s.cipher(ctx)
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(s.Dir, f.Name()))
		if err == nil {
			content, err = aead.Open(nil, nil, content, []byte(originalName(f.Name())))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			incomplete = fmt.Errorf("read the saved log %s: %w", f.Name(), err)
		} else if len(content) > 0 {
			text.Write(bytes.TrimSuffix(bytes.TrimPrefix(content, []byte(trimmed)), []byte("\n")))
			text.WriteByte('\n')
			incomplete = cmp.Or(incomplete, droppedLines(content, q))
		}
	}
	return errors.Join(writeSelected(text.String(), q, out), incomplete)
}

// droppedLines returns an error if a saved log has reached its limits, and starts later than q.
func droppedLines(content []byte, q exchange.LogQuery) error {
	// Logs from before the mark have no longer lines.
	const longestLine = 17 << 10
	content, marked := bytes.CutPrefix(content, []byte(trimmed))
	lines := bytes.Count(content, []byte("\n"))
	isFull := marked || lines >= maxSavedLines || len(content) > maxSavedBytes-longestLine
	stamp, _, _ := bytes.Cut(content, []byte(" "))
	first, err := time.Parse(time.RFC3339Nano, string(stamp))
	if !isFull || err != nil || first.Before(q.Since) || (q.Tail > 0 && q.Tail <= lines) {
		return nil
	}
	return fmt.Errorf("the lines before %s were dropped with the container, because only the last %d lines or %s are saved",
		first.UTC().Format(time.RFC3339), maxSavedLines, diskspace.Format(maxSavedBytes))
}

func (s *SavedLogs) cipher(ctx context.Context) (cipher.AEAD, error) {
	key, err := s.Key(ctx)
	if err != nil {
		return nil, fmt.Errorf("get the key of the saved logs: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("use the key of the saved logs: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// logEnd is a writer that retains only the end of its input.
type logEnd struct{ text []byte }

func (e *logEnd) Write(p []byte) (int, error) {
	if e.text = append(e.text, p...); len(e.text) > 2*maxSavedBytes {
		e.trim()
	}
	return len(p), nil
}

// trimmed starts a log that has lost its first lines. Every other log starts with a timestamp.
const trimmed = "\n"

// trim drops lines from the start until at most maxSavedBytes remain.
func (e *logEnd) trim() {
	if excess := len(e.text) - maxSavedBytes; excess > 0 {
		_, rest, _ := bytes.Cut(e.text[excess:], []byte("\n"))
		e.text = append([]byte(trimmed), rest...)
	}
}

// writeSelected writes the lines of text that q selects. Each line starts with a timestamp.
func writeSelected(text string, q exchange.LogQuery, out io.Writer) error {
	var lines []string
	for line := range strings.Lines(text) {
		stamp, rest, _ := strings.Cut(line, " ")
		at, err := time.Parse(time.RFC3339Nano, stamp)
		switch {
		case err == nil && at.Before(q.Since):
		case err == nil && !q.Timestamps:
			lines = append(lines, rest)
		default:
			lines = append(lines, line)
		}
	}
	if q.Tail > 0 {
		lines = lines[max(0, len(lines)-q.Tail):]
	}
	_, err := io.WriteString(out, strings.Join(lines, ""))
	return err
}
