// Package browsertest drives the web UI in Chromium. A console error, an uncaught
// exception, a failed request or a violation of the Content-Security-Policy fails the test.
package browsertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The widths of a laptop and of a phone.
const (
	Laptop = 1440
	Phone  = 390
)

// Tab is one tab of a browser.
type Tab struct {
	t     testing.TB
	ctx   context.Context
	close context.CancelFunc

	mu sync.Mutex
	// complaints holds the console's errors, except those that contain one of expected.
	complaints, expected []string
}

// Open starts a browser with a new profile, and opens url at the width of a laptop.
func Open(t testing.TB, url string, more ...chromedp.ExecAllocatorOption) *Tab {
	t.Helper()
	testenv.CI(t)
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(testenv.Tool(t, "chromium")), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.Flag("disable-dev-shm-usage", true),
		chromedp.Flag("hide-scrollbars", true), chromedp.WSURLReadTimeout(wait.Limit))
	// The browser must outlive the test's context, so that its last messages can be read.
	ctx, stop := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), slices.Concat(options, isolated(t, url), more)...)
	t.Cleanup(stop)
	return newTab(ctx, t, url)
}

// NewTab opens url in another tab of the same browser.
func (b *Tab) NewTab(url string) *Tab {
	b.t.Helper()
	return newTab(b.ctx, b.t, url, chromedp.WithNewWindow(true))
}

func newTab(ctx context.Context, t testing.TB, url string, options ...chromedp.ContextOption) *Tab {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(ctx, options...)
	b := &Tab{t: t, ctx: ctx, close: closeTab}
	messages := chromedp.Console(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			b.record(m)
		}
	})
	t.Cleanup(func() {
		closeTab()
		reader.Wait()
		for _, text := range b.TakeComplaints() {
			t.Errorf("browser console: %s", text)
		}
	})
	b.Resize(Laptop)
	b.Go(url)
	return b
}

// Close closes the tab before the test ends. Its console errors so far still fail the test.
func (b *Tab) Close() { b.close() }

func (b *Tab) record(m chromedp.ConsoleMessage) {
	text := fmt.Sprintf("%s (%s:%d)", m.Text, m.URL, m.Line+1)
	b.mu.Lock()
	defer b.mu.Unlock()
	expected := slices.ContainsFunc(b.expected, func(part string) bool { return strings.Contains(text, part) })
	if (m.Type == "error" || m.IsException()) && !expected {
		b.complaints = append(b.complaints, text)
	}
}

// Expect allows console errors that contain one of the texts from now on, such as
// "status of 409" for a request that the test makes fail.
func (b *Tab) Expect(texts ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expected = append(b.expected, texts...)
}

// TakeComplaints returns and clears the console errors that would fail the test.
func (b *Tab) TakeComplaints() (all []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all, b.complaints = b.complaints, nil
	return all
}

func run[T any](b *Tab, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, wait.Limit)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatal(err)
	}
	return result
}

// Call calls a JavaScript function in the page, and returns its result.
func Call[T any](b *Tab, function string, args ...any) T {
	b.t.Helper()
	encoded, err := json.Marshal(append([]any{}, args...))
	if err != nil {
		b.t.Fatal(err)
	}
	return run(b, chromedp.Evaluate[T](fmt.Sprintf("(%s)(...%s)", function, encoded), chromedp.EvalAwaitPromise))
}

// Resize sets the width of the window.
func (b *Tab) Resize(width int) {
	b.t.Helper()
	run(b, chromedp.EmulateViewport(int64(width), 844))
}

// Go opens a URL, or a view of the current page such as "#/hosts".
func (b *Tab) Go(url string) {
	b.t.Helper()
	if !strings.HasPrefix(url, "#") {
		run(b, chromedp.Navigate(url))
		return
	}
	Call[bool](b, `(hash) => new Promise((done) => {
		if (location.hash === hash) return done(true);
		addEventListener("hashchange", () => setTimeout(done, 0, true), {once: true});
		location.hash = hash;
	})`, url)
}

// Loads calls act, and waits until the browser has loaded another document.
func (b *Tab) Loads(act func()) {
	b.t.Helper()
	Call[bool](b, `() => window.replaced = true`)
	act()
	err := wait.Poll(b.ctx, "load another document", func(ctx context.Context) error {
		// The evaluation fails while the browser is between two documents.
		loaded, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`!window.replaced && document.readyState === "complete"`))
		return wait.Expect(loaded, "it is not loaded: %v", err)
	}, wait.Every(50*time.Millisecond))
	if err != nil {
		b.t.Fatal(err)
	}
}

// Until waits until check returns "". Otherwise check describes what is missing.
func (b *Tab) Until(check func() string) {
	b.t.Helper()
	err := wait.Poll(b.ctx, "the page", func(context.Context) error {
		missing := check()
		if missing == "" {
			return nil
		}
		if complaints := b.TakeComplaints(); len(complaints) > 0 {
			return wait.Stop(fmt.Errorf("%s\nconsole: %q", missing, complaints))
		}
		return errors.New(missing)
	}, wait.Backoff(50*time.Millisecond, 400*time.Millisecond))
	if err != nil {
		b.t.Error(err) // Report it first, because reading the page can fail too.
		b.t.Fatalf("page: %s", b.Text("body"))
	}
}

// Text returns the visible text of all elements that match a CSS selector, with single spaces.
func (b *Tab) Text(selector string) string {
	b.t.Helper()
	return Call[string](b, `(s) => [...document.querySelectorAll(s)].map((e) => e.innerText).join(" ").replace(/\s+/g, " ").trim()`, selector)
}

// Shows waits until the elements that match a selector show all texts.
func (b *Tab) Shows(selector string, texts ...string) {
	b.t.Helper()
	b.Until(func() string {
		seen := b.Text(selector)
		for _, text := range texts {
			if !strings.Contains(seen, text) {
				return fmt.Sprintf("%s does not show %q, but %q", selector, text, seen)
			}
		}
		return ""
	})
}

// Has waits until exactly n elements match a selector.
func (b *Tab) Has(selector string, n int) {
	b.t.Helper()
	b.Until(func() string {
		if got := Call[int](b, `(s) => document.querySelectorAll(s).length`, selector); got != n {
			return fmt.Sprintf("%d elements match %s, want %d", got, selector, n)
		}
		return ""
	})
}

// Click waits for a visible, enabled button or link with a text or label inside the
// elements that match a selector, and clicks it.
func (b *Tab) Click(selector, text string) {
	b.t.Helper()
	b.Until(func() string {
		return Call[string](b, `(s, text) => {
			const found = [...document.querySelectorAll(":is(" + s + ") :is(a, button, summary, label)")]
				.find((e) => (e.ariaLabel === text || e.innerText.trim() === text) && e.checkVisibility() && !e.disabled);
			found?.click();
			return found ? "" : "nothing to click in " + s + ": " + text;
		}`, selector, text)
	})
}

// Fill waits for an input or menu, and sets its value.
func (b *Tab) Fill(selector, value string) {
	b.t.Helper()
	b.Until(func() string {
		return Call[string](b, `(s, value) => {
			const input = document.querySelector(s);
			if (!input || input.options && ![...input.options].some((o) => o.value === value)) return "cannot set " + s + " to " + value;
			input.value = value;
			for (const type of ["input", "change"]) input.dispatchEvent(new Event(type, {bubbles: true}));
			return "";
		}`, selector, value)
	})
}

// Type presses keys. See package chromedp/kb for the special ones.
func (b *Tab) Type(keys string) {
	b.t.Helper()
	run(b, chromedp.KeyEvent(keys))
}

// Drag drags the mouse across an element, between two fractions of its width.
func (b *Tab) Drag(selector string, from, to float64) {
	b.t.Helper()
	b.Has(selector, 1)
	box := Call[struct{ X, Y, Width, Height float64 }](b, `(s) => {
		const e = document.querySelector(s);
		e.scrollIntoView({block: "center"});
		return e.getBoundingClientRect().toJSON();
	}`, selector)
	y := box.Y + box.Height/2
	run(b, chromedp.DragAndDropXY(box.X+from*box.Width, y, box.X+to*box.Width, y))
}

// Act confirms the open dialog with the named button, and waits until the action's
// progress ends. The action must succeed with a text.
func (b *Tab) Act(button, outcome string) {
	b.t.Helper()
	// Earlier results must not pass for this one.
	Call[bool](b, `() => { document.querySelectorAll(".operation button").forEach((e) => e.click()); return true; }`)
	b.Has(".operation", 0)
	b.Click("dialog", button)
	b.Until(func() string {
		if failure := b.Text(`.operation[data-state=failed], dialog form > [role=alert]`); failure != "" {
			b.t.Fatalf("%s failed: %s", button, failure)
		}
		if seen := b.Text(`.operation[data-state=done]`); !strings.Contains(seen, outcome) {
			return fmt.Sprintf("%s has not ended with %q: %s", button, outcome, b.Text(".operation"))
		}
		return ""
	})
}

// Settle waits until the view has loaded, and checks that it does not scroll sideways.
func (b *Tab) Settle() {
	b.t.Helper()
	b.Has("main h1", 1)
	b.Has(".loading", 0)
	b.Until(func() string {
		return Call[string](b, `() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => {
			const wide = [document.documentElement, ...document.querySelectorAll(".table")].find((e) => e.scrollWidth > e.clientWidth);
			done(wide ? location.hash + " scrolls sideways: " + wide.scrollWidth + " px in " + wide.clientWidth : document.querySelector(".loading") ? "loading" : "");
		})))`)
	})
}

// Screenshot saves the window as a PNG file, or the entire page if full is set.
func (b *Tab) Screenshot(file string, full bool) {
	b.t.Helper()
	action := chromedp.CaptureScreenshot()
	if full {
		action = chromedp.FullScreenshot(100)
	}
	if err := os.WriteFile(file, run(b, action), 0o644); err != nil {
		b.t.Fatal(err)
	}
}
